package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/stream"
)

// A record lists a removed member until the background has read the row again, or for good if no
// member is left. An undo must not give that member what is written meanwhile. So the first write
// after a removal compares the members with the record, and has a missing one taken out. If the
// members cannot be read in time, it marks the record instead.

// membersCheckInterval spaces the checks of a row that are due to removals from unknown rows. Each
// such removal would otherwise cost a read for every row that is being written.
const membersCheckInterval = 10 * time.Second

// outdatedMark has the times of the first and the last write that could not check the members.
type outdatedMark struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
}

func (m outdatedMark) precedes(t time.Time) bool { return !m.First.IsZero() && m.First.Before(t) }

// membersCheck is shared by the writes of one row.
type membersCheck struct {
	began time.Time
	done  chan struct{} // closed when err is set
	err   error
}

// BeforeAppend is [Guards.BeforeWrite] for a name whose row has its record already.
func (g *Guards) BeforeAppend(ctx context.Context, rule *Rule, name string) error {
	if !g.recordsWritesOf(rule) {
		return nil
	}
	l := g.ledger
	l.mu.Lock()
	audience, isFollowed := l.audiences[rule.Entity]
	b := l.bases[rule.Entity]
	l.mu.Unlock()
	if !isFollowed || b != nil && len(b.Memberships) == 0 {
		return nil
	}
	err := l.awaitCheck(ctx, rule, audience, idOf(rule, audience, rule.KeyOf(name)))
	if g.opts.Keepers[rule.kind].Database != nil { // As in [revision.recordDocument]. The next edit tries again.
		return ctx.Err()
	}
	return err
}

func (l *ledger) awaitCheck(ctx context.Context, rule *Rule, audience rowcheck.Audience, id rowID) error {
	for {
		check, isNew := l.joinCheck(id)
		if isNew {
			r := &revision{
				ledger: l, id: id, rule: rule, keeper: l.guards.opts.Keepers[rule.kind], audience: audience,
				mode: firstWriting, used: true, began: check.began,
			}
			l.endCheck(id, check, r.checkMembers(ctx))
			return check.err
		}
		if !received(ctx, check.done) {
			return ctx.Err()
		}
		if check.err == nil {
			return nil
		}
	}
}

// joinCheck returns the check that counts for a write. The caller has to end a new one.
func (l *ledger) joinCheck(id rowID) (check *membersCheck, isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	check = l.membersChecks[id]
	if check != nil && (check.began.After(l.anyRemovalAt) || time.Since(check.began) < membersCheckInterval) {
		return check, false
	}
	return l.addCheckLocked(id, time.Now()), true
}

func (l *ledger) addCheckLocked(id rowID, began time.Time) *membersCheck {
	if len(l.membersChecks) >= maxVerified {
		clear(l.membersChecks)
	}
	l.membersChecks[id] = &membersCheck{began: began, done: make(chan struct{})}
	return l.membersChecks[id]
}

func (l *ledger) endCheck(id rowID, check *membersCheck, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		delete(l.membersChecks, id)
	}
	check.err = err
	close(check.done)
}

// finishCheckLocked lets the read of a revision count as a check, or makes one due.
func (r *revision) finishCheckLocked(o owner, isReadStale bool) {
	switch read := cmp.Or(r.read, r.unconfirmed); {
	case read == nil || read.members.Source == "" || read.members.isCached:
	case !isSubset(o.Members.Hashes, read.members.Hashes):
		delete(r.membersChecks, r.id)
	case !isReadStale:
		check := r.addCheckLocked(r.id, r.began)
		close(check.done)
	}
}

// reliesOnMembers reports whether the recorded members would decide about the row's next undo.
func (o *owner) reliesOnMembers() bool {
	return len(o.Members.Hashes) > 0 && !o.isDeleted() && o.UnprovenAt.IsZero() && !o.hasOwnTime()
}

var errUnchecked = errors.New("the members of the row could not be checked")

func (r *revision) checkMembers(ctx context.Context) error {
	_, o, err := r.loadBesideData(ctx)
	if err != nil || !o.reliesOnMembers() {
		return err
	}
	isPruned := r.checkBriefly(ctx, func(ctx context.Context) error { return r.pruneMembers(ctx, o.Members) })
	if isPruned {
		return nil
	}
	for {
		if err := r.markMembers(ctx); !errors.Is(err, stream.ErrMoved) {
			return err
		}
	}
}

// checkBriefly has its own pause, so that a slow check does not keep first writes from their reads.
func (r *revision) checkBriefly(ctx context.Context, work func(context.Context) error) bool {
	return r.tryBriefly(ctx, "members of "+r.rule.Entity, work)
}

// pruneMembers waits for the feed only if a recorded member is missing.
func (r *revision) pruneMembers(ctx context.Context, recorded members) error {
	if err := r.look(ctx); err != nil || r.isRowMissing {
		return err
	}
	read := r.unconfirmed.members
	if read.isCached {
		return errUnchecked
	}
	isRemoved := func(hash string) bool {
		return slices.Contains(recorded.Hashes, hash) && !slices.Contains(read.Hashes, hash)
	}
	if !slices.ContainsFunc(recorded.Hashes, isRemoved) {
		return nil
	}
	o, err := r.settle(ctx, r.id, pruning)
	if err == nil && slices.ContainsFunc(o.Members.Hashes, isRemoved) {
		return errUnchecked
	}
	return err
}

func (r *revision) markMembers(ctx context.Context) error {
	stored, o, err := r.loadBesideData(ctx)
	if err != nil || !o.reliesOnMembers() {
		return err
	}
	o.Members.Outdated = outdatedMark{First: cmp.Or(o.Members.Outdated.First, r.began), Last: time.Now()}
	if err := r.save(ctx, stored, o); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.verified, r.id)
	if len(r.backlogs) < maxBacklogs { // The next read removes the mark.
		r.noteRegrantLocked(r.id)
	}
	return nil
}

// loadBesideData keeps the edits of documents from depending on the store, or on slow reads.
func (r *revision) loadBesideData(ctx context.Context) (stored storedRecord, o owner, err error) {
	if r.keeper.Database == nil {
		return r.loadOwner(ctx)
	}
	var entry stream.Entry
	isLoaded := r.checkBriefly(ctx, func(ctx context.Context) (err error) {
		entry, err = r.loadFromDatabase(ctx)
		return err
	})
	if !isLoaded {
		return stored, o, errUnchecked
	}
	if entry.Data != nil {
		err = json.Unmarshal(entry.Data, &o)
	}
	return storedRecord{Entry: entry, inDatabase: true}, o, err
}
