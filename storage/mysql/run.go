package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
)

// feedState has the present stream. It is safe for concurrent use.
type feedState struct {
	watchPeriod time.Duration // zero means defaultWatchPeriod

	isRunning atomic.Bool
	streams   atomic.Uint64 // counts them
	lastEvent atomic.Int64  // when the decoder last got an event, in Unix nanoseconds
	// mayBeLoading lasts from a change that the log has not shown until [stream.lookAtLoad] resets.
	mayBeLoading atomic.Bool

	mu      sync.Mutex // guards below
	changed signal
	stream  *stream
}

// current returns the stream, or nil if there is none or it has ended.
func (f *feedState) current() *stream {
	s, _ := f.currentOrNext()
	return s
}

// currentOrNext is current with a channel that is closed when the next stream begins.
func (f *feedState) currentOrNext() (*stream, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stream == nil || f.stream.life.Err() != nil {
		return nil, f.changed.next()
	}
	return f.stream, nil
}

// last returns the last stream, which may have ended, or nil.
func (f *feedState) last() *stream {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stream
}

// lastDecoded returns how far the last stream has come, or zero.
func (f *feedState) lastDecoded() place {
	s := f.last()
	if s == nil || s.life.Err() == nil {
		return 0
	}
	return s.decodedSoFar()
}

func (f *feedState) set(s *stream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stream = s
	f.changed.notify()
}

// Run implements [feed.Database]. It keeps trying while a setting or a grant is wrong, because
// those can be corrected in a running server.
func (d *Database) Run(ctx context.Context, sink feed.Sink) error {
	if d.feed.isRunning.Swap(true) {
		return errors.New("mysql: the feed is already running")
	}
	defer d.feed.isRunning.Store(false)
	delay := backoff.Backoff{Initial: 20 * time.Millisecond, Max: 5 * time.Second}
	reason := "start"
	failures := 0
	for {
		began := time.Now()
		err := d.runStream(ctx, sink, reason)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		reason = err.Error()
		if errors.Is(err, errDescriptionChanged) {
			d.feed.mayBeLoading.Store(true)
		}
		isMigration := errors.Is(err, feed.ErrAltered)
		if isMigration || time.Since(began) > delay.Max {
			failures = 0
		}
		failures++
		if isMigration {
			d.log.Info("a followed table may have been altered; rereading the live queries", "reason", reason)
		} else {
			d.log.Warn("the binary log is not being followed; retrying", "attempt", failures, "error", err)
			d.closeIdle()
		}
		if !backoff.Sleep(ctx, delay.Delay(failures)) {
			return ctx.Err()
		}
	}
}

// closeIdle closes the idle connections, which may lead to a server that has been replaced.
func (d *Database) closeIdle() {
	d.pool.SetMaxIdleConns(0)
	d.pool.SetMaxIdleConns(catalogConnections)
	for _, p := range []*connPool{d.reads, d.writes, d.cascades} {
		p.closeIdle()
	}
}

// runStream follows the log from its end, and returns why it has stopped.
func (d *Database) runStream(ctx context.Context, sink feed.Sink, reason string) error {
	var s *stream
	var link *replica
	var cascades *pastKeeper
	err := d.whileDescribing(ctx, func() (err error) {
		if s, err = d.beginStream(ctx); err != nil {
			return err
		}
		s.queueTruncations(d.feed.last())
		cascades = &pastKeeper{s: s}
		if link, err = d.replicate(s.life, s.start, newDecoder(s, cascades)); err != nil {
			s.end(err)
			return err
		}
		cascades.renew() // A snapshot may wait for the decoder.
		d.feed.set(s)
		return nil
	})
	if err != nil {
		return err
	}
	var workers sync.WaitGroup
	workers.Go(func() { s.deliver(sink, reason) })
	workers.Go(cascades.run)
	workers.Go(s.watch)
	s.end(link.wait(s.life))
	link.close()
	workers.Wait()
	cascades.close()
	return context.Cause(s.life)
}

// startTimeout bounds the statements that precede a stream, against a server that has gone silent.
const startTimeout = time.Minute

// beginStream chooses the place from which a new stream reads. The descriptions of the tables are
// right at that place if they are the same before and after it is chosen.
func (d *Database) beginStream(ctx context.Context) (*stream, error) {
	setup, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	findings, err := d.checkSettings(setup)
	if err = errors.Join(err, fatal(findings)); err != nil {
		return nil, err
	}
	if err := d.noteOtherEngines(setup); err != nil { // A new trigger ends the former stream.
		return nil, err
	}
	before, err := d.describeAgain(setup, d.tables.Load())
	if err != nil {
		return nil, err
	}
	start, err := d.readLogEnd(setup, d.pool, "")
	if err != nil {
		return nil, err
	}
	after, err := d.describeAgain(setup, before)
	if err != nil {
		return nil, err
	}
	d.tables.Store(after)
	if !maps.Equal(before.byName, after.byName) {
		return nil, fmt.Errorf("%w while the feed began", feed.ErrAltered)
	}
	d.feed.streams.Add(1)
	return d.newStream(ctx, start), nil
}

// Probe implements [feed.Database].
func (d *Database) Probe(ctx context.Context) error {
	for {
		s, begun := d.feed.currentOrNext()
		if s == nil {
			select {
			case <-begun:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		end, err := s.readEnd(ctx, d.pool, "")
		if err == nil {
			err = s.await(ctx, func() bool { return s.deliveredLocked() >= end })
		}
		if !errors.Is(err, errEnded) {
			return err
		}
	}
}

// Advancing implements [feed.Progress].
func (d *Database) Advancing(ctx context.Context) bool {
	isRecent := time.Since(time.Unix(0, d.feed.lastEvent.Load())) < sinkPatience
	return isRecent && d.feed.current() != nil && d.pool.PingContext(ctx) == nil
}

// Obstacles implements [feed.Diagnoser].
func (d *Database) Obstacles(ctx context.Context) ([]feed.Obstacle, error) {
	if d.feed.current() != nil {
		return nil, nil
	}
	findings, err := d.check(ctx)
	var obstacles []feed.Obstacle
	for _, f := range findings {
		obstacles = append(obstacles, feed.Obstacle{Cause: f.Cause, Fix: f.Fix})
	}
	return obstacles, err
}
