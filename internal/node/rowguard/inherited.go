package rowguard

import (
	"context"
	"slices"
	"time"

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
		if !deleted.isRestoredBy(insert, r.audience) {
			last = &reuse{deletion, insert}
		}
	}
	return last
}

// inheritedReuse returns the time of a reuse that a first record would otherwise lack, or zero.
// taken are the events that the record gets.
func (r *revision) inheritedReuse(ctx context.Context, taken []rowEvent) (time.Time, error) {
	if r.basis == nil || !r.onSQLite() || slices.ContainsFunc(taken, func(e rowEvent) bool { return e.replayed }) {
		return time.Time{}, nil
	}
	found := r.lastReplayedReuse()
	if found == nil {
		return time.Time{}, nil
	}
	if r.keeper.Database == nil && !r.used { // A document without edits may have copies.
		if hasData, err := r.keeper.mayHaveData(ctx, r.place()); !hasData || err != nil {
			return time.Time{}, err
		}
	}
	if isKnown, err := r.hasOlderRecord(ctx); isKnown || err != nil {
		return time.Time{}, err
	}
	return r.date(ctx, *found)
}

// hasOlderRecord reports whether the row had a record before its pattern was edited. That one still
// applies, and has a better date or an adoption.
func (r *revision) hasOlderRecord(ctx context.Context) (bool, error) {
	if r.keeper.Database != nil { // All patterns share the record of a document.
		return false, nil
	}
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
	if r.keeper.Database != nil {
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
