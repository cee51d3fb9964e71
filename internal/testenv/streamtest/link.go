package streamtest

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// ErrCut is the error of a [Link] that is cut.
var ErrCut = errors.New("streamtest: the store cannot be reached")

// Link is a store that reaches an engine over a network that fails, and that can be cut. What a
// real adapter does about it, [stream.Tails] does here.
type Link struct {
	engine  stream.Store
	tails   stream.Tails
	network Network

	mu      sync.Mutex // guards below
	cut     bool
	pushed  time.Time // when the newest push arrives: none overtakes another
	watched map[string]*engineWatch
}

// Network says what becomes of what goes over a [Link] about a log: how long it takes, and how
// often it arrives. A call or an answer that does not arrive fails.
type Network func(p Packet, log string) (takes time.Duration, times int)

// Packet is what goes over a link.
type Packet int

// The packets.
const (
	Call Packet = iota
	Answer
	Push
	Look // a call that compares ends: a link does so all the time, a real store after a loss
)

// Lossy loses and doubles pushes, and does nothing else.
func Lossy(p Packet, _ string) (time.Duration, int) {
	if p != Push {
		return 0, 1
	}
	return 0, []int{0, 1, 1, 2}[rand.IntN(4)]
}

type engineWatch struct {
	refs int
	stop func()
}

// NewLink opens a link, which is closed by t.Cleanup.
func NewLink(t testing.TB, engine stream.Store, n Network) *Link {
	l := &Link{engine: engine, network: n, watched: map[string]*engineWatch{}}
	l.tails.Store = l
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { l.tails.Run(ctx) })
	work.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				l.compare(ctx)
			case <-ctx.Done():
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		work.Wait()
	})
	return l
}

// Cut cuts the link, or mends it.
func (l *Link) Cut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
}

func (l *Link) down() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut {
		return ErrCut
	}
	return nil
}

func (l *Link) compare(ctx context.Context) {
	for _, name := range l.tails.Watched() {
		if h, err := l.head(ctx, Look, name); err == nil {
			l.tails.Check(name, h)
		}
	}
}

// send returns when something has arrived, or the error of the caller.
func (l *Link) send(ctx context.Context, p Packet, log string) error {
	takes, times := l.network(p, log)
	if takes > 0 {
		if !backoff.Sleep(ctx, takes) {
			return ctx.Err()
		}
	}
	if times == 0 {
		return ErrCut
	}
	return l.down()
}

// Append implements [stream.Store].
func (l *Link) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := l.send(ctx, Call, name); err != nil {
		return stream.Appended{}, err
	}
	a, err := l.engine.Append(ctx, name, data, opts)
	if lost := l.send(ctx, Answer, name); lost != nil {
		return stream.Appended{}, lost
	}
	if err != nil {
		return a, err
	}
	return a, l.tails.Await(ctx, name, a.Position)
}

// Head implements [stream.Store].
func (l *Link) Head(ctx context.Context, name string) (stream.Head, error) {
	return l.head(ctx, Call, name)
}

func (l *Link) head(ctx context.Context, p Packet, name string) (stream.Head, error) {
	if err := l.send(ctx, p, name); err != nil {
		return stream.Head{}, err
	}
	h, err := l.engine.Head(ctx, name)
	if lost := l.send(ctx, Answer, name); lost != nil {
		return stream.Head{}, lost
	}
	return h, err
}

// Read implements [stream.Store].
func (l *Link) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if err := l.send(ctx, Call, name); err != nil {
		return stream.Page{}, err
	}
	p, err := l.engine.Read(ctx, name, after, limit)
	if lost := l.send(ctx, Answer, name); lost != nil {
		return stream.Page{}, lost
	}
	return p, err
}

// Trim implements [stream.Store].
func (l *Link) Trim(ctx context.Context, name string, r stream.Retention) error {
	return errors.Join(l.down(), l.engine.Trim(ctx, name, r))
}

// Reset implements [stream.Store].
func (l *Link) Reset(ctx context.Context, name string) error {
	return errors.Join(l.down(), l.engine.Reset(ctx, name))
}

// Watch implements [stream.Store].
func (l *Link) Watch(name string, f func(epoch string, e stream.Entry)) (stop func(), err error) {
	if err := l.listen(name); err != nil {
		return nil, err
	}
	end, err := l.tails.Watch(context.Background(), name, f)
	if err != nil {
		l.leave(name)
		return nil, err
	}
	return sync.OnceFunc(func() {
		end()
		l.leave(name)
	}), nil
}

func (l *Link) listen(name string) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.watched[name]
	if w == nil {
		w = &engineWatch{}
		if w.stop, err = l.engine.Watch(name, func(epoch string, e stream.Entry) { l.push(name, epoch, e) }); err != nil {
			return err
		}
		l.watched[name] = w
	}
	w.refs++
	return nil
}

func (l *Link) leave(name string) {
	l.mu.Lock()
	w := l.watched[name]
	w.refs--
	last := w.refs == 0
	if last {
		delete(l.watched, name)
	}
	l.mu.Unlock()
	if last {
		w.stop()
	}
}

func (l *Link) push(name, epoch string, e stream.Entry) {
	takes, times := l.network(Push, name)
	arrive := func() {
		for range times {
			if l.down() == nil {
				l.tails.Push(name, epoch, e)
			}
		}
	}
	if takes == 0 {
		arrive()
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if at := now.Add(takes); at.After(l.pushed) {
		l.pushed = at
	} else {
		l.pushed = l.pushed.Add(1)
	}
	time.AfterFunc(l.pushed.Sub(now), arrive)
}
