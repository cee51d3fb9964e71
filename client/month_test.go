package client_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// A program runs for a month. Its server, its network, its token service, its rights and its
// machine have all kinds of troubles, often several at once. In the end the program has everything
// that it was promised, and no more goroutines than in the beginning.
//
// Shows P10 and P31.
func TestProgramRunsForAMonth(t *testing.T) {
	testenv.Heavy(t)
	first, n := testenv.Seed(t), testenv.Size(1, 8)
	for i := range n {
		seed := first + uint64(i)
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("TIDEWIRE_TEST_SEED=%d", seed)
				}
			})
			runAMonth(t, seed)
		})
	}
}

const aMonth = 30 * 24 * time.Hour

func runAMonth(t *testing.T, seed uint64) {
	w := newWorld(t)
	p := w.program(&dice{rng: testenv.NewRand(seed, 0)})
	pass(time.Minute)
	goroutines := runtime.NumGoroutine()
	over := time.Now().Add(aMonth)
	var fates sync.WaitGroup
	for i, fate := range []struct {
		f     func(*dice)
		pause time.Duration // at most, between two strokes
	}{
		{w.network, 12 * time.Hour},
		{w.server, 24 * time.Hour},
		{w.login, 96 * time.Hour},
		{w.rights, 48 * time.Hour},
		{w.machine, 24 * time.Hour},
		{w.write, 2 * time.Hour},
		{p.publish, 6 * time.Hour},
		{p.join, 12 * time.Hour},
	} {
		d := &dice{rng: testenv.NewRand(seed, uint64(i+1))}
		fates.Go(func() {
			for time.Now().Before(over) {
				d.nap(fate.pause)
				fate.f(d)
			}
		})
	}
	fates.Wait()
	pass(2 * time.Hour) // the token service gives the same token for an hour
	w.write(&dice{rng: testenv.NewRand(seed, 99)})
	pass(time.Minute)
	p.compare()
	if n := settle(goroutines); n > goroutines {
		t.Errorf("%d goroutines, %d in the beginning", n, goroutines)
	}
	w.end(p.running)
}

// settle returns the number of goroutines as soon as it is at most want. The runtime still counts
// a goroutine for a moment after it has ended, and those that clean up after the garbage collector.
func settle(want int) int {
	n := runtime.NumGoroutine()
	for range 100_000 {
		if n <= want {
			break
		}
		runtime.Gosched()
		n = runtime.NumGoroutine()
	}
	return n
}

// program is a program that runs in the world. It follows all that there is.
type program struct {
	*running
	w     *world
	room  *client.Subscription
	board *client.LiveQuery
	shows string // its data and state in the roster

	mu   sync.Mutex // guards below
	log  *client.Subscription
	got  []string // of the log
	sent map[string]error
}

func (w *world) program(d *dice) *program {
	w.t.Helper()
	p := &program{w: w, sent: map[string]error{}}
	opts := w.options()
	opts.Token = w.tokens
	opts.Rand = func() float64 { return float64(d.n(1<<30)) / (1 << 30) }
	c, err := client.New(opts)
	if err != nil {
		w.t.Fatal(err)
	}
	c.SetWall(func() time.Time { return time.Now().Round(0).Add(time.Duration(w.wall.Load())) })
	p.running = w.start(c)
	p.readLog(d, nil)
	p.room = p.subscribe("room", client.SubscribeOptions{Presence: &client.Presence{Data: "me"}})
	p.board = follow(w.t, p.running, nil, client.QueryOptions{})
	return p
}

func (p *program) subscribe(channel string, opts client.SubscribeOptions) *client.Subscription {
	sub, err := p.Subscribe(channel, opts)
	if err != nil {
		p.w.t.Error(err)
	}
	return sub
}

// readLog reads the log from a position. Sometimes it is slow, and sometimes the part of the
// program that reads is replaced by another one, which goes on where it was.
func (p *program) readLog(d *dice, since *client.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.log = p.subscribe("log", client.SubscribeOptions{
		Since: since,
		Ack:   true,
		OnMessage: func(m client.Message) {
			if d.n(500) == 0 {
				d.nap(time.Minute)
			}
			p.mu.Lock()
			p.got = append(p.got, string(m.Data))
			log := p.log
			p.mu.Unlock()
			if d.n(100) == 0 {
				log.Close()
				p.readLog(d, &client.Position{Offset: m.Offset, Epoch: m.Epoch})
			}
		},
		OnLost:    func(l client.Lost) { p.w.t.Errorf("lost %+v", l) },
		OnSkipped: func(n uint64) { p.w.t.Errorf("skipped %d", n) },
	})
}

// publish sends a message to the log, and keeps what became of it.
func (p *program) publish(d *dice) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+d.n(int(10*time.Minute))))
	defer cancel()
	text := fmt.Sprintf("%q", fmt.Sprint("mine ", time.Now().UnixNano()))
	_, err := p.Publish(ctx, "log", rawJSON(text), client.PublishOptions{})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent[text] = err
}

// join lets another part of the program follow the live query for a while.
func (p *program) join(d *dice) {
	data, state := d.n(1000), d.n(1000)
	if err := errors.Join(p.room.UpdatePresence(data), p.room.SetState(state)); err != nil {
		p.w.t.Error(err)
	}
	p.shows = fmt.Sprint(data, " ", state)
	if d.n(3) == 0 {
		p.board.Close()
		p.board = follow(p.w.t, p.running, nil, client.QueryOptions{})
	}
	var last []string
	q := follow(p.w.t, p.running, nil, client.QueryOptions{OnChange: func(r client.Result) { last = texts(r.Rows) }})
	d.nap(time.Hour)
	q.Close()
	synctest.Wait()
	if !slices.Equal(last, texts(q.Rows())) && last != nil {
		p.w.t.Errorf("another part has %q, and was told %q", texts(q.Rows()), last)
	}
}

// compare fails unless the program has all that it was promised.
func (p *program) compare() {
	t := p.w.t
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.State(); s.Status != client.Connected || !p.log.Live() || !p.room.Live() {
		t.Errorf("state %+v, log live %v, room live %v", s, p.log.Live(), p.room.Live())
	}
	p.w.rows.holds(p.board)
	if n := p.board.Drifts(); n != 0 {
		t.Errorf("%d drifts", n)
	}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if shown := p.w.shown[wire.TypePresence] + " " + p.w.shown[wire.TypeState]; shown != p.shows {
		t.Errorf("the roster shows %s, want %s", shown, p.shows)
	}
	if !slices.Equal(p.got, p.w.log) {
		t.Errorf("got %d messages of %d", len(p.got), len(p.w.log))
	}
	count := map[string]int{}
	for _, data := range p.w.log {
		count[data]++
	}
	for text, err := range p.sent {
		n := count[text]
		if err == nil && n != 1 || err != nil && n > 0 && !errors.Is(err, client.ErrUncertain) || n > 1 {
			t.Errorf("%s is %d times in the log: %v", text, n, err)
		}
	}
	patient(t, "dials", p.w.dials)
	patient(t, "calls for a token", p.w.asked)
	dials, conns := p.w.count()
	t.Logf("%d messages, %d publications, %d dials, %d connections", len(p.got), len(p.sent), dials, conns)
}

// patient fails if something was done many times in a short time.
func patient(t *testing.T, what string, at []time.Time) {
	const many = 30
	for i := many; i < len(at); i++ {
		if d := at[i].Sub(at[i-many]); d < time.Minute {
			t.Errorf("%d %s within %v", many, what, d)
			return
		}
	}
}
