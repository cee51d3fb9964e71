package keyreuse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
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
	if o, err = r.decode(stored); err != nil {
		return o, err
	}
	events := r.events
	if stored.Data == nil || r.precedesReplay(o) {
		r.used = r.used || stored.Data != nil
		if events, err = r.eventsWithoutRecord(ctx); err != nil || len(events) == 0 && !r.used {
			return o, err
		}
	}
	written := cmp.Or(o.WrittenAt, stored.Time)
	applied := r.validPosition(feed.Position(o.Position), written)
	events = after(events, applied)
	before := o
	before.Columns = maps.Clone(o.Columns)
	seenAt := cmp.Or(o.SeenAt, written)
	r.revise(&o, events, applied, period{seenAt, r.gapEnd})
	r.judge(&o, before)
	r.isUnexplained = r.read != nil && len(events) == 0 && !before.isDeleted() && before.mayBeReplacedBy(*r.read, r.audience)
	o.Lifetime = max(o.Lifetime, r.rule.Lifetime)
	if err := r.keeper.addStoreTimes(ctx, &o); err != nil {
		return o, err
	}
	if err := r.reviseLeftover(ctx, &o, before); err != nil {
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
	o.SeenAt = time.Time{}
	if r.read == nil && len(events) == 0 {
		o.SeenAt = seenAt
	}
	o.Position = []byte(max(applied, r.upTo))
	r.label(&o)
	return o, r.save(ctx, stored, o)
}

// precedesReplay reports whether this node has made a record before it read SQLite's log. The
// deletions there may then be far older than the data.
func (r *revision) precedesReplay(o owner) bool {
	isNew := len(o.Position) == 0 && o.Columns == nil && !o.isDeleted() && o.ForeignUntil.IsZero()
	return r.onSQLite() && isNew && o.WrittenAt.After(r.started)
}

// after returns the events behind a position.
func after(events []rowEvent, applied feed.Position) []rowEvent {
	return slices.DeleteFunc(slices.Clone(events), func(e rowEvent) bool { return e.position <= applied })
}

// validPosition returns the position of a record, or none if the feed has begun before it since the
// record was written. The database was then restored or replaced, and uses such positions again.
func (l *Ledger) validPosition(p feed.Position, written time.Time) feed.Position {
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
	rewritten := r.rewrittenTimes(events, unwatched.to)
	apply := func(e rowEvent) {
		e.hasRewrittenTime = slices.Contains(rewritten, e.created)
		if o.isRedatedBy(e, unwatched) {
			e.isSave = true
			e.receivedAt = unwatched.to
		}
		e.notBefore = e.receivedAt
		if e.replayed {
			e.notBefore = unwatched.from
		}
		r.judgeSave(o, e)
		if o.isDeleted() || e.op == feed.Insert && o.Columns != nil {
			r.assumeNoMembers(o)
		}
		o.apply(e, r.audience, unwatched)
	}
	for slices.ContainsFunc(events, r.precedesRead) {
		apply(events[0])
		events = events[1:]
	}
	if r.read != nil && applied <= r.upTo {
		apply(*r.read)
	}
	for _, e := range events {
		apply(e)
	}
	if r.mode == adopting && !o.isDeleted() {
		o.release()
	}
}

// rewrittenTimes returns the times of creation that updates may have set since a gap, as an upsert
// does.
func (r *revision) rewrittenTimes(events []rowEvent, gapEnd time.Time) (times []creation) {
	for _, e := range events {
		if !insertsOrDeletes(e) && isDelivered(e) && time.UnixMilli(e.created.Millis).After(gapEnd) {
			times = append(times, e.created)
		}
	}
	return times
}

// reviseLeftover looks for data in the database that has outlived a new deletion. Data that was
// left once stays so until none exists, since a compaction may merge it with newer data.
func (r *revision) reviseLeftover(ctx context.Context, o *owner, before owner) error {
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
	age, err := r.keeper.Database.Age(ctx, r.place())
	o.Leftover = age != sqlitelog.Newer
	o.IsOwnLeftover = o.Leftover && o.isDeleted() && o.ForeignUntil.Equal(before.ForeignUntil)
	return err
}
