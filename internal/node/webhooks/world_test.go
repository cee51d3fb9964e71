package webhooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

const (
	testGrace = 10 * time.Second
	both      = wantBegin | wantEnd
)

var errFault = errors.New("injected fault")

// world is nodes, their clients, a store and a backend. It runs in a synctest bubble.
type world struct {
	t         *testing.T
	rnd       *rand.Rand // of the scenario
	noise     *rand.Rand // of the links and the backend, which draw in no fixed order
	store     *stream.Memory
	backend   *backend
	clustered bool
	nodes     []*node
	clients   []*client
	flaky     atomic.Bool // links fail at random, before or after an append
	tasks     sync.WaitGroup
}

func newWorld(t *testing.T, seed uint64, nodes int) *world {
	w := &world{
		t: t, rnd: testenv.NewRand(seed, 1), noise: testenv.NewRand(seed, 2),
		store: stream.NewMemory(stream.MemoryOptions{}), clustered: nodes > 1,
	}
	w.backend = &backend{world: w, numbered: map[[2]uint64]Event{}, present: map[Subject]int{}}
	for range nodes {
		w.nodes = append(w.nodes, w.startNode())
	}
	t.Cleanup(func() {
		for _, n := range w.nodes {
			n.running.stop()
		}
		w.tasks.Wait()
	})
	return w
}

// node is a service with its own link to the store.
type node struct {
	*stream.Memory
	world    *world
	service  *Service
	running  *task
	dead     atomic.Bool
	cutUntil atomic.Int64
}

func (w *world) startNode() *node {
	n := &node{Memory: w.store, world: w}
	n.service = New(Config{
		Store: n, Clustered: w.clustered, Grace: testGrace, Timeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
		Deliver: func(ctx context.Context, b Batch) error {
			if n.dead.Load() {
				return errFault
			}
			return w.backend.request(ctx, b)
		},
	})
	n.service.Enable()
	n.running = start(context.Background(), n.service.Run)
	return n
}

func (n *node) cut(d time.Duration) { n.cutUntil.Store(time.Now().Add(d).UnixNano()) }

func (n *node) fault() error {
	if n.dead.Load() || time.Now().UnixNano() < n.cutUntil.Load() || n.world.flaky.Load() && n.world.noise.IntN(25) == 0 {
		return errFault
	}
	return nil
}

func (n *node) Append(ctx context.Context, log string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := n.fault(); err != nil {
		return stream.Appended{}, err
	}
	appended, err := n.Memory.Append(ctx, log, data, opts)
	if lost := n.fault(); lost != nil {
		return stream.Appended{}, lost
	}
	return appended, err
}

func (n *node) Head(ctx context.Context, log string) (stream.Head, error) {
	if err := n.fault(); err != nil {
		return stream.Head{}, err
	}
	return n.Memory.Head(ctx, log)
}

func (n *node) Read(ctx context.Context, log string, after stream.Position, limit int) (stream.Page, error) {
	if err := n.fault(); err != nil {
		return stream.Page{}, err
	}
	return n.Memory.Read(ctx, log, after, limit)
}

func (n *node) TrimThrough(ctx context.Context, log string, through stream.Position) error {
	if err := n.fault(); err != nil {
		return err
	}
	return n.Memory.TrimThrough(ctx, log, through)
}

// replace ends a node, starts another in its place, and returns the clients that it had.
func (w *world) replace(i int, kill bool) (orphans []*client) {
	n := w.nodes[i]
	n.dead.Store(kill)
	for _, c := range slices.Clone(w.clients) {
		if c.node == n {
			w.disconnect(c)
			orphans = append(orphans, c)
		}
	}
	n.running.stop()
	w.nodes[i] = w.startNode()
	return orphans
}

// usurp makes a node act as a second owner of all partitions for a while.
func (w *world) usurp(n *node, d time.Duration) {
	nobody := &members{Service: n.service, nodes: map[string]member{}}
	for p := range partitions {
		w.tasks.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			defer cancel()
			(&owner{Service: n.service, members: nobody, partition: p}).run(ctx)
		})
	}
}

func (w *world) lose(logs ...string) {
	for _, log := range logs {
		if err := w.store.Reset(context.Background(), log); err != nil {
			w.t.Fatal(err)
		}
	}
}

func allLogs() []string {
	logs := []string{nodesLog}
	for p := range partitions {
		logs = append(logs, changesLog(p), stateLog(p))
	}
	return logs
}

// client is a connection that is a member of one channel.
type client struct {
	node           *node
	actor, channel string
	refs           [3]Reference
}

func (c *client) subjects() []Subject {
	return []Subject{{Actor: c.actor}, {Channel: c.channel}, {Channel: c.channel, Actor: c.actor}}
}

