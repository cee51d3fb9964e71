package keyreuse

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/wire"
)

// settling says what [Ledger.settle] does beside applying the backlog.
type settling uint8

const (
	eventsOnly  settling = iota
	readIfUsed           // read the row if a backend has written its data
	draining             // read the row, because a search has found its data
	backfilling          // read the row, because its data is older than its row guard
	opening              // read the row, because a user opens its data
	adopting             // read the row, and withhold nothing from it any more
)

// columnKey implements [rowcheck.Key].
type columnKey map[string]string

func (k columnKey) Column(name string) (string, bool) {
	text, known := k[name]
	return text, known
}

// nameOf returns the name for a key. It is empty unless the pattern has exactly one.
func (r *followedRule) nameOf(key columnKey) string {
	name := r.Pattern
	for column, text := range key {
		name = strings.ReplaceAll(name, "{"+cmp.Or(r.Key[column], column)+"}", text)
	}
	if !wire.ValidChannel(name) {
		return ""
	}
	return name
}

// revision is one update of the record of a row.
type revision struct {
	*Ledger
	id       rowID
	rule     *followedRule // nil if a reload has removed it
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
	// isCleaned means that the leftover data of a reused key is gone, or that a presumed reuse has
	// left none. The new row must write none until that is saved, or it would count as left over.
	isCleaned bool

	basis         *basis // nil if the rule's keys are never reused
	isNeverReused bool
	regrants      int // of the backlog
	readErr       error
	prefetched    prefetched
	// ruleColumns are read by the rules of all entities of the table, which may share a record.
	ruleColumns []string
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
	return Place{Pattern: r.rule.Pattern, Name: r.rule.nameOf(key), Key: key}
}

// settle brings the record of a row up to date, and returns it.
func (l *Ledger) settle(ctx context.Context, id rowID, mode settling) (owner, error) {
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	for {
		o, err := l.trySettle(ctx, id, mode)
		if !errors.Is(err, errUnjudged) || !backoff.Sleep(ctx, ledgerPause) {
			return o, err
		}
	}
}

// trySettle makes one revision.
//
// A read may be ahead of the feed, and show a new row before the deletion of the old one has
// arrived. So it counts only after a barrier, and only if no insert or deletion waits then.
func (l *Ledger) trySettle(ctx context.Context, id rowID, mode settling) (owner, error) {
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
		o = owner{}
		r.repeatInBackground()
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
		if r.mode == backfilling {
			return errNoFeed
		}
	}
	return nil
}

func (l *Ledger) newRevision(id rowID, mode settling) *revision {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &revision{Ledger: l, id: id, mode: mode, began: time.Now()}
	r.used = mode >= draining || l.backlogLocked(id).notes > 0
	r.takePrefetchedLocked()
	if rule := l.rules[id.scope]; rule != nil && l.audiences[rule.Entity].Key != nil {
		r.rule = rule
		r.isNeverReused = l.isNeverReusedLocked(rule)
		r.keeper = l.opts.Keepers[rule.Kind]
		r.audience = l.audiences[rule.Entity]
		r.ruleColumns = l.ruleColumnsLocked(r.audience.Table)
	}
	return r
}

// canOpenWithoutStore reports whether a user may have data in the database while the store is down.
// The database has each record that withholds such data, unless the deletion is still queued.
func (r *revision) canOpenWithoutStore() bool {
	return r.mode == opening && r.keeper.Database != nil && !slices.ContainsFunc(r.events, isDeletion)
}

func (l *Ledger) isVerified(id rowID) bool {
	if l.guards.WithoutFeed() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isVerifiedLocked(id)
}

func (l *Ledger) isVerifiedLocked(id rowID) bool { return time.Since(l.verified[id]) < renewAfter }

// readRow goes on without the row if it cannot be read, as when a column is not granted. The feed
// still shows its deletion.
func (r *revision) readRow(ctx context.Context) error {
	table, found, err := r.opts.Engine.ReadRow(ctx, r.rule.Entity, r.key())
	if err != nil || found == nil {
		r.readErr = err
		return ctx.Err()
	}
	read := r.comparable(eventOf(feed.Update, table, found))
	if read.members, err = r.readMembers(ctx); err != nil {
		return err
	}
	r.read = &read
	return r.guards.Wait(ctx, r.guards.Ticket())
}

// comparable returns an event with only the evidence that counts for the revision's rule.
func (r *revision) comparable(e rowEvent) rowEvent {
	if r.basis == nil {
		return e
	}
	e.hasSharedTime = e.hasSharedTime || r.basis.hasSharedTime
	e.receivedAt = cmp.Or(e.receivedAt, r.began)
	if r.keeper.Database != nil && !r.onSQLite() {
		e.columns = r.worthAWrite(e.columns)
	}
	return e
}

func insertsOrDeletes(e rowEvent) bool { return e.op != feed.Update || e.isSave }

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
	for i, e := range r.events {
		r.events[i] = r.comparable(e)
	}
	// A replay adds its events behind later ones from the feed.
	slices.SortStableFunc(r.events, func(x, y rowEvent) int { return cmp.Compare(x.position, y.position) })
	r.upTo = r.position
	r.gapEnd = r.lastGap
	r.notes = b.notes
	r.regrants = b.regrants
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
	// The read may have found a member who has been removed since. The record must not keep that
	// member for data that is written after the removal.
	isReadStale := !r.unverifiedAt.Before(r.began) || !b.regrantedAt.Before(r.began)
	missesWrite := isReadStale && b.notedAt.After(r.began)
	if missesWrite || r.needsMembers(o) {
		b.notes++
		r.signal()
	}
	if len(b.events) == 0 && b.notes == 0 && b.regrants == 0 {
		delete(r.backlogs, r.id)
	}
	isCurrent := r.read != nil && r.lastGap.Before(r.began) && !slices.ContainsFunc(b.events, insertsOrDeletes)
	if isCurrent && o.UnprovenAt.IsZero() {
		r.restLocked(r.id, r.read.members)
	}
	if !isCurrent || isReadStale || o.isDeleted() || !o.ForeignUntil.IsZero() || !o.UnprovenAt.IsZero() {
		return
	}
	if len(r.verified) >= maxVerified {
		clear(r.verified)
	}
	r.verified[r.id] = r.began
}
