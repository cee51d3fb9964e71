package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// A record lists a removed member until the background has read the row again, or for good if no
// member is left. An undo must not give that member what is written meanwhile. So the first write
// after a removal compares the members with the record, and has a missing one taken out. If the
// members cannot be read in time, it marks the record instead.

// BeforeAppend is [Guards.BeforeWrite] for a name whose row has its record already.
func (g *Guards) BeforeAppend(ctx context.Context, rule *Rule, name string) error {
	if r := g.dueCheck(rule, name); r != nil {
		return r.awaitCheck(ctx)
	}
	return nil
}

// TryAppend is [Guards.BeforeAppend] without waiting. It reports false if that has to be called.
func (g *Guards) TryAppend(rule *Rule, name string) bool { return g.dueCheck(rule, name) == nil }

// dueCheck returns nil if a write may go ahead.
func (g *Guards) dueCheck(rule *Rule, name string) *revision {
	if !g.recordsWritesOf(rule) {
		return nil
	}
	l := g.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	audience, isFollowed := l.audiences[rule.Entity]
	if b := l.bases[rule.Entity]; !isFollowed || b != nil && len(b.Memberships) == 0 {
		return nil
	}
	id := idOf(rule, audience, rule.KeyOf(name))
	if l.checks.admitWrite(id) {
		return nil
	}
	return &revision{
		ledger: l, id: id, rule: rule, keeper: g.opts.Keepers[rule.kind], audience: audience,
		mode: firstWriting, used: true, began: time.Now(),
	}
}

// awaitCheck makes a check, unless that of another write covers this one.
func (r *revision) awaitCheck(ctx context.Context) error {
	for {
		r.mu.Lock()
		last := r.checks.byRow[r.id]
		switch {
		case last != nil && last.state == checkRunning:
			r.mu.Unlock()
			if !received(ctx, last.done) {
				return ctx.Err()
			}
		case r.checks.admitWrite(r.id), last != nil && last.beganAt.After(r.began):
			r.mu.Unlock()
			return nil
		default:
			plan := checkPlan{mustRest: last.mustRest()}
			isRepetition := last != nil && r.checks.validate(last)
			r.began = time.Now()
			check := r.checks.begin(r.id, r.began)
			if isRepetition {
				check.isFinal = true
				plan.repeats = last.checkResult
			}
			r.mu.Unlock()
			return r.runCheck(ctx, check, plan)
		}
	}
}

// checkPlan is what a check takes over from the last one of its row.
type checkPlan struct {
	mustRest bool
	repeats  checkResult // zero unless that check is still valid
}

func (r *revision) runCheck(ctx context.Context, check *membersCheck, plan checkPlan) error {
	result, err := r.checkMembers(ctx, plan)
	if err != nil {
		result = checkResult{state: checkWithoutIDs}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.checks.forget(r.id)
	}
	r.checks.end(r.id, check, result)
	r.checks.noteWrite(r.id, check)
	return err
}

// finishCheckLocked lets the read of a revision count as a check, or makes one due.
func (r *revision) finishCheckLocked(o owner, b *backlog) {
	markEnd := r.sightMarkLocked(o.Members.Outdated)
	switch read := cmp.Or(r.read, r.unconfirmed); {
	case o.reliesOnMembers() && !r.began.After(markEnd):
		r.readAgainLocked(markEnd)
	case read == nil || read.members.Source == "" || read.members.isCached:
	case !isSubset(o.Members.Hashes, read.members.Hashes), !b.regrantedAt.Before(r.began):
		r.checks.forget(r.id)
	default:
		check := r.checks.begin(r.id, r.began)
		r.checks.end(r.id, check, read.members.asCheck())
	}
}

// runWriteReviews has the rows read whose writes were ahead of a removal. It returns when ctx ends.
func (l *ledger) runWriteReviews(ctx context.Context) {
	var written map[rowID]bool
	for backoff.Sleep(ctx, ledgerRetry) {
		if len(written) == 0 {
			written = l.takeWritten()
		}
		if len(written) == 0 || l.guards.Wait(ctx, l.guards.Ticket()) != nil || l.guards.WithoutFeed() {
			continue
		}
		for id := range written {
			l.reviewWrite(id)
		}
		written = nil
	}
}

func (l *ledger) takeWritten() map[rowID]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	written := l.checks.written
	l.checks.written = map[rowID]bool{}
	return written
}

func (l *ledger) reviewWrite(id rowID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	needsRead := l.checks.reviewWrite(id)
	if needsRead && len(l.backlogs) < maxBacklogs {
		l.noteRegrantLocked(id)
	}
}

// reliesOnMembers reports whether the recorded members would decide about the row's next undo.
func (o *owner) reliesOnMembers() bool { return o.mayRelyOnMembers() && !o.isDeleted() }

// mayRelyOnMembers includes a deleted row, because its undo may still be queued.
func (o *owner) mayRelyOnMembers() bool { return len(o.Members.Hashes) > 0 && !o.hasOwnTime() }

var errUnchecked = errors.New("the members of the row could not be checked")

func (r *revision) checkMembers(ctx context.Context, plan checkPlan) (checkResult, error) {
	stored, o, err := r.loadBesideData(ctx)
	if err != nil || !o.mayRelyOnMembers() {
		return checkResult{state: checkNotNeeded}, err
	}
	if plan.repeats.found == o.Members.sum() {
		return plan.repeats, nil
	}
	if plan.mustRest && o.reliesOnMembers() {
		return checkResult{state: checkNotNeeded}, r.markMembers(ctx, stored, o, r.began.Add(membersCheckInterval))
	}
	isPruned := r.checkBriefly(ctx, func(ctx context.Context) error { return r.pruneMembers(ctx, o.Members) })
	switch {
	case !isPruned:
		return checkResult{state: checkWithoutIDs}, r.markMembers(ctx, stored, o, time.Now())
	case r.isRowMissing:
		return checkResult{state: checkNotNeeded}, nil
	}
	return r.unconfirmed.members.asCheck(), nil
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
	for range 2 { // The first revision drops its read if an insert or a deletion was queued.
		o, err := r.settle(ctx, r.id, pruning)
		if err != nil || !slices.ContainsFunc(o.Members.Hashes, isRemoved) {
			return err
		}
	}
	return errUnchecked
}

// confirmNewMembers reads the members again if another node has written the record since the
// revision began. That node may have taken out one whom the first read had still found.
func (r *revision) confirmNewMembers(ctx context.Context, o *owner, before owner, applied feed.Position) error {
	if r.read == nil || applied <= r.beganBehind || !o.mayRelyOnMembers() || isSubset(o.Members.Hashes, before.Members.Hashes) {
		return nil
	}
	key, err := r.guards.opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return err
	}
	var present members
	err = r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) (err error) {
		present, err = r.readMembers(ctx, s, key)
		return err
	})
	if err != nil {
		return err
	}
	o.Members.Hashes = slices.DeleteFunc(slices.Clone(o.Members.Hashes), func(hash string) bool {
		return !slices.Contains(present.Hashes, hash) && !slices.Contains(before.Members.Hashes, hash)
	})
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
		entry, err = r.keeper.Database.LoadAsWriter(ctx, r.place())
	}
	if err == nil && entry.Data != nil {
		err = json.Unmarshal(entry.Data, &o)
	}
	return storedRecord{Entry: entry, inDatabase: true}, o, err
}
