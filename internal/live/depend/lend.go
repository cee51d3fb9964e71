package depend

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// An actor's results and row guards all depend on the same memberships, and colleagues on the same
// members. A watcher that follows the feed has the present rows of its condition, also when a
// change has outdated its tracker. So a new watcher whose condition implies that one takes its rows
// from there, and reads nothing. Both then refer to the same rows, and to the same map until one of
// them changes it.
//
// Borrowed rows are at the feed's position, which may be behind the snapshot of the read. A [Loan]
// therefore gives only rows that have not changed since before that snapshot, and the read applies
// every later transaction to them: see [Tracker.CatchUpLoans].

const (
	// maxLoanAge is how long rows are passed on without a read that confirms them. It bounds the
	// effect of a change that the feed has not reported.
	maxLoanAge = 10 * time.Minute
	// maxCandidates bounds the watchers that are considered for one loan, under each posting.
	maxCandidates = 64
)

// Lender finds the inner rows that the trackers of some routers have. Apart from the use of a
// [Loan], the caller holds the lock around all calls.
type Lender struct {
	lock    sync.Locker // that of the routers
	routers []*Router
	now     uint64 // counts transactions and resets, from 1
	reset   uint64 // the value of now after the last reset
}

// NewLender returns a lender over routers that one lock guards.
func NewLender(lock sync.Locker, routers ...*Router) *Lender {
	l := &Lender{lock: lock, routers: routers, now: 1, reset: 1}
	for _, r := range routers {
		r.lender = l
	}
	return l
}

// Advance is called before the routers get a transaction.
func (l *Lender) Advance() { l.now++ }

// Reset withdraws all rows, because they may lack changes.
func (l *Lender) Reset() {
	l.now++
	l.reset = l.now
}

// offer says whether a watcher can lend its rows. Times are those of [Lender.now].
type offer struct {
	made      uint64    // zero if the watcher has not joined the feed exactly
	unchanged uint64    // since when the rows have been as they are
	readAt    time.Time // when the database last returned them
	borrowed  bool
	lossy     bool // a change could not be applied
}

// Offer lets others borrow the rows of a tracker that has received every transaction so far.
func (l *Lender) Offer(t *Tracker) {
	for _, w := range t.watchers {
		w.offer.made = l.now
		w.offer.unchanged = l.now
		if !w.offer.borrowed {
			w.offer.readAt = time.Now()
		}
	}
}

// Loan lets the trackers of one read borrow rows. It may be used without the lender's lock.
type Loan struct {
	lender *Lender
	opened uint64
}

// Loan returns a loan for a read that has not begun. The caller keeps all transactions from now on,
// until the feed has passed the read's snapshot.
func (l *Lender) Loan() *Loan { return &Loan{l, l.now} }

// fill gives a watcher borrowed rows, if there are some and they are at most so many. The loan may
// be nil.
func (loan *Loan) fill(w *watcher, most int) bool {
	if loan == nil || !w.lendable() {
		return false
	}
	l := loan.lender
	oldest := time.Now().Add(-maxLoanAge)
	l.lock.Lock()
	defer l.lock.Unlock()
	from := l.find(w, func(o *watcher) bool { return o.offer.unchanged <= loan.opened && o.offer.readAt.After(oldest) })
	if from == nil {
		return false
	}
	rows := from.rowsFor(w)
	if len(rows) > most {
		return false
	}
	w.rows = rows
	w.shared = true
	w.offer = offer{borrowed: true, readAt: from.offer.readAt}
	return true
}

// lendable reports whether the watcher's rows are exactly those of its condition, and the feed
// reports their changes. Some watchers also keep the rows that have left them.
func (w *watcher) lendable() bool {
	stored := w.Query.Table.Schema != ""
	return stored && w.Query.Timeless && !w.Guarded && !w.Statement && !w.tracker.aggregates(w.Watch)
}

// find returns the watcher with the fewest rows among those that have all rows of w, and that the
// caller accepts. It returns nil if there is none.
func (l *Lender) find(w *watcher, accepts func(*watcher) bool) (best *watcher) {
	sample := w.sample()
	for _, r := range l.routers {
		x := r.tables[w.Query.Table.Identity()][w.Query.Table]
		if x == nil {
			continue
		}
		for on := range x.layouts {
			const none = 0
			for o := range x.postings.some(x.postingOf(on, sample, none), maxCandidates) {
				exact := o.offer.made >= l.reset && !o.offer.lossy && o.rows != nil
				smaller := best == nil || len(o.rows) < len(best.rows)
				if exact && smaller && accepts(o) && o.lendable() && o.readsAllOf(w) && w.bound.Implies(o.bound) {
					best = o
				}
			}
		}
	}
	return best
}

// sample returns the values that one row of the watcher could have, with the others absent. A
// watcher that has all its rows is filed under some of these values.
func (w *watcher) sample() row.Row {
	r := slices.Repeat(row.Row{row.AbsentValue()}, len(w.Query.Table.Columns))
	if access := w.conditions(); len(access) > 0 {
		for i, column := range access[0].Columns {
			r[column] = access[0].Keys[0][i]
		}
	}
	return r
}

func (w *watcher) readsAllOf(other *watcher) bool {
	for i := range other.Query.Table.Columns {
		if (other.Query.Reads.Has(i) || other.Query.Filter.Has(i)) && !w.Query.Reads.Has(i) {
			return false
		}
	}
	return true
}

// rowsFor returns the rows of w that a narrower watcher has. The map must not be changed.
func (w *watcher) rowsFor(narrower *watcher) map[row.Value]row.Row {
	matching := 0
	for _, r := range w.rows {
		if narrower.bound.Match(r) == query.True {
			matching++
		}
	}
	if matching == len(w.rows) {
		w.shared = true
		return w.rows
	}
	rows := make(map[row.Value]row.Row, matching)
	for key, r := range w.rows {
		if narrower.bound.Match(r) == query.True {
			rows[key] = r
		}
	}
	return rows
}

// hasRows reports whether the watcher has these rows, as far as it reads them.
func (w *watcher) hasRows(rows map[row.Value]row.Row) bool {
	same := func(a, b row.Row) bool { return !w.Query.Reads.Differs(a, b) }
	return w.rows != nil && rows != nil && maps.EqualFunc(w.rows, rows, same)
}

// SameRows reports whether two trackers of one query and input have the same rows, and keep all.
func (t *Tracker) SameRows(other *Tracker) bool {
	return slices.EqualFunc(t.watchers, other.watchers, func(a, b *watcher) bool {
		return a.Watch == b.Watch && a.hasRows(b.rows)
	})
}
