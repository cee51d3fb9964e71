package postgres

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
)

var (
	// ErrRunning means that Run was called twice.
	ErrRunning = errors.New("postgres: Run is running")
	errSilent  = errors.New("postgres: the server is silent")
)

// standbyEvery is the time between two attempts to take a slot that another process has.
const standbyEvery = time.Second

// runner is one call of Run.
type runner struct {
	d    *Database
	sink feed.Sink

	begun  bool   // the sink was reset once
	broken bool   // the slot cannot be used, although the server reports it as healthy
	system string // the system and timeline of the last reset
	alarm  alarm  // outlives a connection that is lost before the alarm is handled
}

// Run implements [feed.Database]. It returns an [Error] for a problem that it cannot solve. Wrong
// passwords and missing privileges end Run only until the stream has been established once; later
// it tries again.
func (d *Database) Run(ctx context.Context, sink feed.Sink) error {
	if !d.running.CompareAndSwap(false, true) {
		return ErrRunning
	}
	defer d.running.Store(false)
	defer d.count(func(s *Stats) { s.Connected, s.StandingBy = false, false })
	r := &runner{d: d, sink: sink}
	return r.run(ctx, r.connection)
}

// run calls connection again and again, which reports whether the stream has begun.
func (r *runner) run(ctx context.Context, connection func(context.Context) (established bool, err error)) error {
	d := r.d
	delay := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 3 * time.Second, Jitter: true}
	for attempt := 1; ; attempt++ {
		established, err := connection(ctx)
		d.count(func(s *Stats) { s.Connected = false })
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case isFatal(err), errors.Is(err, errShare):
			return err
		case established:
			attempt = 1
		}
		// The publication was missing at some place of the log. The server cannot decode that
		// place, so the slot can never pass it.
		r.broken = established && sqlState(err) == "42704"
		d.log.Warn("change feed disconnected; retrying", "attempt", attempt, "error", err)
		d.count(func(s *Stats) { s.Reconnects++ })
		if !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return ctx.Err()
		}
	}
}

// connection runs the feed over one connection. established reports whether the stream has begun.
func (r *runner) connection(ctx context.Context) (established bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := r.prepare(ctx); err != nil {
		return false, err
	}
	conn, err := pgconn.ConnectConfig(ctx, r.d.replication.Load())
	if err != nil {
		if f := replicationRefused(err); f.Fatal && !r.begun {
			return false, fatal(f)
		}
		return false, fmt.Errorf("postgres: replication: %w", err)
	}
	r.d.sender.Store(conn.PID())
	c := &link{d: r.d, pg: conn, done: &r.d.delivered}
	defer c.close()
	if err := c.hold(ctx); err != nil {
		return false, err
	}
	start, reason, err := r.start(ctx, c)
	if err != nil {
		return false, err
	}
	s := &stream{d: r.d, ctx: ctx, sink: r.sink, alarm: &r.alarm, relations: map[uint32]*source{}}
	if reason != "" {
		if err := r.settle(ctx); err != nil {
			return false, err
		}
		r.d.count(func(st *Stats) { st.Epoch = c.system + "/" + string(start.position()) })
		s.reset(start, reason)
		r.begun, r.system = true, c.system
	}
	if err := c.begin(ctx, start); err != nil {
		return false, err
	}
	r.d.count(func(st *Stats) { st.Connected, st.StandingBy = true, false })
	r.d.log.Info("change feed connected", "slot", c.slot, "position", start.String())
	return true, r.follow(ctx, cancel, c, s)
}

// prepare checks whether the feed can work at all, and covers the tables of the options. This comes
// before the slot is made.
func (r *runner) prepare(ctx context.Context) error {
	if !r.begun {
		for _, f := range r.d.Check(ctx) {
			if f.Fatal {
				return fatal(f)
			}
		}
		r.d.checked.Store(true)
	}
	if err := r.d.checkAsynchronous(ctx); err != nil {
		return err
	}
	if err := r.d.ensurePublication(ctx); err != nil {
		return err
	}
	if !r.begun { // later, the comparison with the catalog finds what was altered without a connection
		r.d.watch = watch{}
		if _, err := r.d.republished(ctx); err != nil {
			return err
		}
	}
	if !r.begun {
		described := r.d.Prefetch(ctx, r.d.opts.Tables)
		for _, n := range r.d.opts.Tables {
			if _, err := r.d.Table(described, n); err != nil {
				return err
			}
		}
	}
	now, err := r.d.fence(ctx)
	if err != nil {
		return err
	}
	r.d.lastXID.Store(now.xmax)
	return nil
}

