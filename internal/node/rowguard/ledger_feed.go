package rowguard

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Reset implements [feed.Sink].
func (l *ledger) Reset(at feed.Position, _ string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.position = at
	l.resetTo = at
	l.lastReset = time.Now()
	l.noteGapLocked()
}

// noteGapLocked makes the next user of each row read it again.
func (l *ledger) noteGapLocked() {
	l.lastGap = time.Now()
	clear(l.verified)
}

// Commit implements [feed.Sink].
func (l *ledger) Commit(tx *feed.Tx) {
	complete := true
	l.mu.Lock()
	l.position = tx.Position
	for entity, audience := range l.audiences {
		for key, e := range l.netEventsLocked(tx, audience) {
			if !l.queueLocked(rowID{entity, key}, e) {
				complete = false
			}
		}
	}
	if !complete {
		l.noteGapLocked()
	}
	l.mu.Unlock()
	if !complete {
		l.guards.log.Warn("too many rows that guard retained data have changed", "a reused key may go unnoticed")
	}
}

// netEventsLocked returns the events of an entity's rows by key. A row that is deleted and inserted
// again counts as updated, and one that is inserted and deleted again has no event.
func (l *ledger) netEventsLocked(tx *feed.Tx, audience rowcheck.Audience) map[string]rowEvent {
	var events map[string]rowEvent
	withRelated := slices.ContainsFunc(tx.Changes, func(c feed.Change) bool {
		return c.Op == feed.Delete && slices.Contains(audience.Related, c.Table.Identity())
	})
	for _, change := range tx.Changes {
		if change.Table.Identity() != audience.Table {
			continue
		}
		e := rowEvent{op: change.Op, position: tx.Position, deletedBy: l.lastGap, withRelated: withRelated}
		r := change.New
		switch change.Op {
		case feed.Truncate, feed.Invalidate:
			l.noteGapLocked()
			continue
		case feed.Delete:
			r = change.Old
			e.deletedBy = time.Now()
		}
		if events == nil {
			events = map[string]rowEvent{}
		}
		e.columns = digestsOf(change.Table, r)
		key := l.keyOfRow(change.Table, r)
		earlier, repeated := events[key]
		switch {
		case !repeated:
			events[key] = e
		case earlier.op == feed.Insert && e.op == feed.Delete:
			delete(events, key)
		default:
			events[key] = earlier.followedBy(e)
		}
	}
	return events
}

// followedBy joins an event with the next one of its row.
func (e rowEvent) followedBy(next rowEvent) rowEvent {
	maps.Copy(e.columns, next.columns)
	next.columns = e.columns
	switch e.op {
	case feed.Insert:
		next.op = feed.Insert
	case feed.Delete:
		next.op = feed.Update
	}
	return next
}

func (l *ledger) keyOfRow(table *row.Table, r row.Row) string {
	texts := make([]string, len(table.Key))
	for i, column := range table.Key {
		texts[i] = l.guards.opts.Engine.Spell(table.Columns[column].Type, r[column])
	}
	return strings.Join(texts, keySeparator)
}

// queueLocked reports false if there is no room for the event.
func (l *ledger) queueLocked(id rowID, e rowEvent) bool {
	if l.queued >= maxRowEvents || e.op == feed.Update && l.queued >= maxRowEvents/2 {
		return false
	}
	if e.op != feed.Update {
		delete(l.verified, id)
	}
	b := l.backlogLocked(id)
	if last := len(b.events) - 1; last >= b.taken && e.op == feed.Update && b.events[last].op == feed.Update {
		b.events[last] = b.events[last].followedBy(e)
	} else {
		b.events = append(b.events, e)
		l.queued++
	}
	l.signal()
	return true
}
