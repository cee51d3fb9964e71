package keyreuse

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// PostgreSQL's feed does not deliver the rows of a TRUNCATE, or of a transaction that is too large.
// Their deletions become overflows.

func omitsRows(c feed.Change) bool { return c.Op == feed.Truncate || c.Op == feed.Invalidate }

// omission is what the transaction in progress has deleted of one rule's rows.
type omission struct {
	isTruncated bool
	filters     []*overflow
}

// observeOmissions is only for guards that run. A database has one observer, and the guards that a
// reload declares share that database.
func (l *Ledger) observeOmissions() {
	if db, ok := feed.As[sqlinfo.Omitting](l.opts.Database); ok {
		db.ObserveOmissions(l)
	}
}

// WantsOmitted implements sqlinfo.OmissionObserver.
func (l *Ledger) WantsOmitted(table *row.Table) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, audience := range l.audiences {
		if audience.Table == table.Identity() {
			return true
		}
	}
	return false
}

// Omitted implements sqlinfo.OmissionObserver.
func (l *Ledger) Omitted(change feed.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for scope, rule := range l.rules {
		if l.audiences[rule.Entity].Table == change.Table.Identity() {
			l.omitLocked(scope, change)
		}
	}
}

func (l *Ledger) omitLocked(scope string, change feed.Change) {
	o := l.omissions[scope]
	switch {
	case change.Op == feed.Truncate:
		o = omission{isTruncated: true}
	case change.Op == feed.Delete && !o.isTruncated:
		record := rowID{scope, l.keyOfRow(change.Table, change.Old)}.logName()
		count := len(o.filters)
		if count == 0 || count < maxOverflows && !o.filters[count-1].hasRoomFor(record) {
			o.filters = append(o.filters, l.newFilter())
		}
		o.filters[len(o.filters)-1].add(record)
	case change.Op == feed.Insert && !o.isTruncated:
		id := rowID{scope, l.keyOfRow(change.Table, change.New)}
		record := id.logName()
		if l.rekeying.hasOtherRow(id) {
			break // An earlier deletion of the key stays one.
		}
		for _, f := range o.filters {
			f.spare(record)
		}
	}
	l.omissions[scope] = o
}

// commitOmissionLocked turns the omission of a rule into overflows.
func (l *Ledger) commitOmissionLocked(scope string, tx *feed.Tx, audience rowcheck.Audience) {
	o, isOmitted := l.omissions[scope]
	if !isOmitted {
		return
	}
	deletion := rowEvent{op: feed.Delete, position: tx.Position, deletedBy: time.Now(), replayed: true}
	deletion.withRelated = deletesRelated(tx, audience)
	if o.isTruncated {
		// The transaction has committed after the beginning of the last round that has passed.
		deletion.unrecordedBy = l.guards.ConfirmedAt().Add(-ledgerPause)
		o.filters = []*overflow{{}}
	}
	for _, f := range o.filters {
		f.deletion = deletion
		l.addOverflowLocked(scope, f)
	}
}

// deletesRelated reports whether a transaction may have deleted from a table that a rule reads.
func deletesRelated(tx *feed.Tx, audience rowcheck.Audience) bool {
	return slices.ContainsFunc(tx.Changes, func(c feed.Change) bool {
		return (c.Op == feed.Delete || omitsRows(c)) && slices.Contains(audience.Related, c.Table.Identity())
	})
}
