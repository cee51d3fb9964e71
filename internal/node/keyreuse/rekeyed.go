package keyreuse

import "github.com/tidewire/tidewire/internal/db/row"

// The feed delivers the update of a key as a deletion and an insert. If the same transaction has
// freed that key, it looks like a row that is saved. But it is another row, although it may have
// the same time of creation, and memberships that were only updated.

// rekeying is what the PostgreSQL transaction in progress has done to the keys of guarding tables.
type rekeying struct {
	// origins has the first key of each row that has another one now. It has at most maxRowEvents.
	origins map[rowID]string
	// isIncomplete means that there were more, so that any row may have come from another key.
	isIncomplete bool
}

func (k *rekeying) hasOtherRow(id rowID) bool {
	_, isMoved := k.origins[id]
	return isMoved || k.isIncomplete
}

func (k *rekeying) move(from, to rowID) {
	origin, wasMoved := k.origins[from]
	if !wasMoved {
		origin = from.key
	}
	delete(k.origins, from)
	switch {
	case origin == to.key:
		delete(k.origins, to)
	case len(k.origins) == maxRowEvents:
		k.isIncomplete = true
	case k.origins == nil:
		k.origins = map[rowID]string{to: origin}
	default:
		k.origins[to] = origin
	}
}

// Rekeyed implements sqlinfo.OmissionObserver.
func (l *Ledger) Rekeyed(table *row.Table, before, after row.Row, isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isFirst {
		l.rekeying = rekeying{}
	}
	for scope, rule := range l.rules {
		if l.audiences[rule.Entity].Table == table.Identity() && !l.isNeverReusedLocked(rule) {
			l.rekeying.move(rowID{scope, l.keyOfRow(table, before)}, rowID{scope, l.keyOfRow(table, after)})
		}
	}
}