// start finds or makes the slot, and returns where the stream begins. reason says why the feed
// begins anew; it is empty if the feed goes on where it was.
func (r *runner) start(ctx context.Context, c *link) (at lsn, reason string, err error) {
	rows, err := c.ask(ctx, "IDENTIFY_SYSTEM")
	if err != nil {
		return 0, "", fmt.Errorf("postgres: identify system: %w", err)
	}
	c.system = rows[0][0] + "/" + rows[0][1]
	if r.d.opts.Slot == "" {
		c.slot = fmt.Sprintf("tidewire_%016x", rand.Uint64())
		at, err = c.create(ctx, " TEMPORARY")
		if r.begun {
			return at, "the connection was lost, and with it the temporary slot", err
		}
		return at, "start", err
	}
	c.slot = r.d.opts.Slot
	s, err := r.d.slotState(ctx)
	delivered := lsn(r.d.delivered.Load())
	switch {
	case err != nil:
		return 0, "", err
	case s != nil && s.foreign != "":
		return 0, "", fatal(r.d.foreignSlot(s))
	case s != nil && s.pid != 0:
		return 0, "", fmt.Errorf("postgres: slot %s is read by process %d of the server, which does not hold the lock", s.name, s.pid)
	case s == nil:
		at, err = c.create(ctx, "")
		reason = "the slot is gone"
	case s.lost || r.broken:
		if err = r.d.DropSlot(ctx); err != nil {
			return 0, "", err
		}
		at, err = c.create(ctx, "")
		reason = "the server has removed WAL that the slot needs"
		if r.broken {
			reason = "the publication was missing"
		}
	case !r.begun:
		at, err = r.d.writtenLSN(ctx) // earlier commits are in the reads and need no replay
	case c.system != r.system:
		at, reason = s.confirmed, "another server or timeline"
	case s.confirmed > delivered:
		at, reason = s.confirmed, "another process advanced the slot"
	case r.d.readLSN.Load() > r.d.seen.Load():
		at, reason = delivered, "the server may have lost commits that were read"
	default:
		return delivered, "", nil
	}
	if !r.begun {
		reason = "start"
	}
	return at, reason, err
}

// writtenLSN returns the end of the log that the stream can read.
func (d *Database) writtenLSN(ctx context.Context) (lsn, error) {
	rows, err := d.query(ctx, "SELECT pg_current_wal_lsn()")
	if err != nil {
		return 0, err
	}
	return parseLSN(rows[0][0])
}

// The longest time that settle waits, without and with synchronous replication.
const (
	settleLocal = 200 * time.Millisecond
	settleSync  = 5 * time.Second
)

// settle waits until all transactions that were committed before the stream begins are visible.
//
// Until then a snapshot lists such a transaction as running, like one that has not committed. So
// settle waits for all running transactions, but not for long: a commit becomes visible within
// microseconds, or with synchronous replication when the standby answers. settle consumes a
// transaction id, because a snapshot lists only ids that are below one that has ended.
func (r *runner) settle(ctx context.Context) error {
	rows, err := r.d.query(ctx, "SELECT set_config('synchronous_commit', 'local', true), pg_current_xact_id(), current_setting('synchronous_standby_names') <> ''")
	if err != nil {
		return err
	}
	next, err := strconv.ParseUint(rows[0][1], 10, 64)
	if err != nil {
		return err
	}
	r.d.begun.forget(next)
	deadline := time.Now().Add(settleLocal)
	if rows[0][2] == "t" {
		deadline = time.Now().Add(settleSync)
	}
	for first := (*fence)(nil); ; {
		now, err := r.d.fence(ctx)
		if err != nil {
			return err
		}
		if first == nil {
			first = now
		}
		if !slices.ContainsFunc(first.running, func(x uint64) bool { return !now.sees(x) }) || time.Now().After(deadline) {
			return nil
		}
		if !backoff.Sleep(ctx, 5*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// follow reads the stream until the connection or the context ends. Two goroutines run beside it:
// one sends the status, one compares the catalog.
func (r *runner) follow(ctx context.Context, cancel context.CancelFunc, c *link, s *stream) error {
	var wg sync.WaitGroup
	wg.Go(func() { c.status(ctx, cancel) })
	wg.Go(func() { r.d.compare(ctx, &r.alarm, c.wake) })
	err := c.read(s, &r.alarm)
	if ctx.Err() != nil && r.d.opts.Slot != "" {
		_ = c.advance(context.WithoutCancel(ctx), false) // so that the next connection begins here
	}
	cancel()
	wg.Wait()
	return err
}

// alarm carries the reason for a reset from the goroutine that found it to the goroutine that
// reads.
type alarm struct {
	mu     sync.Mutex // guards below
	reason string
}

func (a *alarm) set(reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reason = reason
}

func (a *alarm) take() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	reason := a.reason
	a.reason = ""
	return reason
}

// raise sets a value, unless it is larger already.
func raise(a *atomic.Uint64, to uint64) {
	for {
		now := a.Load()
		if now >= to || a.CompareAndSwap(now, to) {
			return
		}
	}
}
