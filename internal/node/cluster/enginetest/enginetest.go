// Package enginetest is a cluster engine for tests under testing/synctest. It announces entries as
// PostgreSQL does, and counts the transactions that PostgreSQL would run.
package enginetest

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/stream"
)

// Engine keeps the logs that its connections share. It is safe for concurrent use.
type Engine struct {
	// Logs may be used directly. That is neither counted nor announced.
	Logs *stream.Memory

	mu    sync.Mutex // guards below
	conns []*Conn
	cost  Cost
}

// Cost is what the engine has been asked to do.
type Cost struct {
	// Calls counts the round trips, by log.
	Calls map[string]int
	// Commits counts one for each call, and one for each connection that is notified of an entry.
	Commits int
}

// New returns an engine without logs.
func New() *Engine {
	return &Engine{Logs: stream.NewMemory(stream.MemoryOptions{}), cost: Cost{Calls: map[string]int{}}}
}

// During returns the cost of the time in which f runs.
func (e *Engine) During(f func()) Cost {
	e.mu.Lock()
	e.cost = Cost{Calls: map[string]int{}}
	e.mu.Unlock()
	f()
	e.mu.Lock()
	defer e.mu.Unlock()
	return Cost{Calls: maps.Clone(e.cost.Calls), Commits: e.cost.Commits}
}

// Conn is one node's store. It implements [stream.QuietAppender] and [stream.OffsetTrimmer].
type Conn struct {
	// Deaf makes the connection lose all notifications, and Cut also makes its calls fail.
	Deaf, Cut atomic.Bool

	engine *Engine
	tails  stream.Tails
}

// Connect returns a new connection, which ends with the test.
func (e *Engine) Connect(t testing.TB) *Conn {
	c := &Conn{engine: e}
	c.tails.Store = c
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.tails.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	e.conns = append(e.conns, c)
	return c
}

func (c *Conn) call(log string) error {
	if c.Cut.Load() {
		return stream.ErrClosed
	}
	c.engine.mu.Lock()
	defer c.engine.mu.Unlock()
	c.engine.cost.Calls[log]++
	c.engine.cost.Commits++
	return nil
}

// listeners returns the connections that get a notification, and counts it.
func (e *Engine) listeners() (conns []*Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.conns {
		if !c.Deaf.Load() && !c.Cut.Load() {
			conns = append(conns, c)
		}
	}
	e.cost.Commits += len(conns)
	return conns
}

// pushTo gives connections the entries of a log behind a position, if it has them.
func (e *Engine) pushTo(ctx context.Context, conns []*Conn, log string, after stream.Position, limit int) {
	page, _ := e.Logs.Read(ctx, log, after, limit) // Watchers read what a failure leaves out.
	for _, c := range conns {
		for _, entry := range page.Entries {
			c.tails.Push(log, page.Head.Epoch, entry)
		}
	}
}

// Append implements [stream.Store].
func (c *Conn) Append(ctx context.Context, log string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if err := c.call(log); err != nil {
		return stream.Appended{}, err
	}
	a, err := c.engine.Logs.Append(ctx, log, data, opts)
	if err != nil {
		return a, err
	}
	before := stream.Position{Offset: a.Offset - 1, Epoch: a.Epoch}
	c.engine.pushTo(ctx, append(c.engine.listeners(), c), log, before, 1)
	return a, c.tails.Await(ctx, log, a.Position)
}

// AppendQuietly implements [stream.QuietAppender].
func (c *Conn) AppendQuietly(ctx context.Context, log string, data []byte, retain stream.Retention, others []string) (stream.Position, []stream.Head, error) {
	if err := c.call(log); err != nil {
		return stream.Position{}, nil, err
	}
	a, err := c.engine.Logs.Append(ctx, log, data, stream.AppendOptions{Retain: retain})
	if err != nil {
		return a.Position, nil, err
	}
	if seen, watched := c.tails.Seen(log); watched {
		c.engine.pushTo(ctx, []*Conn{c}, log, seen, 256)
	}
	heads := make([]stream.Head, len(others))
	for i, other := range others {
		if heads[i], err = c.engine.Logs.Head(ctx, other); err != nil {
			return a.Position, nil, err
		}
	}
	return a.Position, heads, c.tails.Await(ctx, log, a.Position)
}

// Head implements [stream.Store].
func (c *Conn) Head(ctx context.Context, log string) (stream.Head, error) {
	if err := c.call(log); err != nil {
		return stream.Head{}, err
	}
	return c.engine.Logs.Head(ctx, log)
}

// Read implements [stream.Store].
func (c *Conn) Read(ctx context.Context, log string, after stream.Position, limit int) (stream.Page, error) {
	if err := c.call(log); err != nil {
		return stream.Page{}, err
	}
	return c.engine.Logs.Read(ctx, log, after, limit)
}

// Trim implements [stream.Store].
func (c *Conn) Trim(ctx context.Context, log string, r stream.Retention) error {
	if err := c.call(log); err != nil {
		return err
	}
	return c.engine.Logs.Trim(ctx, log, r)
}

// TrimThrough implements [stream.OffsetTrimmer].
func (c *Conn) TrimThrough(ctx context.Context, log string, through stream.Position) error {
	if err := c.call(log); err != nil {
		return err
	}
	return c.engine.Logs.TrimThrough(ctx, log, through)
}

// Reset implements [stream.Store].
func (c *Conn) Reset(ctx context.Context, log string) error {
	if err := c.call(log); err != nil {
		return err
	}
	return c.engine.Logs.Reset(ctx, log)
}

// Watch implements [stream.Store].
func (c *Conn) Watch(log string, f func(epoch string, e stream.Entry)) (stop func(), err error) {
	return c.tails.Watch(context.Background(), log, f)
}
