package mysql

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/live/feed"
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

const beginSnapshot = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"

// awaitCommits waits for the transactions that MySQL is committing, which may be in its log before
// queries see them. It gives 1 if that takes over a second.
const awaitCommits = "SELECT WAIT_FOR_EXECUTED_GTID_SET(regexp_replace(@@global.gtid_owned, '#[0-9]+', ''), 1)"

// takeSnapshot begins a snapshot, in one round trip. It moves the start of a window to a place up
// to which the snapshot includes all transactions, and returns one after which it includes none.
func (s *stream) takeSnapshot(ctx context.Context, c *conn, w *window) (upper place, err error) {
	server := s.d.server.Load()
	findLower := server.statusSQL() + "; " + awaitCommits
	if s.d.maria {
		// Outside a transaction, these variables have the last visible commit. Inside, they should
		// have the place of its snapshot, but a session can get the value of another that asks too.
		findLower = "SHOW STATUS LIKE 'binlog_snapshot_%'"
	}
	rows, err := texts(ctx, c, c.limitSQL(ctx)+findLower+"; "+beginSnapshot+"; "+server.logEndSQL())
	if err != nil {
		return 0, err
	}
	end, err := parseLogEnd(rows[min(2, len(rows)):])
	if err != nil {
		return 0, err
	}
	if end.server != s.start.server || end.at < w.from {
		// The connection or the stream is left over from before a failover, so both end.
		s.end(errOtherServer)
		_ = c.Close()
		return 0, errOtherServer
	}
	var lower place
	switch {
	case s.d.maria:
		lower = parsePlace(rows[0][1], rows[1][1])
	case rows[1][0] == "0":
		lower = parsePlace(rows[0][0], rows[0][1])
	}
	if lower < w.from || lower > end.at {
		return 0, errRetake
	}
	s.narrow(w, lower)
	return end.at, nil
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
