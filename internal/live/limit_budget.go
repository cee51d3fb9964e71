package live

import (
	"errors"
	"fmt"
	"slices"
)

// ErrBudget means that the includes, totals and inner rows of the engine's entries have reached
// [Options.RelatedBytes], and that the new entry would add to them.
var ErrBudget = errors.New("live: no memory for further includes, totals and inner rows")

// countOwnLocked notes the totals and the private includes that the entry keeps with a window,
// which may be nil. The shared includes and the inner rows are counted where they follow the feed.
// The caller holds logMu.
func (en *Entry) countOwnLocked(w *entryWindow) {
	bytes := 0
	if w != nil && !w.borrowed && !en.dead.Load() {
		bytes = int(w.tree.PrivateBytes())
		if w.totals != nil {
			bytes += w.totals.Bytes()
		}
	}
	if bytes != en.ownBytes {
		en.e.related.Add(bytes - en.ownBytes)
		en.ownBytes = bytes
	}
}

func (e *Engine) atBudget() bool {
	return e.opts.RelatedBytes > 0 && e.related.Bytes() >= int64(e.opts.RelatedBytes)
}

// refuseAtBudget ends an entry whose first read is due while the budget is used up, and reports
// whether it did. Entries without holders give up their memory first.
//
// The decision is made now and not in Acquire, because many calls can wait for their reads at once,
// as after a restart. Each of them would have found the memory free.
func (e *Engine) refuseAtBudget(en *Entry) bool {
	if !e.atBudget() || !en.asksForBudget() {
		return false
	}
	e.dependents.freeIdle()
	for e.atBudget() {
		e.mu.Lock()
		evicted := e.evictLocked(&e.pool)
		e.mu.Unlock()
		if evicted == nil {
			e.fail(en, fmt.Errorf("%w: %s: they take %d of %d bytes", ErrBudget, en.ident.t.def.Name, e.related.Bytes(), e.opts.RelatedBytes))
			return true
		}
		evicted.bury(nil)
		e.dependents.freeIdle()
	}
	return false
}

// freeIdle frees the proofs that no result holds.
func (d *dependents) freeIdle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.includes.FreeIdle()
}

// asksForBudget reports whether the entry is a new result that will keep related rows, and that no
// open or returning subscription needs. Row checks have a limit of their own.
func (en *Entry) asksForBudget() bool {
	switch outlet := en.outlet.(type) {
	case subscribers:
		return !en.admitted.Load() && en.isNewWithRelatedRows()
	case *sharedResult:
		admitted := func(v *viewer) bool { return !v.en.asksForBudget() }
		return en.isNewWithRelatedRows() && !slices.ContainsFunc(outlet.list(), admitted)
	}
	return false
}

func (en *Entry) isNewWithRelatedRows() bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.ready != nil && (en.plan.kind.hasInnerRows() || en.plan.q.Nested != nil)
}
