package rowguard

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
)

// This file decides whether a row is still the one of its record after an [outage] or an apparent
// undo. A row that lets in nobody new keeps its data. So does one that is provably the same. Any
// other is presumed to be a new row, because a reuse leaves the database exactly as a move does.

// errUnjudged means that a revision has to be repeated shortly.
var errUnjudged = errors.New("it is not known yet whether the row was moved or replaced")

// likeness is the result of comparing a row with its record.
type likeness uint8

const (
	sameRow likeness = iota
	sameAudience
	sameIfMembersAre
	otherAudience
)

// lastSighting returns the row as its record has it. It has no columns if it was never seen.
func (o *owner) lastSighting() sighting {
	if o.Columns == nil && o.FirstSeen != nil {
		return *o.FirstSeen
	}
	return sighting{o.Columns, o.Created}
}

// identifies reports whether two times of creation are equal, and more than a date.
func (c creation) identifies(other creation) bool {
	isDate := strings.HasSuffix(strings.ToLower(c.Column), " date")
	return c.Column != "" && other.Column != "" && !isDate && !other.isShared && c.Millis == other.Millis
}

func (b *basis) compare(o *owner, e rowEvent) likeness {
	if o.isIdentifiedBy(e) {
		return sameRow
	}
	seen := o.lastSighting()
	hasMembers := o.Members.Source == b.membersSource
	lacksMembers := len(b.Memberships) > 0 && !hasMembers
	lacksColumn := slices.ContainsFunc(b.Columns, func(name string) bool { return seen.Columns[name] == "" })
	needsContent := b.IsIncomplete || lacksColumn || lacksMembers
	lacksContent := slices.ContainsFunc(b.content, func(name string) bool { return seen.Columns[name] == "" })
	switch {
	case seen.Created.differsFrom(e.created) && (lacksMembers || needsContent && lacksContent):
		return otherAudience
	case seen.Columns.differIn(b.Columns, e.columns), needsContent && seen.Columns.differIn(b.content, e.columns):
		return otherAudience
	case hasMembers:
		return sameIfMembersAre
	}
	return sameAudience
}

// compareAcrossOutage is called before a record takes an event or a read.
func (r *revision) compareAcrossOutage(o *owner, e rowEvent) {
	gap, isRead := r.outage, e.position == ""
	if gap == nil || e.columns == nil || !o.ComparedAt.Before(gap.endedAt) {
		return
	}
	// The journal lacks what came before a replacement, which may include another outage.
	followsGap := e.replayed || e.isRecovered && e.op == feed.Update
	if !isRead && !followsGap && e.position <= gap.from {
		return
	}
	// The undo test decides about an insert.
	if o.lastSighting().Columns != nil && !o.isDeleted() && e.op != feed.Insert {
		found := r.basis.compare(o, e)
		r.likeness = max(r.likeness, found)
		if found == sameRow && r.keeper.Database != nil {
			return // The next comparison is as cheap, and this one is not worth a write to the database.
		}
	}
	if isRead || e.position > gap.to {
		o.ComparedAt = gap.endedAt
	}
}

// judge finishes a revised record. before is the record as it was loaded.
func (r *revision) judge(ctx context.Context, o *owner, before owner) error {
	if r.basis == nil || r.mode == adopting && !o.isDeleted() {
		o.UnprovenAt = time.Time{}
		r.likeness = sameRow
	}
	if r.isNeverReused && o.Presumed == allArePresumed {
		o.release()
	}
	if r.isOrphaned(o) {
		o.presumeReplaced(r.followedSince(r.rule))
	}
	if err := r.judgeOutage(ctx, o, before); err != nil {
		return err
	}
	if r.read != nil && !o.isDeleted() {
		r.judgeMembers(o)
	}
	if o.isLastPresumed() && !o.ForeignUntil.Equal(before.ForeignUntil) {
		o.Leftover = o.Leftover || before.Leftover
	}
	return nil
}

func (r *revision) judgeOutage(ctx context.Context, o *owner, before owner) error {
	if r.isMissingSinceOutage(o) {
		o.noteDeletion(rowEvent{deletedBy: r.outage.endedAt, withRelated: len(r.audience.Related) > 0})
	}
	// A time of creation may have shown the reuse already, and dated it better.
	if r.likeness < sameIfMembersAre || o.ForeignUntil.After(before.ForeignUntil) {
		return nil
	}
	recorded := o.Members.doubtedAt(r.outage.lastMissed)
	if r.likeness == sameIfMembersAre && r.read != nil && recorded.explain(r.read.members) {
		return nil
	}
	r.mu.Lock()
	isScanned, since := r.outage.state != outageUnscanned, r.outage.since
	isSuspect := r.outageLocked() != nil
	r.mu.Unlock()
	if !isSuspect {
		return nil
	}
	if isSame, err := r.isProvablySame(ctx, before.Moment, since); isSame || err != nil {
		return err
	}
	if isSame, err := r.isToldFromTwins(ctx, before); isSame || err != nil {
		return err
	}
	if isCovered, err := r.isCoveredByPeer(ctx); isCovered || err != nil {
		return err
	}
	r.mu.Lock()
	isRipe := r.outage.isRipeLocked(r.id)
	r.mu.Unlock()
	switch {
	case !isScanned || !isRipe:
		return errUnjudged
	case r.likeness == otherAudience:
		o.presumeReplaced(r.outage.endedAt)
	default:
		o.UnprovenAt = r.outage.endedAt
		o.Members = recorded
	}
	return nil
}

