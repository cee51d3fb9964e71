package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// A record lists a removed member until the background has read the row again, or for good if no
// member is left. An undo must not give that member what is written meanwhile. So the first write
// after a removal compares the members with the record, and marks the record if one is missing.

// membersCheckInterval spaces the checks of a row that are due to removals from unknown rows. Each
// such removal would otherwise cost a read for every row that is being written.
const membersCheckInterval = 10 * time.Second

// outdatedMark has the times of the first and the last write that found a recorded member missing.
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
	id := idOf(rule, audience, rule.KeyOf(name))
	for {
		check, isNew := l.joinCheck(id)
		if isNew {
			r := &revision{
				ledger: l, id: id, rule: rule, keeper: g.opts.Keepers[rule.kind], audience: audience,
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

// countAsCheckLocked spares the next write its own read, if that of a revision is as good. No
// change of the row's members may have arrived since the revision began.
func (r *revision) countAsCheckLocked(o owner) {
	read := cmp.Or(r.read, r.unconfirmed)
	if read != nil && read.members.Source != "" && o.Members.areAllIn(read.members) {
		check := r.addCheckLocked(r.id, r.began)
		close(check.done)
	}
}

func (m members) areAllIn(read members) bool {
	return !read.isCached && isSubset(m.Hashes, read.Hashes)
}

func (r *revision) checkMembers(ctx context.Context) error {
	for {
		if err := r.tryCheckMembers(ctx); !errors.Is(err, stream.ErrMoved) {
			return err
		}
	}
}

func (r *revision) tryCheckMembers(ctx context.Context) error {
	stored, o, err := r.loadBesideData(ctx)
	if err != nil || len(o.Members.Hashes) == 0 || o.isDeleted() || o.hasOwnTime() {
		return err
	}
	isRead := r.tryBriefly(ctx, r.rule, r.look)
	if isRead && (r.isRowMissing || o.Members.areAllIn(r.unconfirmed.members)) {
		return nil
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

// loadBesideData keeps the edits of documents from depending on the store.
func (r *revision) loadBesideData(ctx context.Context) (stored storedRecord, o owner, err error) {
	if r.keeper.Database == nil {
		return r.loadOwner(ctx)
	}
	entry, err := r.loadFromDatabase(ctx)
	if entry.Data != nil {
		err = json.Unmarshal(entry.Data, &o)
	}
	return storedRecord{Entry: entry, inDatabase: true}, o, err
}
