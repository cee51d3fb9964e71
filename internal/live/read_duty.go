package live

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

const (
	// restFactor is how many times the cost of its read a result rests before the next one, and
	// maxRest bounds that time.
	restFactor = 10
	maxRest    = 10 * time.Second
	// maxUrgentRest bounds the rest before an urgent read, which is as long as the read's cost.
	maxUrgentRest = time.Second
)

// duty is the duty cycle of a result that changes cause to be read again. Under constant writes,
// such a result would otherwise keep a core of the database busy. The entry's mu guards it.
//
// A read costs its share of the time that its batch took. The lower of the last two costs counts,
// so a read that was slow once, because of a lock or a cold cache, delays nothing. A read that
// fails has no cost.
//
// The rest is shorter if the next read is urgent: it may change what the actor is allowed to see,
// or a [Mark] waits for it.
type duty struct {
	ended        int64 // when the last read ended, on the engine's clock
	last, before time.Duration
	// failedUntil is when a read that has failed may be tried again, however urgent it is.
	failedUntil int64
	// urgent means that the next read to begin may change what the actor is allowed to see.
	urgent bool
}

func (d *duty) record(now int64, cost time.Duration) {
	d.ended = now
	d.before = d.last
	d.last = cost
}

// restedAt returns when the rest after the last read is over, on the engine's clock.
func (d *duty) restedAt(urgent bool) int64 {
	cost := min(d.last, d.before)
	if urgent {
		return d.ended + int64(min(cost, maxUrgentRest))
	}
	return d.ended + int64(min(restFactor*cost, maxRest))
}

// debouncedLocked returns the time before which a read would follow the last one too closely: by
// [Options.Debounce], or by the entry's [duty].
func (en *Entry) debouncedLocked() int64 {
	if en.read.running() { // the rest is added when this read ends
		return en.debounceEndLocked()
	}
	urgent := en.read.duty.urgent || en.markWaitsLocked()
	return max(en.debounceEndLocked(), en.read.duty.restedAt(urgent))
}

// debounceEndLocked returns when [Options.Debounce] has passed since the last read began.
//
// Without a feed, row checks are read again and again. Their time is rounded down to a multiple of
// Debounce, so that checks which were read apart become due together and share a statement.
func (en *Entry) debounceEndLocked() int64 {
	debounce := int64(en.e.opts.Debounce)
	end := en.read.began + debounce
	if debounce > 0 && en.e.outage.active.Load() && en.ident.t.priority == polling {
		return end - end%debounce
	}
	return end
}

// hurry is hurryLocked for a caller that does not hold the entry's mu.
func (en *Entry) hurry() {
	en.mu.Lock()
	defer en.mu.Unlock()
	en.hurryLocked()
}

// hurryLocked makes the entry's next read urgent.
func (en *Entry) hurryLocked() {
	en.read.duty.urgent = true
	en.rescheduleLocked()
}

// rescheduleLocked moves the next read forward after it has become urgent.
func (en *Entry) rescheduleLocked() {
	s := &en.read
	fetching := s.phase == evaluationQueued && en.plan.kind.hasInnerRows()
	resting := (s.phase == readQueued || fetching) && s.due > en.e.now()
	if resting || s.phase == readDeferred && en.markWaitsLocked() {
		en.e.reads.requestLocked(en, max(en.debouncedLocked(), s.duty.failedUntil))
	}
}

// hurryForAccess makes the next read urgent if a transaction that has outdated the entry may also
// have changed what its actor is allowed to see.
func (en *Entry) hurryForAccess(tx *feed.Tx) {
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.read.duty.urgent {
		return
	}
	var checked *row.Table
	for i := range tx.Changes {
		table := tx.Changes[i].Table
		if table != checked && mayDecideAccess(en.plan.q, table.Identity()) {
			en.hurryLocked()
			return
		}
		checked = table
	}
}

// hurryForRowLocked makes the next read urgent if a job that waits for it may revoke a held row.
func (en *Entry) hurryForRowLocked(j job) {
	if en.plan.restricted && !en.read.duty.urgent && mayRevoke(en.plan.q, en.held, j) {
		en.hurryLocked()
	}
}

// mayDecideAccess reports whether a table may be one that a query's rules look into, such as that
// of memberships. The tables from which a derived result is computed under a rule are not, and a
// derived result without a rule has none.
func mayDecideAccess(q *query.Query, table row.Name) bool {
	watches := q.Watches()
	derived := q.Definition.Derived()
	if derived && !slices.ContainsFunc(watches, func(w *query.Watch) bool { return w.Guarded }) {
		return false
	}
	looksInto := func(w *query.Watch) bool {
		isData := derived && w.Guarded
		return !isData && w.Query.Table.Identity() == table
	}
	if slices.ContainsFunc(watches, looksInto) {
		return true
	}
	return slices.ContainsFunc(q.Nested, func(n *query.Nested) bool { return mayDecideAccess(n.Query, table) })
}
