package depend

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/oldrows"
	"github.com/tidewire/tidewire/internal/query"
)

// Tracker holds the inner rows of one result, as read in the result's snapshot. They are exact
// until a change affects them. From then on it still applies changes, but lacks the rows that a new
// row leads to: enough to revoke access, not to grant it.
type Tracker struct {
	// Owner is the caller's.
	Owner any
	// Altered means that a change did not fit the description of its table.
	Altered bool
	// OldRows is that of the router which the tracker will join, or nil. With it, [Load] keeps
	// fewer rows.
	OldRows *oldrows.Store
	// MaxBytes lowers [maxWatchedBytes], and lets [Load] cancel a statement whose rows exceed it.
	// The caller then loads again with a new tracker that has the same Oversized. Zero means that
	// every statement is read to its end.
	MaxBytes int
	// Oversized has a bit for each watch that is not loaded because of the size of its rows.
	Oversized uint64
	// SourceRows is how many rows the result's aggregation has counted in the same snapshot. [Load]
	// does not read them again if they are more than the tracker keeps.
	SourceRows int
	// Loan lets [Load] and [Tracker.Borrow] take rows from other trackers. It may be nil.
	Loan *Loan

	bound    *query.Bound
	watchers []*watcher
	deltas   []Delta
	skip     uint64 // the watches that are not loaded, because they were too large lately
	skipped  int    // loads since all were tried
}

type watcher struct {
	*query.Watch
	tracker  *Tracker
	bound    *query.Bound
	access   []query.Access        // that of bound, until a router has filed the watcher
	rows     map[row.Value]row.Row // nil if there are too many
	shared   bool                  // rows must be copied before a change
	postings []uint64
	index    *index
	ledger   *held.Ledger // that of its router, while it has one
	release  func()       // ends its need for old rows; nil if it has none
	copies   int          // the rows that old rows could replace, when it was added
	moved    map[row.Value]movedRow
	deleted  map[row.Value]row.Row // those of rows that were deleted since the read
	offer    offer
}

// retryLargeAfter is the number of loads that skip a watch that had too many rows.
const retryLargeAfter = 20

// New returns a tracker for [Load]. previous is that of the result's last read, or nil.
func New(owner any, b *query.Bound, previous *Tracker) *Tracker {
	t := &Tracker{Owner: owner, bound: b}
	if previous != nil && previous.bound.Query == b.Query && previous.skipped < retryLargeAfter {
		t.skip, t.skipped = previous.skip, previous.skipped+1
	}
	return t
}

// Sets returns the present rows. Later changes do not reach them.
func (t *Tracker) Sets() *query.Sets { return t.fill(t.bound.NewSets()) }

// SetsOf is [Tracker.Sets] for a query that has the same predicate, and further watches.
func (t *Tracker) SetsOf(q *query.Query) *query.Sets {
	bound := *t.bound
	bound.Query = q
	return t.fill(bound.NewSets())
}

func (t *Tracker) fill(sets *query.Sets) *query.Sets {
	for _, w := range t.watchers {
		w.shared = true
		if w.rows != nil {
			sets.Load(w.Watch, w.rows)
		}
		for _, m := range w.moved {
			sets.LoadUpdate(w.Watch, m.old, m.latest)
		}
	}
	return sets
}

// HasRows reports whether the tracker keeps the rows of all its watches.
func (t *Tracker) HasRows() bool {
	return !slices.ContainsFunc(t.watchers, func(w *watcher) bool { return w.rows == nil })
}

// Apply applies a transaction that the router did not, and reports whether it affects the rows.
func (t *Tracker) Apply(tx *feed.Tx) (affected bool) { return apply(tx, t.watchers) }

// CatchUpLoans is [Tracker.Apply] for a transaction that the snapshot of the read includes. Only
// borrowed rows can lack it. If it affects them, they were not those that the snapshot had.
func (t *Tracker) CatchUpLoans(tx *feed.Tx) (affected bool) {
	return apply(tx, slices.DeleteFunc(slices.Clone(t.watchers), func(w *watcher) bool { return !w.offer.borrowed }))
}

