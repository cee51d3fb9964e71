package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// A row gets its record before its first data, so that no crash leaves data without one. The write
// waits for a read of the row, but not for the feed: the record has [owner.FirstSeen] until the
// background confirms it. If the database does not answer in time, it has [owner.UnreadAt].
const (
	firstWritePatience = 500 * time.Millisecond
	// firstWritePause is how long writes do without a read after one has timed out.
	firstWritePause = 5 * time.Second
)

// BeforeWrite stores a record for the row of a name, unless it has one. It fails only if the record
// cannot be loaded or saved, and the data must not be written then. rule may be nil.
func (g *Guards) BeforeWrite(ctx context.Context, rule *Rule, name string) error {
	if !g.recordsWritesOf(rule) || g.CheckKey(rule, name) != nil {
		return nil
	}
	if err := g.ledger.recordOnce(ctx, rule, name); err != nil {
		return err
	}
	return g.BeforeAppend(ctx, rule, name)
}

// recordsWritesOf is false for documents on PostgreSQL, where no edit outlives its row.
func (g *Guards) recordsWritesOf(rule *Rule) bool {
	if rule == nil || rule.NeverReused {
		return false
	}
	keeper := g.opts.Keepers[rule.kind]
	return keeper != nil && (keeper.Database == nil || g.ledger.onSQLite())
}

func (l *ledger) recordOnce(ctx context.Context, rule *Rule, name string) error {
	keeper := l.guards.opts.Keepers[rule.kind]
	audience, err := l.audienceForWrite(ctx, rule)
	if audience.Key == nil {
		return err
	}
	id := idOf(rule, audience, rule.KeyOf(name))
	if l.isRecorded(id) {
		return nil
	}
	r := &revision{ledger: l, id: id, rule: rule, keeper: keeper, audience: audience}
	if keeper.Database != nil { // Documents do not depend on the store.
		err = r.recordDocument(ctx)
	} else {
		err = r.recordLog(ctx)
	}
	if err == nil {
		l.noteRecorded(id)
	}
	return err
}

// SetWritePatience keeps the outcome of a test from depending on the speed of its machine.
func (g *Guards) SetWritePatience(d time.Duration) {
	g.ledger.mu.Lock()
	defer g.ledger.mu.Unlock()
	g.ledger.writePatience = d
}

// audienceForWrite has only the columns of the key if this node has never reached the database. If
// no node has, it has nothing, and the data is left to the backfill.
func (l *ledger) audienceForWrite(ctx context.Context, rule *Rule) (rowcheck.Audience, error) {
	l.mu.Lock()
	audience, isFollowed := l.audiences[rule.Entity]
	l.mu.Unlock()
	find := func(ctx context.Context) (err error) {
		audience, err = l.audienceOf(ctx, rule.Entity)
		return err
	}
	if isFollowed || l.tryBriefly(ctx, rule.Entity, find) {
		return audience, nil
	}
	l.hasEarlyData.Store(true)
	key, err := l.loadKeyColumns(ctx, rule)
	return rowcheck.Audience{Key: key}, err
}

// tryBriefly reports whether some work on the database has succeeded in time. A timeout pauses the
// work on the same subject.
func (l *ledger) tryBriefly(ctx context.Context, subject string, work func(context.Context) error) bool {
	l.mu.Lock()
	isPaused := time.Since(l.timedOutAt[subject]) < firstWritePause
	patience := cmp.Or(l.writePatience, firstWritePatience)
	l.mu.Unlock()
	if isPaused {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := l.firstWrites.Acquire(limited, 1)
	if err == nil {
		err = work(limited)
		l.firstWrites.Release(1)
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.timedOutAt[subject] = time.Now()
	}
	return err == nil
}

func (l *ledger) isRecorded(id rowID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isVerifiedLocked(id) || time.Since(l.recorded[id]) < renewAfter
}

func (l *ledger) noteRecorded(id rowID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.recorded) >= maxVerified {
		clear(l.recorded)
	}
	l.recorded[id] = time.Now()
}

// coversWrite reports whether a record says whose the next data is.
func (o *owner) coversWrite() bool {
	return o.lastSighting().Columns != nil && !o.isDeleted() || !o.UnreadAt.IsZero()
}

