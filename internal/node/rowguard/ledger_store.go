package rowguard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// store revises the stored record, and begins again if another node was first.
func (r *revision) store(ctx context.Context) (owner, error) {
	if r.rule == nil {
		return owner{}, nil
	}
	for {
		o, err := r.tryStore(ctx)
		if !errors.Is(err, stream.ErrMoved) {
			return o, err
		}
	}
}

func (r *revision) tryStore(ctx context.Context) (o owner, err error) {
	stored, err := r.load(ctx)
	if err != nil {
		return o, err
	}
	if stored.Data == nil && r.rule.isFormer && r.notes == 0 {
		return o, nil
	}
	if stored.Data != nil {
		if err := json.Unmarshal(stored.Data, &o); err != nil {
			return o, err
		}
	}
	if stored.Data != nil && !r.precedesReplay(o) && slices.ContainsFunc(r.events, isMigrated) {
		// A migration may delete rows and insert them with converted values. The comparison with
		// the record allows for that, and the test for an undo does not.
		r.events = slices.DeleteFunc(r.events, isMigrated)
		if r.hasNoWork() {
			return o, nil
		}
	}
	events, reusedAt, err := r.historyFor(ctx, stored, o)
	if err != nil {
		return o, err
	}
	if stored.Data == nil {
		if len(events) == 0 && !r.used && reusedAt.IsZero() {
			return o, nil
		}
		if o, err = r.newOwner(ctx); err != nil {
			return o, err
		}
	}
	written := cmp.Or(o.WrittenAt, stored.Time)
	applied := r.validPosition(feed.Position(o.Position), written)
	o.Members.Outdated = r.validMark(o.Members.Outdated)
	events = after(events, applied)
	if err := r.placeSighting(ctx, &o, events, cmp.Or(o.SeenAt, written)); err != nil {
		return o, err
	}
	if err := r.findMigration(ctx, o); err != nil {
		return o, err
	}
	if err := r.findSurvivors(ctx, o, events); err != nil {
		return o, err
	}
	if err := r.findSave(ctx, o, events); err != nil {
		return o, err
	}
	r.markIfApartFromData(stored, &o)
	before := o
	before.Columns = maps.Clone(o.Columns)
	seenAt := cmp.Or(o.SeenAt, written)
	if !reusedAt.IsZero() {
		o.presumeReplaced(reusedAt)
	}
	r.revise(&o, events, applied, period{seenAt, r.gapEnd})
	if err := r.judge(ctx, &o, before); err != nil {
		return o, err
	}
	if err := r.confirmNewMembers(ctx, &o, before, applied); err != nil {
		return o, err
	}
	r.markIfApartFromData(stored, &o) // Edits can still overtake the record on its way.
	r.hasMoved = r.basis != nil && before.Columns.differIn(r.basis.Columns, o.Columns)
	r.isUnexplained = r.read != nil && len(events) == 0 && !before.isDeleted() && before.mayBeReplacedBy(*r.read, r.audience)
	o.Lifetime = max(o.Lifetime, r.rule.lifetime)
	if err := r.keeper.addStoreTimes(ctx, &o); err != nil {
		return o, err
	}
	if err := r.reviseLeftover(ctx, &o, before, events); err != nil {
		return o, err
	}
	isNewlyPresumed := o.isLastPresumed() && !o.ForeignUntil.Equal(before.ForeignUntil) && stored.inDatabase
	r.isCleaned = (before.Leftover || isNewlyPresumed) && !o.Leftover && !o.ForeignUntil.IsZero()
	// An undo may leave the record as it was, but its deletion must not be replayed later.
	isUnchanged := bytes.Equal(r.essential(o, before, stored).encode(), stored.Data) && !slices.ContainsFunc(events, isDeletion)
	if isUnchanged && applied == feed.Position(o.Position) && !r.needsRenewal(stored, o) {
		return o, nil
	}
	o.WrittenAt = time.Now()
	if r.read != nil && o.UnprovenAt.IsZero() {
		o.Moment = r.read.moment
	}
	o.SeenAt = time.Time{}
	if r.read == nil && len(events) == 0 && o.FirstSeen == before.FirstSeen {
		o.SeenAt = seenAt
	}
	o.Position = []byte(max(applied, r.upTo))
	r.label(&o)
	return o, r.save(ctx, stored, o)
}

// historyFor returns the events that concern a record. A first record may get the time of an
// earlier reuse too.
func (r *revision) historyFor(ctx context.Context, stored storedRecord, o owner) (events []rowEvent, reusedAt time.Time, err error) {
	if stored.Data != nil && !r.precedesReplay(o) {
		return r.events, time.Time{}, nil
	}
	r.used = r.used || stored.Data != nil
	events, err = r.eventsWithoutRecord(ctx)
	if err != nil {
		return nil, time.Time{}, err
	}
	reusedAt, err = r.inheritedReuse(ctx, stored, events)
	if !reusedAt.IsZero() && !r.used { // The backfill skips a row that has a record.
		r.repeatInBackground()
	}
	return events, reusedAt, err
}