func apply(tx *feed.Tx, watchers []*watcher) (affected bool) {
	kept := copies{}
	for _, ch := range tx.Changes {
		for _, w := range watchers {
			if table := w.Query.Table; ch.Table.Identity() == table.Identity() && w.apply(changeOf(ch, table, kept)) {
				affected = true
			}
		}
	}
	return affected
}

// change is a change in the columns of a watch's table. Without rows, it may concern any row.
type change struct {
	feed.Change
	key     row.Value
	altered bool
	copies  copies
}

func changeOf(ch feed.Change, t *row.Table, kept copies) change {
	order, fits := layout.Of(t, ch.Table)
	if !fits {
		return change{altered: true}
	}
	ch.Old, ch.New = order.Apply(ch.Old), order.Apply(ch.New)
	c := change{Change: ch, copies: kept}
	if ch.New != nil {
		c.key = t.KeyOf(ch.New)
	} else if ch.Old != nil {
		c.key = t.KeyOf(ch.Old)
	}
	return c
}

// apply reports whether a change affects the watched rows.
func (w *watcher) apply(c change) bool {
	if c.Old == nil && c.New == nil {
		if c.Op == feed.Truncate {
			w.clearRows(map[row.Value]row.Row{})
		}
		w.tracker.Altered = w.tracker.Altered || c.altered
		w.offer.lossy = true
		return true
	}
	if w.tracker.aggregates(w.Watch) {
		return w.keepDelta(c)
	}
	reads, old := w.Query.Reads, c.Old
	if w.rows != nil {
		old = w.rows[c.key]
	}
	if w.Guarded && w.rows != nil && old != nil {
		c.New = Filled(w.Query, c.New, old)
	}
	if Unchanged(w.Query, old, c.New, c.Op) {
		return false
	}
	if w.rows == nil {
		w.noteMoved(c)
	}
	stays := w.Guarded && w.rows[c.key] != nil
	enters := stays || w.mayMatch(c.New)
	if !enters && !w.mayMatch(old) {
		return false
	}
	if w.rows != nil {
		w.ownRows()
		if c.New == nil {
			w.noteDeleted(c.key)
		}
		if !stays {
			w.deleteRow(c.key)
		}
		if enters && c.New != nil && c.New.Complete(reads) && len(w.postings) < 8*sqlinfo.MaxWatchedRows {
			w.putRow(w.keep(c, c.New))
			w.post(posting(byKey, c.key))
		} else if enters {
			w.offer.lossy = true
		}
	}
	return true
}

// ownRows copies the rows if sets share them.
func (w *watcher) ownRows() {
	if w.shared {
		w.rows = maps.Clone(w.rows)
		w.shared = false
	}
}

// Unchanged reports whether a change is known to leave the columns that a query reads as they are.
// An update omits a large value only if it is unchanged, but a generated one in any case.
func Unchanged(q *query.Query, old, now row.Row, op feed.Op) bool {
	if old == nil || now == nil {
		return false
	}
	for i, v := range now {
		switch {
		case !q.Reads.Has(i):
		case v.Kind() == row.Absent:
			if op != feed.Update || q.Table.Columns[i].Computed {
				return false
			}
		case v != old[i]:
			return false
		}
	}
	return true
}

func (w *watcher) mayMatch(r row.Row) bool {
	return r != nil && (!r.Complete(w.Query.Filter) || w.bound.Match(r) == query.True)
}

// Filled completes a row with the large values that an update has left unchanged.
func Filled(q *query.Query, now, old row.Row) row.Row {
	if now == nil || now.Complete(q.Reads) {
		return now
	}
	now = slices.Clone(now)
	for i := range now {
		if now[i].Kind() == row.Absent && !q.Table.Columns[i].Computed {
			now[i] = old[i]
		}
	}
	return now
}

// conditions returns those by which an index finds the watcher's rows.
func (w *watcher) conditions() []query.Access {
	if w.access != nil {
		return w.access
	}
	return w.bound.Access()
}