// isMissingSinceOutage reports whether an audit has found a row gone that no event has deleted.
func (r *revision) isMissingSinceOutage(o *owner) bool {
	isUncompared := r.outage != nil && o.ComparedAt.Before(r.outage.endedAt)
	return r.mode == auditing && isUncompared && r.read == nil && len(r.events) == 0 && o.lastSighting().Columns != nil && !o.isDeleted()
}

// explain reports whether a read has found only recorded members. If it has found none, those of a
// new row may be yet to come.
func (m members) explain(read members) bool {
	if len(read.Hashes) == 0 {
		return m.AreGone
	}
	return isSubset(read.Hashes, m.Hashes) && !m.needMoreThan(read.Hashes)
}

// judgeMembers settles [owner.UnprovenAt] by a read, and records the members that it has found.
func (r *revision) judgeMembers(o *owner) {
	read := r.read.members
	switch {
	case o.UnprovenAt.IsZero(), read.Source != o.Members.Source, o.Members.explain(read):
	case len(read.Hashes) > 0:
		o.presumeReplaced(o.UnprovenAt)
	case r.mode != opening: // Whoever opens a row without members has access by its columns.
		return
	}
	o.UnprovenAt = time.Time{}
	o.Members = r.membersAfter(o.Members, read)
	if r.began.After(o.YoungUntil) {
		o.YoungUntil = time.Time{}
	}
	o.noteTwins(*r.read)
}

// membersAfter returns what a record keeps after a read.
func (r *revision) membersAfter(recorded, read members) members {
	if read.isCached && read.Source == recorded.Source { // Another node may have read them since.
		return recorded
	}
	if read.isCached || !r.followsMark(recorded.Outdated) { // The read may precede the removal.
		read.Outdated = recorded.Outdated
	}
	if r.mode == pruning || recorded.Outdated.isSet() { // The last members are not kept either.
		recorded = members{}
	}
	return recorded.followedBy(read)
}

// isProvablySame asks the database whether the row has lasted since a moment at which its record
// was right.
func (r *revision) isProvablySame(ctx context.Context, moments ...rowscan.Moment) (isSame bool, _ error) {
	opts := r.guards.opts
	key, err := opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return false, err
	}
	err = opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) error {
		for _, moment := range moments {
			history, err := rowscan.Since(ctx, s, r.basis.Table, moment)
			if err == nil {
				isSame, err = history.RulesOutUnseenDeletion(ctx, key)
			}
			if isSame || err != nil && !errors.Is(err, rowscan.ErrUnknown) {
				return err
			}
		}
		return nil
	})
	return isSame, err
}

// outageLocked returns the outage in which the row may have been replaced, or nil.
func (r *revision) outageLocked() *outage {
	if r.basis == nil {
		return nil
	}
	last := r.auditLocked(r.id.scope).outage
	if !last.suspectsLocked(r.id) {
		return nil
	}
	return last
}

// isUnjudged reports whether a record still waits for a read of its row.
func (r *revision) isUnjudged(o owner) bool {
	if r.read != nil || r.unconfirmed != nil || o.isDeleted() {
		return false
	}
	isUncompared := r.outage != nil && o.Columns != nil && o.ComparedAt.Before(r.outage.endedAt)
	return !o.UnprovenAt.IsZero() || isUncompared && r.readErr != nil
}

// compareUnconfirmed judges a read without a feed, and stores nothing.
func (r *revision) compareUnconfirmed(ctx context.Context, o owner) error {
	if r.basis == nil || o.lastSighting().Columns == nil {
		return nil
	}
	if r.unconfirmed.members.isCached { // The feed was lost during the revision.
		return errUnconfirmedRow
	}
	found := r.basis.compare(&o, *r.unconfirmed)
	if !o.UnreadAt.IsZero() {
		found = otherAudience
	}
	hasKnownMembers := found == sameIfMembersAre && isSubset(r.unconfirmed.members.Hashes, o.Members.Hashes)
	isDoubtful := o.Members.doubtedAt("").needMoreThan(r.unconfirmed.members.Hashes)
	if found < sameIfMembersAre || hasKnownMembers && !isDoubtful {
		return nil
	}
	if !o.UnprovenAt.IsZero() {
		return errUnconfirmedRow
	}
	last, _ := r.loadCheckpoint(ctx, r.rule) // Without it, there is only less proof.
	if isSame, err := r.isProvablySame(ctx, o.Moment, last.Moment); isSame || err != nil {
		return err
	}
	if isSame, err := r.isToldFromTwins(ctx, o); isSame || err != nil {
		return err
	}
	return errUnconfirmedRow
}
