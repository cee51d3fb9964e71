package rowguard

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// outdatedMark says that data was written without a check of the recorded members. The clocks of
// nodes may differ, so it is ordered with deletions by the feed, and with reads by a
// [markSighting].
type outdatedMark struct {
	// First and Last are the period whose writes the latest marking covers, by the clock of its
	// node. Only the length of that period counts, and First tells one marking from another.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// After is a position of the feed that all unchecked writes have followed.
	After []byte `json:"after,omitempty"`
}

func (m outdatedMark) isSet() bool { return !m.First.IsZero() }

// mayPrecede takes the position of a transaction, or none if that is not known.
func (m outdatedMark) mayPrecede(p feed.Position) bool {
	return m.isSet() && (p == "" || feed.Position(m.After) < p)
}

// validMark makes a mark from before a restore of the database precede every transaction.
func (l *ledger) validMark(m outdatedMark) outdatedMark {
	if m.After != nil && l.validPosition(feed.Position(m.After), m.First) == "" {
		m.After = nil
	}
	return m
}

// trustedAt returns the members who may have all the data from before a transaction.
func (m members) trustedAt(p feed.Position) members {
	if m.Outdated.mayPrecede(p) {
		m.Hashes = nil
	}
	return m
}

// doubtedAt is [members.trustedAt] for a save or an outage, after which the row is nearly always
// the same. Most marks follow no removal, so a row that still has all its members keeps its data.
// If it has only some, those may be the removed ones.
func (m members) doubtedAt(p feed.Position) members {
	m.AreAllNeeded = m.AreAllNeeded || m.Outdated.mayPrecede(p)
	return m
}

// needMoreThan reports whether a row lacks a member whom it must have.
func (m members) needMoreThan(hashes []string) bool {
	return m.AreAllNeeded && !isSubset(m.Hashes, hashes)
}

// markSighting dates a mark by this node's clock.
type markSighting struct {
	first time.Time // of the mark
	// endsAt is behind the writes that the mark covers. Only a later read removes the mark.
	endsAt time.Time
}

// sightMarkLocked returns the end of a mark, which counts from when this node first sees it.
func (r *revision) sightMarkLocked(m outdatedMark) (endsAt time.Time) {
	if !m.isSet() {
		delete(r.sightedMarks, r.id)
		return time.Time{}
	}
	if seen := r.sightedMarks[r.id]; seen.first.Equal(m.First) {
		return seen.endsAt
	}
	if len(r.sightedMarks) >= maxVerified {
		clear(r.sightedMarks)
	}
	length := min(max(m.Last.Sub(m.First), 0), membersCheckInterval)
	endsAt = time.Now().Add(length)
	r.sightedMarks[r.id] = markSighting{m.First, endsAt}
	return endsAt
}

// followsMark reports whether the revision began after the writes that a mark covers.
func (r *revision) followsMark(m outdatedMark) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.began.After(r.sightMarkLocked(m))
}

// nextMark covers the writes of an earlier mark, and those until a time.
func (r *revision) nextMark(earlier outdatedMark, until time.Time) outdatedMark {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := outdatedMark{First: time.Now(), Last: until, After: []byte(r.position)}
	if earlier.isSet() {
		next.After = earlier.After
	}
	if end := r.sightMarkLocked(earlier); end.After(until) {
		next.Last = end
	}
	return next
}

func (r *revision) markMembers(ctx context.Context, stored storedRecord, o owner, until time.Time) error {
	for {
		err := r.tryMarkMembers(ctx, stored, o, until)
		if !errors.Is(err, stream.ErrMoved) {
			return err
		}
		stored, o, err = r.loadBesideData(ctx)
		if err != nil || !o.mayRelyOnMembers() {
			return err
		}
	}
}

func (r *revision) tryMarkMembers(ctx context.Context, stored storedRecord, o owner, until time.Time) error {
	o.Members.Outdated = r.nextMark(r.validMark(o.Members.Outdated), until)
	if err := r.save(ctx, stored, o); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sightMarkLocked(o.Members.Outdated)
	delete(r.verified, r.id)
	if len(r.backlogs) < maxBacklogs { // The next read removes the mark.
		r.noteRegrantLocked(r.id)
	}
	return nil
}

// markOfStore has a fixed time, so that a record which stays in the store is not read over and
// over.
var markOfStore = outdatedMark{First: time.Unix(0, 0).UTC()}

// markIfApartFromData marks the record of a SQLite document that waits in the store, because the
// database has not taken it. No edit checks its members until it has arrived there.
func (r *revision) markIfApartFromData(stored storedRecord, o *owner) {
	isInStore := stored.Data != nil && !stored.inDatabase
	if isInStore && r.keeper.Database != nil && r.onSQLite() && o.mayRelyOnMembers() {
		o.Members.Outdated = markOfStore
	}
}

// noteArrival lets [markOfStore] count from now, so that the next read removes it.
func (r *revision) noteArrival() {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.sightedMarks, r.id)
}
