package mysql

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
)

// fence includes the transactions up to a place.
type fence struct {
	at place
	// s is nil if the feed was down. upper is the end of the log after the snapshot was taken.
	s     *stream
	upper place
}

// Includes implements [feed.Fence].
func (f fence) Includes(tx *feed.Tx) bool { return place(tx.ID) <= f.at }

// Delivered implements [sqlinfo.DeliveredFence].
func (f fence) Delivered() bool {
	if f.s == nil {
		return false
	}
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.s.deliveredLocked() >= f.upper
}

type snapshot struct {
	*conn
	fence fence
}

// Fence implements [feed.Snapshot].
func (s snapshot) Fence() feed.Fence { return s.fence }

// errRetake means that a snapshot has no known place in the log, but that a later one may.
var errRetake = errors.New("mysql: the snapshot must be taken again")

var errLoading = fmt.Errorf("%w: a migration or a dump is under way", feed.ErrAltered)

// Read implements [feed.Database].
func (d *Database) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.borrow(ctx, lanes.Read, func(c *conn) error {
		at, err := c.begin(ctx)
		if err != nil {
			return err
		}
		if err := f(snapshot{c, at}); err != nil {
			return err
		}
		return c.finish(ctx, at.s)
	})
}

// begin takes a snapshot, and finds its place in the log.
func (c *conn) begin(ctx context.Context) (fence, error) {
	delay := backoff.Backoff{Initial: 100 * time.Microsecond, Max: 100 * time.Millisecond, Jitter: true}
	for attempt := 1; ; attempt++ {
		at, err := c.tryBegin(ctx, c.d.feed.current())
		if !errors.Is(err, errRetake) && !errors.Is(err, errEnded) {
			return at, err
		}
		if _, err := c.ExecContext(ctx, "ROLLBACK"); err != nil {
			return fence{}, err
		}
		if !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return fence{}, ctx.Err()
		}
	}
}

func (c *conn) tryBegin(ctx context.Context, s *stream) (fence, error) {
	if c.d.feed.mayShowLoad() {
		return fence{}, errLoading
	}
	if s == nil {
		// The reset of the next stream voids this read. The sink may still be getting the last one.
		at := fence{at: c.d.feed.lastDecoded()}
		_, err := c.ExecContext(ctx, c.limitSQL(ctx)+beginSnapshot)
		return at, classify(err)
	}
	w, _ := s.openWindow()
	defer s.closeWindow(w)
	upper, err := s.takeSnapshot(ctx, c, w)
	if err != nil {
		return fence{}, err
	}
	if upper == w.from {
		return fence{at: upper, s: s, upper: upper}, nil
	}
	if err := s.awaitDecoded(ctx, upper); err != nil {
		return fence{}, err
	}
	txs, isComplete := s.drain(w)
	if !isComplete {
		return fence{}, errRetake
	}
	at, err := c.locate(ctx, w.from, upper, txs)
	return fence{at: at, s: s, upper: upper}, err
}

// finish ends a snapshot. It fails with [feed.ErrAltered] if a followed table may have been altered
// since its start, because a snapshot lacks the rows of a table that has been swapped in.
func (c *conn) finish(ctx context.Context, s *stream) error {
	if s == nil {
		_, err := c.ExecContext(ctx, "ROLLBACK")
		return err
	}
	end, err := s.readEnd(ctx, c, "ROLLBACK; ")
	if err == nil {
		err = s.awaitDecoded(ctx, end)
	}
	if cause := context.Cause(s.life); errors.Is(cause, feed.ErrAltered) {
		return cause
	}
	return unlessEnded(err)
}