func (w *world) connect(n *node, actor, channel string) *client {
	c := &client{node: n, actor: actor, channel: channel}
	for i, subject := range c.subjects() {
		n.service.Track(&c.refs[i], subject, true, both, nil)
	}
	w.clients = append(w.clients, c)
	return c
}

func (w *world) disconnect(c *client) {
	for i, subject := range slices.Backward(c.subjects()) {
		c.node.service.Track(&c.refs[i], subject, false, both, nil)
	}
	w.clients = slices.DeleteFunc(w.clients, func(o *client) bool { return o == c })
}

func (w *world) anyNode() *node { return w.nodes[w.rnd.IntN(len(w.nodes))] }

// churn connects or disconnects a few clients.
func (w *world) churn() {
	for range 1 + w.rnd.IntN(6) {
		if w.rnd.IntN(30) < len(w.clients) {
			w.disconnect(w.clients[w.rnd.IntN(len(w.clients))])
		} else {
			w.connect(w.anyNode(), fmt.Sprint("user", w.rnd.IntN(20)), fmt.Sprint("room.", w.rnd.IntN(12)))
		}
	}
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rnd.Int64N(int64(d))) }

// truth returns the subjects that the clients hold.
func (w *world) truth() map[Subject]bool {
	held := map[Subject]bool{}
	for _, c := range w.clients {
		for _, subject := range c.subjects() {
			held[subject] = true
		}
	}
	return held
}

func (w *world) wantTruthAfter(d time.Duration, what string) {
	w.t.Helper()
	time.Sleep(d)
	w.backend.mu.Lock()
	defer w.backend.mu.Unlock()
	got := slices.SortedFunc(maps.Keys(w.backend.present), compareSubjects)
	if want := slices.SortedFunc(maps.Keys(w.truth()), compareSubjects); !slices.Equal(got, want) {
		w.t.Fatalf("%s after %s the backend believes\n%v, want\n%v", d, what, got, want)
	}
}

type backendMode int32

const (
	healthy backendMode = iota
	erratic             // fails before acting, fails after acting, or acts after the timeout
	down
)

// backend is an application that keeps one number for each partition. It checks what it acts on.
type backend struct {
	world *world
	mode  atomic.Int32

	mu       sync.Mutex // guards below
	last     [partitions]uint64
	numbered map[[2]uint64]Event // all events received, by partition and number
	present  map[Subject]int     // with its partition
	acted    []Event
	resets   int
}

func (b *backend) set(mode backendMode) { b.mode.Store(int32(mode)) }

func (b *backend) counts() (acted, resets int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.acted), b.resets
}

func (b *backend) request(ctx context.Context, batch Batch) error {
	mode, chance := backendMode(b.mode.Load()), b.world.noise.IntN(6)
	switch {
	case mode == down, mode == erratic && chance == 0:
		return errFault
	case mode == erratic && chance == 1:
		b.handle(batch)
		return errFault
	case mode == erratic && chance == 2:
		b.world.tasks.Go(func() {
			time.Sleep(time.Duration(5+b.world.noise.IntN(20)) * time.Second)
			b.handle(batch)
		})
		<-ctx.Done()
		return ctx.Err()
	}
	time.Sleep(20 * time.Millisecond)
	b.handle(batch)
	return nil
}

func (b *backend) handle(batch Batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, p := b.world.t, batch.Partition
	if len(batch.Events) == 0 || len(batch.Events) > batchEvents {
		t.Errorf("a batch has %d events", len(batch.Events))
	}
	for _, e := range batch.Events {
		number := [2]uint64{uint64(p), e.Seq}
		if first, seen := b.numbered[number]; seen && (first.Type != e.Type || first.Channel != e.Channel || first.Actor != e.Actor) {
			t.Errorf("two events have one number: %+v and %+v", first, e)
		}
		b.numbered[number] = e
		if e.Seq <= b.last[p] {
			continue
		}
		if e.Type != Reset && e.Seq != b.last[p]+1 {
			t.Errorf("partition %d: %+v follows %d without a reset", p, e, b.last[p])
		}
		b.last[p] = e.Seq
		b.actLocked(p, e)
	}
}

func (b *backend) actLocked(partition int, e Event) {
	if e.Type == Reset {
		b.resets++
		maps.DeleteFunc(b.present, func(_ Subject, p int) bool { return p == partition })
		return
	}
	b.acted = append(b.acted, e)
	subject := Subject{Channel: e.Channel, Actor: e.Actor}
	begin, _ := subject.types()
	_, present := b.present[subject]
	if present == (e.Type == begin) {
		b.world.t.Errorf("events do not alternate: %+v", e)
	}
	if present {
		delete(b.present, subject)
	} else {
		b.present[subject] = partition
	}
}