// recordRow waits for the feed only if the key had another row.
func (r *revision) recordRow(ctx context.Context, o owner) (err error) {
	if !o.isDeleted() {
		o, err = r.settle(ctx, r.id, firstWriting)
	}
	if err == nil && o.isDeleted() {
		_, err = r.settle(ctx, r.id, draining)
	}
	return err
}

// recordDocument leaves a failure of the database to the write itself, which needs it too.
func (r *revision) recordDocument(ctx context.Context) error {
	if _, o, err := r.loadOwner(ctx); err == nil && !o.coversWrite() {
		_ = r.recordRow(ctx, o)
	}
	return ctx.Err()
}

func (r *revision) recordLog(ctx context.Context) error {
	for {
		if err := r.tryRecordLog(ctx); !errors.Is(err, stream.ErrMoved) {
			return err
		}
	}
}

func (r *revision) tryRecordLog(ctx context.Context) error {
	stored, o, err := r.loadOwner(ctx)
	if err != nil {
		return err
	}
	o.Lifetime = max(o.Lifetime, r.rule.lifetime)
	if o.coversWrite() {
		if r.expiryOf(o).age > 0 && time.Since(stored.Time) > renewAfter { // It has to outlast the data.
			return r.save(ctx, stored, o)
		}
		return nil
	}
	isFollowed := r.audience.Table != rowcheck.Audience{}.Table
	if isFollowed && r.tryBriefly(ctx, r.rule.Entity, func(ctx context.Context) error { return r.recordRow(ctx, o) }) {
		return nil
	}
	if stored.Data == nil {
		if o, err = r.newOwner(ctx); err != nil {
			return err
		}
	}
	o.UnreadAt = time.Now()
	r.label(&o)
	r.mu.Lock()
	if stored.Data == nil && !r.awaitsDeletionLocked() { // A restart must not replay earlier deletions.
		o.Position = []byte(r.position)
	}
	o.Moment = r.moments[r.audience.Table].Moment
	r.noteUnreadLocked(r.id, o)
	r.mu.Unlock()
	return r.save(ctx, stored, o)
}

// awaitsDeletionLocked reports whether the feed may have passed a deletion that no record has yet.
func (r *revision) awaitsDeletionLocked() bool {
	b := r.backlogs[r.id]
	isQueued := b != nil && slices.ContainsFunc(b.events, isDeletion) || len(r.overflowedLocked(r.id, nil)) > 0
	return isQueued || len(r.gaps[r.id.scope]) > 0 || r.isJournalUnreadLocked(r.rule)
}

// precedesReplay reports whether this node has made a record before it read SQLite's log. The
// deletions there may then be far older than the data.
func (r *revision) precedesReplay(o owner) bool {
	isNew := len(o.Position) == 0 && o.Columns == nil && !o.isDeleted() && o.ForeignUntil.IsZero()
	return r.onSQLite() && isNew && cmp.Or(o.WrittenAt, o.UnreadAt).After(r.guards.started)
}

func (r *revision) loadOwner(ctx context.Context) (stored storedRecord, o owner, err error) {
	stored, err = r.load(ctx)
	if stored.Data != nil {
		err = json.Unmarshal(stored.Data, &o)
	}
	return stored, o, err
}

// placeSighting finds out whether the row of an unconfirmed read came before some events. The read
// may have been ahead of the feed, so an insert or a truncation does not always end its row.
func (r *revision) placeSighting(ctx context.Context, o *owner, events []rowEvent, written time.Time) error {
	if o.Columns != nil || o.FirstSeen == nil || o.isDeleted() {
		return nil
	}
	isInsert := func(e rowEvent) bool { return e.op == feed.Insert && isDelivered(e) }
	r.mu.Lock()
	precedesFeed := written.Before(r.lastReset)
	r.mu.Unlock()
	if precedesFeed && slices.ContainsFunc(events, isInsert) {
		o.Columns, o.Created = o.FirstSeen.Columns, o.FirstSeen.Created
		return nil
	}
	if r.basis == nil || !slices.ContainsFunc(events, rowEvent.isTruncation) {
		return nil
	}
	now, err := r.takeMoment(ctx, r.basis.Table)
	if err == nil && now.Layout == o.Moment.Layout { // A truncation would have changed it.
		o.FirstSeen = nil
	}
	return err
}
