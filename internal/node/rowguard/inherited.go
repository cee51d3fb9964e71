package rowguard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
)

// SQLite's log can show that a key went to another audience before it had a record, as during the
// restart of an upgrade. An earlier release may have served the new row already, so the reuse is
// dated as exactly as possible, and counts as presumed: no device erases a copy because of it.

// reuse is a pair of events from SQLite's log.
type reuse struct{ deletion, insert rowEvent }

// lastReplayedReuse returns nil unless a replayed insert has given the key to another audience.
func (r *revision) lastReplayedReuse() (last *reuse) {
	replayed := slices.DeleteFunc(slices.Clone(r.events), func(e rowEvent) bool { return !e.replayed || e.columns == nil })
	for i := 1; i < len(replayed); i++ {
		deletion, insert := replayed[i-1], replayed[i]
		if !isDeletion(deletion) || insert.op != feed.Insert {
			continue
		}
		var deleted owner
		deleted.apply(deletion, r.audience, period{})
		isEqualByChance := insert.hasNewMembers && (insert.isYoung || !deleted.Created.identifies(insert.created))
		if isEqualByChance || !deleted.isRestoredBy(insert, r.audience) {
			last = &reuse{deletion, insert}
		}
	}
	return last
}

// keysWithNewMembers returns the rows that have both gained and lost a member in the log.
// Without a record, only that tells an equal row from an undo. b may be nil.
func (l *ledger) keysWithNewMembers(ctx context.Context, s feed.Snapshot, b *basis) (map[string]bool, error) {
	keys := map[string]bool{}
	if b == nil {
		return keys, nil
	}
	for _, m := range b.Memberships {
		exchanged, err := sqlitelog.Exchanges(ctx, s, m.Table, m.Key, memberColumns(m))
		if err != nil {
			return nil, err
		}
		projected, _ := rowscan.Project(m.Table, m.Key)
		for _, key := range exchanged {
			keys[l.keyOfRow(projected, key)] = true
		}
	}
	return keys, nil
}

// isYoungInLog reports whether a replayed insert may have got its time of creation from the clock.
// Otherwise it has copied that time, as an undo does.
func isYoungInLog(ctx context.Context, s feed.Snapshot, insert rowEvent) (bool, error) {
	from, to, err := sqlitelog.Marks(ctx, s, insert.position)
	return insert.created.isYoungIn(period{from, cmp.Or(to, insert.deletedBy)}), err
}

// inheritedReuse returns the time of a reuse that a first record would otherwise lack, or zero.
// taken are the events that the record gets.
func (r *revision) inheritedReuse(ctx context.Context, stored storedRecord, taken []rowEvent) (time.Time, error) {
	if r.basis == nil || !r.onSQLite() || slices.ContainsFunc(taken, func(e rowEvent) bool { return e.replayed }) {
		return time.Time{}, nil
	}
	found := r.lastReplayedReuse()
	if found == nil {
		return time.Time{}, nil
	}
	if isSettled, err := r.isSettled(ctx, stored); isSettled || err != nil {
		return time.Time{}, err
	}
	return r.date(ctx, *found)
}

// isSettled reports whether a replayed reuse leaves nothing to do.
func (r *revision) isSettled(ctx context.Context, stored storedRecord) (bool, error) {
	hasData, err := r.keeper.mayHaveData(ctx, r.place())
	switch {
	case err != nil:
		return false, err
	case r.keeper.Database == nil && !hasData:
		return true, nil
	case r.keeper.Database == nil:
		return r.hasOlderRecord(ctx)
	case !hasData || stored.Data != nil:
		return false, nil // Devices may have copies of the deleted document.
	}
	// If an earlier release has served the new row, a check would refuse that row's own copies.
	age, err := r.ageOfData(ctx)
	return age == sqlitelog.Newer, err
}

func isMigrated(e rowEvent) bool { return e.isMigrated }

// hasNoWork reports whether a revision in the background has learned nothing about its row.
func (r *revision) hasNoWork() bool {
	return r.mode < draining && len(r.events) == 0 && r.read == nil && r.notes == 0 && r.regrants == 0
}

// ageOfData looks behind a migration only for a deletion from there, among the revision's events or
// those that its record takes.
func (r *revision) ageOfData(ctx context.Context, taken ...rowEvent) (sqlitelog.Age, error) {
	var migrated feed.Position
	for _, e := range slices.Concat(taken, r.events) {
		if e.isMigrated && isDeletion(e) {
			migrated = e.position
		}
	}
	return r.keeper.Database.Age(ctx, r.place(), migrated)
}

// hasOlderRecord reports whether the row had a record before its pattern was edited. That one still
// applies, and has a better date or an adoption.
func (r *revision) hasOlderRecord(ctx context.Context) (bool, error) {
	if err := r.advanceListing(ctx, r.rule, listRead); err != nil {
		return false, err
	}
	for _, other := range r.rulesOf(r.rule.Entity) {
		if other.kind != r.rule.kind || other.scope == r.rule.scope {
			continue
		}
		sibling := &revision{ledger: r.ledger, id: rowID{other.scope, r.id.key}, keeper: r.keeper}
		stored, o, err := sibling.loadOwner(ctx)
		if err != nil {
			return false, err
		}
		if stored.Data != nil && o.BeganAt.Before(r.followedSince(r.rule)) {
			return true, nil
		}
	}
	return false, nil
}

// date returns a time by which the old row was deleted.
func (r *revision) date(ctx context.Context, found reuse) (time.Time, error) {
	var marked period
	err := r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) (err error) {
		marked.from, marked.to, err = sqlitelog.Marks(ctx, s, found.deletion.position)
		return err
	})
	if err != nil {
		return time.Time{}, err
	}
	// Data that was written under the rule has had a record from the beginning.
	bounds := []time.Time{r.followedSince(r.rule)}
	if r.keeper.Database != nil { // Edits have no times, and the gap may be a later one.
		bounds = []time.Time{found.deletion.deletedBy}
	}
	if !marked.to.IsZero() {
		bounds = append(bounds, marked.to)
	}
	created := found.insert.created
	at := time.UnixMilli(created.Millis)
	if created.identifies(created) && created.Millis > found.deletion.created.Millis && at.After(marked.from.Add(-clockSlack)) {
		bounds = append(bounds, at)
	}
	return slices.MinFunc(bounds, time.Time.Compare), nil
}
