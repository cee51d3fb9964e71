package rowguard

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
)

// PostgreSQL's feed does not name the rows of a TRUNCATE, or of a transaction that is too large.
// Such a transaction gets an [overflow] without a filter, which is about the whole table.

func omitsRows(c feed.Change) bool { return c.Op == feed.Truncate || c.Op == feed.Invalidate }

// overflowTableLocked notes a transaction that may have deleted any row of a rule.
func (l *ledger) overflowTableLocked(scope string, tx *feed.Tx, audience rowcheck.Audience) {
	f := &overflow{deletion: rowEvent{op: feed.Delete, position: tx.Position, deletedBy: time.Now(), replayed: true}}
	for _, c := range tx.Changes {
		name := c.Table.Identity()
		if slices.Contains(audience.Related, name) && (c.Op == feed.Delete || omitsRows(c)) {
			f.deletion.withRelated = true
		}
		switch { // The last change of the table decides, since it may be filled again.
		case name != audience.Table:
		case c.Op == feed.Truncate:
			f.extent = allRows
		default:
			f.extent = missingRows
		}
	}
	if f.extent == missingRows {
		f.deletion.unrecordedBy = l.guards.started
	}
	l.addOverflowLocked(scope, f)
}

// addOverflowLocked keeps only the newest of the waiting overflows that are about the same rows.
func (l *ledger) addOverflowLocked(scope string, f *overflow) {
	all := l.overflows[scope]
	i := slices.IndexFunc(all, func(other *overflow) bool { return other.extent == f.extent && !other.isSealed })
	switch {
	case i < 0 || f.extent == listedRows:
		l.overflows[scope] = append(all, f)
	case all[i].deletion.position < f.deletion.position:
		f.deletion.withRelated = f.deletion.withRelated || all[i].deletion.withRelated
		all[i] = f
	}
	notify(l.overflowed)
}

// suspicion is the deletion that a row has had if it turns out to be missing. It may be zero.
type suspicion struct{ deletion rowEvent }

func (s suspicion) exists() bool { return isDeletion(s.deletion) }

func (l *ledger) suspicionLocked(scope string) (newest suspicion) {
	for _, f := range l.overflows[scope] {
		if f.extent == missingRows && f.deletion.position > newest.deletion.position {
			newest.deletion = f.deletion
		}
	}
	return newest
}

// ofMissingRow returns the deletion, unless the feed has delivered later news of the row.
func (s suspicion) ofMissingRow(queued []rowEvent) []rowEvent {
	if !s.exists() || slices.ContainsFunc(queued, func(e rowEvent) bool { return e.position >= s.deletion.position }) {
		return nil
	}
	return []rowEvent{s.deletion}
}
