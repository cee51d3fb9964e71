package rowguard

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// settling says what [ledger.settle] does beside applying the backlog.
type settling uint8

const (
	eventsOnly settling = iota
	readIfUsed          // read the row if a backend has written its data
	draining            // read the row, because a search has found its data
	auditing            // read the row or fail, because it may have changed unseen
	opening             // read the row, because a user opens its data
	adopting            // read the row, and withhold nothing from it any more
)

// columnKey implements [rowcheck.Key].
type columnKey map[string]string

func (k columnKey) Column(name string) (string, bool) {
	text, known := k[name]
	return text, known
}

// revision is one update of the record of a row.
type revision struct {
	*ledger
	id       rowID
	rule     *Rule // nil if a reload has removed it
	keeper   *Keeper
	mode     settling
	audience rowcheck.Audience
	used     bool      // the row has data or users, and so needs a record
	notes    int       // of the backlog
	emptyAt  time.Time // of the backlog
	read     *rowEvent // nil unless a read has found the row
	events   []rowEvent
	upTo     feed.Position // behind the events
	began    time.Time
	gapEnd   time.Time // when the feed last left changes out
	// unconfirmed takes the place of read while there is no feed.
	unconfirmed *rowEvent
	// isUnexplained means that the read has found another audience, and that no event says why.
	isUnexplained bool
	// isCleaned means that the leftover data of a reused key is gone. The new row must write none
	// until that is saved, or its own data would count as left over.
	isCleaned bool

	basis         *basis // nil if the rule's rows are not compared
	isNeverReused bool
	outage        *outage  // nil unless the row is a suspect
	likeness      likeness // the worst that a comparison across the outage has found
	regrants      int      // of the backlog
	readErr       error
}

func (r *revision) key() columnKey {
	key := columnKey{}
	for i, text := range strings.SplitN(r.id.key, keySeparator, len(r.audience.Key)) {
		key[r.audience.Key[i]] = text
	}
	return key
}

func (r *revision) place() Place {
	key := r.key()
	return Place{Pattern: r.rule.text, Name: r.rule.nameOf(key), Key: key}
}

// settle brings the record of a row up to date, and returns it. Flushes and audits get
// [errUnjudged], since they have other rows to work on meanwhile.
func (l *ledger) settle(ctx context.Context, id rowID, mode settling) (owner, error) {
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	for {
		o, err := l.trySettle(ctx, id, mode)
		waits := mode == opening || mode == draining
		if !errors.Is(err, errUnjudged) || !waits || !backoff.Sleep(ctx, ledgerPause) {
			return o, err
		}
	}
}

// trySettle makes one revision.
//
// A read may be ahead of the feed, and show a new row before the deletion of the old one has
// arrived. So it counts only after a barrier, and only if no insert or deletion waits then.
func (l *ledger) trySettle(ctx context.Context, id rowID, mode settling) (owner, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	mine := &turn{mode: mode}
	if mode < opening && l.writesToSQLite(id) {
		mine.interrupt = cancel
	}
	unlock, err := l.lock(ctx, id, mine)
	if err != nil {
		return owner{}, err
	}
	defer unlock()
	if mode == opening && l.isVerified(id) {
		return owner{}, nil
	}
	r := l.newRevision(id, mode)
	if err := r.look(ctx); err != nil {
		return owner{}, err
	}
	for !r.takeEvents() {
		if err := l.replayGaps(ctx, r.rule); err != nil {
			return owner{}, err
		}
	}
	if r.outage != nil && r.outage.endedAt.After(r.began) && r.read != nil && mode != adopting {
		return owner{}, errUnjudged // The row may have been replaced since the read.
	}
	o, err := r.store(ctx)
	switch {
	case err == nil:
		r.finish(o)
	case errors.Is(err, errUnsaved) && r.isUnexplained && r.keeper.Database == nil:
		// The store may also have refused the row's deletion, which another node then retries.
		return o, err
	case errors.Is(err, errUnsaved) && mode == opening && !r.isCleaned:
		// A full store can still be read. The events stay queued, so the answer stays the same.
	case errors.Is(err, errStoreFailed) && r.canOpenWithoutStore():
		o, _, err = r.loadGeneration(ctx)
		if err != nil {
			return o, err
		}
	default:
		return o, err
	}
	if mode == opening && r.unconfirmed != nil {
		return o, r.judgeUnconfirmed(ctx, o)
	}
	if mode == opening && r.isUnjudged(o) {
		return o, cmp.Or(r.readErr, errUnjudged)
	}
	return o, nil
}

// look gets what the revision needs from the database.
func (r *revision) look(ctx context.Context) (err error) {
	if r.rule == nil {
		return nil
	}
	r.basis, err = r.basisOf(ctx, r.rule)
	if err != nil {
		return err
	}
	if r.used && r.mode != eventsOnly {
		if err := r.readRow(ctx); err != nil {
			return err
		}
	}
	if r.guards.WithoutFeed() {
		r.unconfirmed = r.read
		r.read = nil
		if r.mode == auditing {
			return errNoFeed
		}
	}
	if r.mode == auditing {
		return r.readErr
	}
	return nil
}

func (l *ledger) newRevision(id rowID, mode settling) *revision {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &revision{ledger: l, id: id, mode: mode, began: time.Now()}
	r.used = mode >= draining || l.backlogLocked(id).notes > 0
	if rule := l.rules[id.scope]; rule != nil && l.audiences[rule.Entity].Key != nil {
		r.rule = rule
		r.isNeverReused = l.isNeverReusedLocked(rule)
		r.keeper = l.guards.opts.Keepers[rule.kind]
		r.audience = l.audiences[rule.Entity]
	}
	return r
}

