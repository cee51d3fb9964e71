package keyreuse

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
)

// maxUnrecorded bounds the deletions that a node remembers without a record.
const maxUnrecorded = 10_000

// eventsWithoutRecord returns the events that give a row its first record. Its data may be older
// than its row guard, so a deletion looks for that.
func (r *revision) eventsWithoutRecord(ctx context.Context) ([]rowEvent, error) {
	hasData := false
	// The foreign key of a database server deletes edits with their row, except in a truncation.
	mayOutlive := r.keeper.Database == nil || r.onSQLite() ||
		slices.ContainsFunc(r.events, rowEvent.isTruncation)
	if mayOutlive && hasDeletionSince(r.events, r.emptyAt) {
		var err error
		hasData, err = r.keeper.mayHaveData(ctx, r.place())
		if err != nil {
			return nil, err
		}
	}
	delivered := slices.DeleteFunc(slices.Clone(r.events), func(e rowEvent) bool { return e.replayed })
	if hasData && len(delivered) < len(r.events) {
		if isOlder, err := r.dataPrecedesReplay(ctx); isOlder || err != nil {
			return r.events, err
		}
	}
	if reuse := r.reuseForDevices(delivered); reuse != nil {
		return reuse, nil
	}
	if r.used || hasData && slices.ContainsFunc(delivered, isDeletion) {
		return delivered, nil
	}
	return nil, nil
}

// dataPrecedesReplay reports whether the row's data is known to be older than a replayed deletion.
// Data that a later row may have written belongs to that row.
func (r *revision) dataPrecedesReplay(ctx context.Context) (bool, error) {
	last := r.lastReplayed()
	if isDeletion(last) || r.keeper.Database == nil {
		return isDeletion(last), nil
	}
	age, err := r.keeper.Database.Age(ctx, r.place())
	return age == sqlitelog.Older, err
}

// reuseForDevices returns the events of a document's key that has been reused, or nil. A device may
// have a copy although the server has neither edits nor a record. A record for every deleted row
// would fill the store, so the deletion waits in memory until its key returns.
func (r *revision) reuseForDevices(delivered []rowEvent) []rowEvent {
	if r.keeper.Database == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.lastReplayed(); isDeletion(last) && last.columns != nil { // An overflow has no rows.
		r.rememberLocked(last)
	}
	endsDeleted := len(r.events) > 0 && isDeletion(r.events[len(r.events)-1])
	if endsDeleted {
		r.rememberLocked(r.events[len(r.events)-1])
	}
	deletion, isKnown := r.unrecorded[r.id]
	hasLaterEvent := len(r.events) > 0 && !endsDeleted
	// SQLite's log has no insert for a row that gets the key by an update.
	hasRow := deletion.replayed && deletion.columns != nil && (r.read != nil || r.unconfirmed != nil)
	if isKnown && (hasLaterEvent || hasRow) {
		return append([]rowEvent{deletion}, delivered...)
	}
	if hasLaterEvent && slices.ContainsFunc(delivered, isDeletion) {
		return delivered
	}
	return nil
}

func (r *revision) rememberLocked(deletion rowEvent) {
	if len(r.unrecorded) >= maxUnrecorded {
		clear(r.unrecorded)
	}
	r.unrecorded[r.id] = deletion
}

// lastReplayed returns the zero value if no event is replayed.
func (r *revision) lastReplayed() (last rowEvent) {
	for _, e := range r.events {
		if e.replayed {
			last = e
		}
	}
	return last
}