// after returns the events behind a position.
func after(events []rowEvent, applied feed.Position) []rowEvent {
	return slices.DeleteFunc(slices.Clone(events), func(e rowEvent) bool { return e.position <= applied })
}

// validPosition returns the position of a record, or none if the feed has begun before it since the
// record was written. The database was then restored or replaced, and uses such positions again.
func (l *ledger) validPosition(p feed.Position, written time.Time) feed.Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	if written.Before(l.lastReset) && p > l.resetTo {
		return ""
	}
	return p
}

// precedesRead reports whether an event is from a gap that ended before the revision began.
func (r *revision) precedesRead(e rowEvent) bool {
	return (e.replayed || e.isRecovered) && e.deletedBy.Before(r.began)
}

// revise applies the events that a record lacks, and what the read has found.
func (r *revision) revise(o *owner, events []rowEvent, applied feed.Position, unwatched period) {
	r.likeness = sameRow
	isFirst := o.Columns == nil && len(o.Position) == 0
	isNew := o.lastSighting().Columns == nil
	rewritten := r.rewrittenTimes(events, unwatched.to)
	apply := func(e rowEvent) {
		e.hasRewrittenTime = slices.Contains(rewritten, e.created)
		r.renewContent(o, e)
		r.judgeUnread(o, e)
		r.judgeReplacement(o, e)
		r.compareAcrossOutage(o, e)
		if o.isDeleted() || e.op == feed.Insert && o.Columns != nil {
			r.assumeNoMembers(o, e)
		}
		if isFirst && e.hasNewMembers && e.isYoung && o.isDeleted() { // Only the log has the old members.
			o.presumeReplaced(o.DeletedAt)
		}
		hasNewTime := e.created.Column != "" && e.created.Millis != o.lastSighting().Created.Millis
		o.apply(e, r.audience, unwatched)
		if isFirst && isDeletion(e) {
			o.IsInherited = e.replayed && e.columns != nil
		}
		if hasNewTime && isDelivered(e) && !isDeletion(e) {
			r.noteCreation(o, e.created, cmp.Or(e.receivedAt, r.began))
		}
	}
	for slices.ContainsFunc(events, r.precedesRead) {
		apply(events[0])
		events = events[1:]
	}
	// The earliest sight of the row after an outage is the one to compare.
	for r.outage != nil && len(events) > 0 && o.ComparedAt.Before(r.outage.endedAt) && events[0].position <= r.outage.to {
		apply(events[0])
		events = events[1:]
	}
	if len(events) > 0 && r.read != nil {
		r.compareAcrossOutage(o, events[0])
	}
	if r.read != nil && applied <= r.upTo {
		apply(*r.read)
	} else if r.read != nil {
		r.judgeUnread(o, *r.read)
		r.compareAcrossOutage(o, *r.read)
	}
	for _, e := range events {
		apply(e)
	}
	if r.unconfirmed != nil {
		r.keepUnconfirmed(o, isNew)
	}
	if r.mode == adopting && !o.isDeleted() {
		o.release()
	}
}

// rewrittenTimes returns the times of creation that updates may have set since a gap, as an upsert
// does. If one is from the gap after all, by a fast clock, the comparison across that finds its
// row.
func (r *revision) rewrittenTimes(events []rowEvent, gapEnd time.Time) (times []creation) {
	for _, e := range events {
		if r.basis != nil && !insertsOrDeletes(e) && isDelivered(e) && time.UnixMilli(e.created.Millis).After(gapEnd) {
			times = append(times, e.created)
		}
	}
	return times
}

// reviseLeftover looks for data in the database that has outlived a new deletion. Data that was
// left once stays so until none exists, since a compaction may merge it with newer data.
func (r *revision) reviseLeftover(ctx context.Context, o *owner, before owner, events []rowEvent) error {
	isReused := !o.ForeignUntil.IsZero() && !o.ForeignUntil.Equal(before.ForeignUntil) && !o.ForeignUntil.Equal(before.DeletedAt)
	if r.keeper.Database == nil || !o.isDeleted() && !isReused && !o.Leftover {
		return nil
	}
	found, err := r.keeper.Find(ctx, r.place())
	if err != nil {
		return err
	}
	if o.Leftover || !found.Exists {
		o.Leftover = found.Exists
		return nil
	}
	age, err := r.ageOfData(ctx, events...)
	o.Leftover = age != sqlitelog.Newer
	o.IsOwnLeftover = o.Leftover && o.isDeleted() && o.ForeignUntil.Equal(before.ForeignUntil)
	return err
}
