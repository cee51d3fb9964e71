package mysql

import (
	"context"
	"errors"
	"slices"
	"sort"
	"strconv"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// This file finds the two places of the log between which a snapshot is.
//
// MySQL writes a transaction to its log before queries see it, so the end of the log is only an
// upper bound. But a session owns a GTID, or an anonymous one, from before it writes to the log
// until its commit is visible, and commits become visible in the order of the log. So if the log
// ends with the transactions A, B and C, and two sessions are owners afterwards, any later snapshot
// has A. Owners who are not in the log yet only make that bound earlier.

const beginSnapshot = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"

// countOwners needs no grant, and also works with performance_schema=OFF. gtid_owned has one # for
// each owner.
const countOwners = `SELECT variable_value + length(regexp_replace(@@global.gtid_owned, '[^#]', ''))
	FROM performance_schema.session_status
	WHERE variable_name = 'Ongoing_anonymous_transaction_count'`

// errEarlySnapshot means that a snapshot may lack a transaction from before its window.
var errEarlySnapshot = errors.New("mysql: the snapshot may be behind the decoder")

// takeSnapshot begins a snapshot, usually in one round trip. It moves the start of a window to a
// place up to which the snapshot includes all transactions, and returns one after which it includes
// none.
func (s *stream) takeSnapshot(ctx context.Context, c *conn, w *window) (upper place, err error) {
	delay := backoff.Backoff{Initial: 100 * time.Microsecond, Max: 100 * time.Millisecond}
	before := c.limitSQL(ctx)
	for attempt := 1; ; attempt++ {
		upper, err = s.trySnapshot(ctx, c, w, before)
		if !errors.Is(err, errEarlySnapshot) {
			return upper, err
		}
		if !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return 0, ctx.Err()
		}
		before = "ROLLBACK; "
	}
}

// trySnapshot is one attempt of takeSnapshot. before is as in [Database.readLogEnd].
func (s *stream) trySnapshot(ctx context.Context, c *conn, w *window, before string) (place, error) {
	server := s.d.server.Load()
	findLower := server.statusSQL() + "; " + countOwners
	if s.d.maria {
		// Outside a transaction, these variables have the last visible commit. Inside, they should
		// have the place of its snapshot, but a session can get the value of another that asks too.
		findLower = "SHOW STATUS LIKE 'binlog_snapshot_%'"
	}
	rows, err := texts(ctx, c, before+findLower+"; "+beginSnapshot+"; "+server.logEndSQL())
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
	lower, err := s.lowerBound(ctx, rows[0], rows[1])
	if err != nil {
		return 0, err
	}
	if lower < w.from || lower > end.at {
		return 0, errEarlySnapshot
	}
	s.narrow(w, lower)
	return end.at, nil
}

// lowerBound returns a place up to which all commits are visible, or zero. It takes the two rows
// that precede a snapshot.
func (s *stream) lowerBound(ctx context.Context, first, second []string) (place, error) {
	if s.d.maria {
		return parsePlace(first[1], second[1]), nil
	}
	end := parsePlace(first[0], first[1])
	owners, err := strconv.Atoi(second[0])
	if err != nil || owners == 0 {
		return end, err
	}
	if err := s.awaitDecoded(ctx, end); err != nil {
		return 0, err
	}
	return s.recent.before(end, owners), nil
}

// groupEnd is the end of a group of the log.
type groupEnd struct {
	at place
	// hasXID means that the group is a transaction of InnoDB.
	hasXID bool
}

// keptGroups is far above the number of sessions that commit at one time.
const keptGroups = 8192

// recentGroups has the ends of the last decoded groups, whichever tables they have changed. It is
// safe for concurrent use.
type recentGroups struct {
	mu   sync.Mutex
	ends []groupEnd // in the order of the log
}

func (r *recentGroups) add(end groupEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ends) == 2*keptGroups {
		r.ends = slices.Delete(r.ends, 0, keptGroups)
	}
	r.ends = append(r.ends, end)
}

// before returns a place that precedes what the last commits up to end have written to InnoDB, or
// zero if it knows none. One commit logs at most two groups: first its changes of tables without
// transactions, and then the others, which alone can have an XID.
func (r *recentGroups) before(end place, commits int) place {
	r.mu.Lock()
	defer r.mu.Unlock()
	count := sort.Search(len(r.ends), func(i int) bool { return r.ends[i].at > end })
	groups, xids := 0, 0
	for _, group := range slices.Backward(r.ends[:count]) {
		if xids == commits || groups == 2*commits {
			return group.at
		}
		groups++
		if group.hasXID {
			xids++
		}
	}
	return 0
}
