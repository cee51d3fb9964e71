package keyreuse

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Reset implements [feed.Sink].
func (l *Ledger) Reset(at feed.Position, _ string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for scope := range l.rules {
		l.queueGapLocked(scope, at)
	}
	l.position = at
	l.resetTo = at
	l.lastReset = time.Now()
	l.basesChangedAt = l.lastReset
	l.noteGapLocked()
	clear(l.omissions)
	l.rekeying = rekeying{}
	l.signal()
	notify(l.backfillDue)
}

// noteGapLocked makes the next user of each row read it again.
func (l *Ledger) noteGapLocked() {
	l.lastGap = time.Now()
	l.unverifyRecordsLocked()
	clear(l.crowds)
}

// unverifyRecordsLocked also keeps the reads that are under way from verifying their rows.
func (l *Ledger) unverifyRecordsLocked() {
	l.unverifiedAt = time.Now()
	clear(l.verified)
}

// forgetLocked drops what is cached about a key that may have another row now.
func (l *Ledger) forgetLocked(id rowID) {
	delete(l.verified, id)
	delete(l.crowds, id)
}

// Commit implements [feed.Sink].
func (l *Ledger) Commit(tx *feed.Tx) {
	complete := true
	l.mu.Lock()
	for scope, rule := range l.rules {
		for key, events := range l.eventsLocked(tx, rule) {
			for _, e := range events {
				if !l.queueLocked(rowID{scope, key}, e) {
					complete = false
				}
			}
		}
		l.noteMembershipsLocked(tx, rule)
	}
	l.position = tx.Position
	clear(l.omissions)
	l.rekeying = rekeying{}
	if !complete {
		l.noteGapLocked()
	}
	l.mu.Unlock()
	if !complete {
		l.log.Warn("too many rows that guard retained data have changed", "only the keys of deleted rows are kept")
	}
}

// eventsLocked returns the events of a rule's rows by key.
func (l *Ledger) eventsLocked(tx *feed.Tx, rule *followedRule) map[string][]rowEvent {
	audience, followed := l.audiences[rule.Entity]
	if !followed {
		l.queueGapLocked(rule.Scope, tx.Position)
		return nil
	}
	if !slices.ContainsFunc(tx.Changes, func(c feed.Change) bool { return c.Table.Identity() == audience.Table }) {
		return nil
	}
	withRelated := deletesRelated(tx, audience)
	granted := sync.OnceValue(func() []string { return grantsOf(tx, feed.Insert, audience.Related) })
	revoked := sync.OnceValue(func() []string { return grantsOf(tx, feed.Delete, audience.Related) })
	events := map[string][]rowEvent{}
	for _, change := range tx.Changes {
		if change.Table.Identity() != audience.Table {
			continue
		}
		if change.Op == feed.Truncate {
			clear(events)
		}
		if omitsRows(change) {
			l.noteGapLocked()
			l.queueGapLocked(rule.Scope, tx.Position)
			l.omitLocked(rule.Scope, change)
			continue
		}
		r := change.New
		if change.Op == feed.Delete {
			r = change.Old
		}
		e := eventOf(change.Op, change.Table, r)
		e.position = tx.Position
		e.receivedAt = time.Now()
		switch change.Op {
		case feed.Insert:
			e.grants = granted()
		case feed.Delete:
			e.deletedBy = time.Now()
			e.withRelated = withRelated
			e.grants = revoked()
		}
		key := l.keyOfRow(change.Table, r)
		if e.op == feed.Insert && l.rekeying.hasOtherRow(rowID{rule.Scope, key}) {
			e.hasSharedTime = true
			events[key] = append(events[key], e)
			continue
		}
		events[key] = addEvent(events[key], e, change.Table.Engine)
	}
	l.commitOmissionLocked(rule.Scope, tx, audience)
	return events
}

// addEvent adds an event to the earlier ones of its row and transaction. On PostgreSQL, a row that
// is inserted and deleted again has none, and one that is deleted and inserted again has a
// save. SQLite keeps each deletion, because the feed may have joined several transactions,
// and the database may have chosen the key.
func addEvent(events []rowEvent, e rowEvent, engine row.Engine) []rowEvent {
	last := len(events) - 1
	switch {
	case last < 0, engine == row.SQLite && (isDeletion(events[last]) || isDeletion(e)):
		return append(events, e)
	case events[last].op == feed.Insert && e.op == feed.Delete:
		return events[:last]
	}
	events[last] = events[last].followedBy(e)
	return events
}

// followedBy joins an event with the next one of its row.
func (e rowEvent) followedBy(next rowEvent) rowEvent {
	maps.Copy(e.columns, next.columns)
	next.columns = e.columns
	next.created = cmp.Or(next.created, e.created)
	next.isSave = e.isSave || isDeletion(e)
	next.hasSharedTime = e.hasSharedTime
	switch e.op {
	case feed.Insert:
		next.op = feed.Insert
		next.grants = e.grants
	case feed.Delete:
		next.op = feed.Update
	}
	return next
}

func (l *Ledger) keyOfRow(table *row.Table, r row.Row) string {
	texts := make([]string, len(table.Key))
	for i, column := range table.Key {
		texts[i] = l.opts.Engine.Spell(table.Columns[column].Type, r[column])
	}
	return strings.Join(texts, keySeparator)
}

// roomFor returns the length of the queue from which an event is dropped. A deletion then goes to
// an [overflow], and a read makes up for the others. Inserts have the most room, because an insert
// also shows a deletion that the feed has missed.
func roomFor(op feed.Op) int {
	switch op {
	case feed.Update:
		return maxRowEvents / 2
	case feed.Insert:
		return maxRowEvents * 3 / 2
	}
	return maxRowEvents
}

// canJoinLocked keeps the updates on both sides of a reset apart, since the time of
// creation may have changed in between.
func (l *Ledger) canJoinLocked(e, next rowEvent) bool {
	return !insertsOrDeletes(e) && !insertsOrDeletes(next) && e.position > l.resetTo
}

// queueLocked reports false if there is no room for the event.
func (l *Ledger) queueLocked(id rowID, e rowEvent) bool {
	if l.queued >= roomFor(e.op) {
		if isDeletion(e) {
			l.overflowLocked(id, e)
		}
		l.lastGap = time.Now()
		return false
	}
	if e.op == feed.Insert && !e.replayed {
		e.deletedBy = l.lastGap
	}
	if insertsOrDeletes(e) {
		l.forgetLocked(id)
	}
	b := l.backlogLocked(id)
	earlier := l.overflowedLocked(id, b.events)
	b.events = append(b.events, earlier...)
	l.queued += len(earlier)
	if last := len(b.events) - 1; last >= b.taken && l.canJoinLocked(b.events[last], e) {
		b.events[last] = b.events[last].followedBy(e)
	} else {
		b.events = append(b.events, e)
		l.queued++
	}
	l.signal()
	return true
}
