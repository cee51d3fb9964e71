package live

import (
	"errors"
	"fmt"
	"slices"
)

var (
	// ErrBudget means that a new entry would add to a budget of memory that is used up. That is
	// [Options.RelatedBytes], unless the error is also [ErrFull].
	ErrBudget = errors.New("live: no memory for another result")
	// ErrFull is the [ErrBudget] of [Options.LiveBytes].
	ErrFull = fmt.Errorf("%w of any kind", ErrBudget)
)

// entryOverhead is about the memory of an entry without rows, with its bound query and its channel.
const entryOverhead = 4 << 10

// countOwnLocked notes the memory that the entry keeps with a window, which may be nil: its rows,
// its totals and its private includes. The shared includes and the inner rows are counted where
// they follow the feed. The caller holds logMu.
func (en *Entry) countOwnLocked(w *entryWindow) {
	related, rows := 0, 0
	switch {
	case w == nil || en.dead.Load():
	case w.borrowed:
		rows = entryOverhead
	default:
		rows = entryOverhead + w.Bytes
		if w.Query.Nested == nil { // The size of a row with includes has its JSON already.
			rows += w.JSONBytes
		}
		related = int(w.tree.PrivateBytes())
		if w.totals != nil {
			related += w.totals.Bytes()
		}
	}
	if related != en.ownBytes {
		en.e.related.Add(related - en.ownBytes)
		en.ownBytes = related
	}
	en.e.rowBytes.Add(int64(rows) - en.rowBytes.Swap(int64(rows)))
}

// countFirstRead counts the rows of a new entry, and as much for their JSON, until it has a window.
// Readers can be far ahead of the feed and the workers, for which such rows wait.
func (en *Entry) countFirstRead(bytes int) {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if en.win == nil && !en.dead.Load() {
		en.e.rowBytes.Add(2*int64(bytes) - en.rowBytes.Swap(2*int64(bytes)))
	}
}

// liveBytes estimates the memory of all entries, with their related rows and retained frames.
func (e *Engine) liveBytes() int64 { return e.rowBytes.Load() + e.related.Bytes() + e.retained.Load() }

// overBudget returns an error if a budget is used up that may refuse the entry.
func (e *Engine) overBudget(en *Entry) error {
	const format = "%w: %s: %s take %d of %d bytes"
	name := en.ident.t.def.Name
	if used, most := e.liveBytes(), int64(e.opts.LiveBytes); most > 0 && used >= most && en.asksForBudget(anyRows) {
		return fmt.Errorf(format, ErrFull, name, "results", used, most)
	}
	if used, most := e.related.Bytes(), int64(e.opts.RelatedBytes); most > 0 && used >= most && en.asksForBudget(relatedRows) {
		return fmt.Errorf(format, ErrBudget, name, "includes, totals and inner rows", used, most)
	}
	return nil
}

// refuseAtBudget ends an entry whose first read is due while a budget is used up, and reports
// whether it did. Entries without holders give up their memory first.
//
// The decision is made now and not in Acquire, because many calls can wait for their reads at once,
// as after a restart. Each of them would have found the memory free.
func (e *Engine) refuseAtBudget(en *Entry) bool {
	for e.overBudget(en) != nil {
		e.dependents.freeIdle()
		err := e.overBudget(en)
		if err == nil {
			break
		}
		e.mu.Lock()
		evicted := e.evictLocked(&e.pool)
		if evicted == nil {
			evicted = e.evictLocked(&e.rowChecks.pool)
		}
		e.mu.Unlock()
		if evicted == nil {
			e.fail(en, err)
			return true
		}
		evicted.bury(nil)
	}
	return false
}

// freeIdle frees the proofs that no result holds.
func (d *dependents) freeIdle() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.includes.FreeIdle()
}

// anyRows and relatedRows report whether the entries of a plan add to a budget.
func anyRows(*plan) bool { return true }

func relatedRows(p *plan) bool { return p.kind.hasInnerRows() || p.q.Nested != nil }

// asksForBudget reports whether the entry is a new result that adds to a budget, and that no open
// or returning subscription needs. Row checks have a limit of their own.
func (en *Entry) asksForBudget(adds func(*plan) bool) bool {
	en.mu.Lock()
	asks := en.ready != nil && adds(en.plan)
	en.mu.Unlock()
	switch outlet := en.outlet.(type) {
	case subscribers:
		return asks && !en.admitted.Load()
	case *sharedResult:
		admitted := func(v *viewer) bool { return !v.en.asksForBudget(adds) }
		return asks && !slices.ContainsFunc(outlet.list(), admitted)
	}
	return false
}

// lingerWeightLocked estimates the memory that the end of an entry would free. Viewers divide their
// shared entry. Related rows belong to no single entry, so each gets a part in proportion to its
// own rows. Large entries have a bound of their own, and weigh as if they were not large. The
// caller holds the engine's mu.
func (en *Entry) lingerWeightLocked() int64 {
	rows := en.rowBytes.Load()
	if shared := en.sharedEntry(); shared != nil {
		rows += shared.rowBytes.Load() / int64(max(1, len(shared.outlet.(*sharedResult).viewers)))
	}
	part := float64(rows) / float64(max(1, rows, en.e.rowBytes.Load()))
	return min(rows+int64(part*float64(en.e.related.Bytes())), largeEntryBytes)
}