// canOpenWithoutStore reports whether a user may have data in the database while the store is down.
// The database has each record that withholds such data, unless the deletion is still queued.
func (r *revision) canOpenWithoutStore() bool {
	return r.mode == opening && r.keeper.Database != nil && !slices.ContainsFunc(r.events, isDeletion)
}

func (l *ledger) isVerified(id rowID) bool {
	if l.guards.WithoutFeed() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isVerifiedLocked(id)
}

func (l *ledger) isVerifiedLocked(id rowID) bool { return time.Since(l.verified[id]) < renewAfter }

// readRow goes on without the row if it cannot be read, as when a column is not granted. The feed
// still shows its deletion.
func (r *revision) readRow(ctx context.Context) error {
	g := r.guards
	table, found, err := g.opts.Engine.ReadRow(ctx, r.rule.Entity, r.key())
	if err != nil || found == nil {
		r.readErr = err
		return ctx.Err()
	}
	read := eventOf(feed.Update, table, found)
	if r.basis.needsHistory() {
		if err := r.readSurroundings(ctx, &read); err != nil {
			return err
		}
	}
	r.read = &read
	return g.Wait(ctx, g.Ticket())
}

func insertsOrDeletes(e rowEvent) bool { return e.op != feed.Update }

func isDeletion(e rowEvent) bool { return e.op == feed.Delete }

// takeEvents reports false if a gap or the journal has to be replayed first.
func (r *revision) takeEvents() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rule != nil && (len(r.gaps[r.id.scope]) > 0 || r.isJournalUnreadLocked(r.rule)) {
		return false
	}
	b := r.backlogLocked(r.id)
	b.taken = len(b.events)
	r.events = slices.Concat(b.events, r.overflowedLocked(r.id, b.events))
	// A replay adds its events behind later ones from the feed.
	slices.SortStableFunc(r.events, func(x, y rowEvent) int { return cmp.Compare(x.position, y.position) })
	r.upTo = r.position
	r.gapEnd = r.lastGap
	r.notes = b.notes
	r.regrants = b.regrants
	r.outage = r.outageLocked()
	r.emptyAt = b.emptyAt
	r.used = r.used || b.notes > 0
	if slices.ContainsFunc(r.events, func(e rowEvent) bool { return insertsOrDeletes(e) && !r.precedesRead(e) }) {
		r.read = nil
	}
	return true
}

// finish removes the events that the record now reflects.
func (r *revision) finish(o owner) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.backlogs[r.id]
	b.events = b.events[b.taken:]
	r.queued -= b.taken
	if r.mode < draining {
		r.progressAt = time.Now()
	}
	b.taken = 0
	b.notes -= r.notes
	b.regrants -= r.regrants
	if r.needsMembers(o) {
		b.notes++
		r.signal()
	}
	if len(b.events) == 0 && b.notes == 0 && b.regrants == 0 {
		delete(r.backlogs, r.id)
	}
	isCurrent := r.read != nil && r.lastGap.Before(r.began) && !slices.ContainsFunc(b.events, insertsOrDeletes)
	if !isCurrent || o.isDeleted() || !o.ForeignUntil.IsZero() || !o.UnprovenAt.IsZero() {
		return
	}
	if len(r.verified) >= maxVerified {
		clear(r.verified)
	}
	r.verified[r.id] = r.began
}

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
	events := r.events
	if stored.Data != nil {
		if err := json.Unmarshal(stored.Data, &o); err != nil {
			return o, err
		}
	} else {
		events, err = r.eventsWithoutRecord(ctx)
		if err != nil || len(events) == 0 && !r.used {
			return o, err
		}
		o, _, err = r.loadGeneration(ctx)
		if err != nil {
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
	if err := r.judge(ctx, &o, before); err != nil {
		return o, err
	}
	r.isUnexplained = r.read != nil && len(events) == 0 && !before.isDeleted() && before.mayBeReplacedBy(*r.read, r.audience)
	o.Lifetime = max(o.Lifetime, r.rule.lifetime)
	if err := r.keeper.addStoreTimes(ctx, &o); err != nil {
		return o, err
	}
	if err := r.reviseLeftover(ctx, &o, before); err != nil {
		return o, err
	}
	r.isCleaned = before.Leftover && !o.Leftover && !o.ForeignUntil.IsZero()
	if !o.ForeignUntil.Equal(before.ForeignUntil) || r.used && !o.ForeignUntil.IsZero() {
		r.keepGeneration(ctx, o.ForeignUntil)
	}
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
	if r.read == nil && len(events) == 0 {
		o.SeenAt = seenAt
	}
	o.Position = []byte(max(applied, r.upTo))
	r.label(&o)
	return o, r.save(ctx, stored, o)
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
	apply := func(e rowEvent) {
		r.compareAcrossOutage(o, e)
		o.apply(e, r.audience, unwatched)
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
		r.compareAcrossOutage(o, *r.read)
	}
	for _, e := range events {
		apply(e)
	}
	if r.unconfirmed != nil && o.Columns == nil && o.FirstSeen == nil {
		o.FirstSeen = &sighting{r.unconfirmed.columns, r.unconfirmed.created}
		o.Members = r.unconfirmed.members
		o.Moment = r.unconfirmed.moment
	}
	if r.mode == adopting && !o.isDeleted() {
		o.release()
	}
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
	return err
}
