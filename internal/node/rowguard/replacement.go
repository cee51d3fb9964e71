package rowguard

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// A PostgreSQL transaction that deletes a row and inserts its key again may only be saving that
// row. So it yields an update, after which the row is compared with its record as after an outage.
// A save may add members or remove some, but a row that has exchanged them is presumed to be new.

// replacement is what such a transaction has done to the memberships of one row. It is immutable
// once its event is queued.
type replacement struct {
	txID uint64
	// members has the inserted ones as a record does.
	members hashList
	// granted and revoked have the inserted and the deleted ones by their [identifyingColumns],
	// since the feed seldom has more of a deleted row.
	granted, revoked hashList
	updatesMember    bool
	// isOtherRow means that a row has taken the key by an update: see [rekeying].
	isOtherRow bool
}

// hashList stops growing when it is longer than maxMembers, and then proves nothing.
type hashList []string

func (l *hashList) add(hash string) {
	if len(*l) <= maxMembers {
		*l = append(*l, hash)
	}
}

func (l hashList) isKnown() bool {
	return len(l) > 0 && len(l) <= maxMembers && !slices.Contains(l, "")
}

// nestsWith reports whether one of two lists has all members of the other.
func (l hashList) nestsWith(other hashList) bool {
	return l.isKnown() && other.isKnown() && (isSubset(l, other) || isSubset(other, l))
}

// describeReplacementsLocked completes the replacements of a transaction, which it takes by key.
func (l *ledger) describeReplacementsLocked(tx *feed.Tx, rule *Rule, replaced map[string]*replacement) {
	b := l.bases[rule.Entity]
	if len(replaced) == 0 || b == nil {
		return
	}
	for i, m := range b.Memberships {
		compared, identifying := memberColumns(m), identifyingColumns(m.Table)
		for _, change := range tx.Changes {
			if change.Table.Identity() != m.Table.Identity() || omitsRows(change) {
				continue
			}
			hash := func(columns []int) string {
				if text, isKnown := l.spellChanged(m.Table, columns, change); isKnown {
					return memberHash(i, text)
				}
				return ""
			}
			key, isKnown := l.spellChanged(m.Table, m.Key, change)
			switch r := replaced[key]; {
			case !isKnown || r == nil:
			case change.Op == feed.Insert:
				r.members.add(hash(compared))
				r.granted.add(hash(identifying))
			case change.Op == feed.Delete:
				r.revoked.add(hash(identifying))
			case len(r.granted) == 0: // Otherwise the member may be a new one.
				r.updatesMember = true
			}
		}
	}
}

func (r *replacement) keepsMembers(recorded members) bool {
	hasRecorded := r.members.nestsWith(recorded.Hashes) && !recorded.needMoreThan(r.members)
	return r.updatesMember || r.granted.nestsWith(r.revoked) || hasRecorded
}

// findSurvivors sets [revision.survived].
func (r *revision) findSurvivors(ctx context.Context, o owner, events []rowEvent) error {
	r.survived = nil
	if r.basis == nil || len(r.basis.Memberships) == 0 {
		return nil
	}
	for _, e := range events {
		if e.replaced == nil || e.replaced.keepsMembers(o.Members.doubtedAt(e.position)) || r.basis.compare(&o, e) == sameRow {
			continue
		}
		key, err := r.guards.opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
		if err != nil {
			return err
		}
		found, err := r.hasMemberBefore(ctx, key, e.replaced.txID)
		if errors.Is(err, errUnjudged) && r.mayBeLost(e) {
			continue // Without a surviving member, the row is compared with its record.
		}
		if err != nil {
			return err
		}
		if found {
			r.survived = append(r.survived, e.replaced)
		}
	}
	return nil
}

// findSave sets [revision.isSaved].
func (r *revision) findSave(ctx context.Context, o owner, events []rowEvent) error {
	r.isSaved = false
	for _, e := range slices.Backward(events) {
		if e.replaced == nil || r.basis == nil || !o.Twins.areListed() || r.basis.compare(&o, e) < sameIfMembersAre {
			continue
		}
		var isVisible bool
		err := r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) (err error) {
			isVisible, err = rowscan.Sees(ctx, s, e.replaced.txID)
			return err
		})
		switch {
		case isVisible:
			r.isSaved, err = r.isToldFromTwins(ctx, o)
		case err == nil && !r.mayBeLost(e):
			return errUnjudged
		}
		return err
	}
	return nil
}

// maxInvisible bounds the wait for snapshots to see a delivered transaction. It is long, because a
// commit stays invisible while it waits for a synchronous standby.
const maxInvisible = 10 * time.Minute

// mayBeLost reports whether snapshots may never see the transaction of an event. A restore or a
// failover can lose one, and both reset the feed.
func (l *ledger) mayBeLost(e rowEvent) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	precedesReset := !e.receivedAt.After(l.lastReset) && time.Since(l.lastReset) > ledgerRetry
	return precedesReset || time.Since(e.receivedAt) > maxInvisible
}

func (r *revision) hasMemberBefore(ctx context.Context, key []row.Value, txID uint64) (found bool, _ error) {
	err := r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) (err error) {
		for _, m := range r.basis.Memberships {
			found, err = rowscan.Outlasts(ctx, s, rowscan.Keyed{Table: m.Table, Key: m.Key}, key, txID)
			if found || err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, rowscan.ErrUnknown) {
		return false, errUnjudged
	}
	return found, err
}

// judgeReplacement is called before a record takes an event.
func (r *revision) judgeReplacement(o *owner, e rowEvent) {
	seen := o.lastSighting()
	if e.replaced == nil || isDeletion(e) || r.basis == nil || seen.Columns == nil || o.isDeleted() {
		return
	}
	hasSameColumns := !r.basis.IsIncomplete && seen.Columns.agreeOn(r.basis.Columns, e.columns)
	if e.replaced.isOtherRow && (!hasSameColumns || len(r.basis.Memberships) > 0) {
		o.presumeReplaced(e.receivedAt)
		return
	}
	hasOnlyOwner := len(r.audience.Columns) > 0 && len(e.replaced.granted)+len(e.replaced.revoked)+len(o.Members.Hashes) == 0
	keepsMembers := hasOnlyOwner || e.replaced.keepsMembers(o.Members.doubtedAt(e.position)) || slices.Contains(r.survived, e.replaced)
	if keepsMembers && hasSameColumns || r.isSaved {
		return
	}
	switch r.basis.compare(o, e) {
	case otherAudience:
		o.presumeReplaced(e.receivedAt)
	case sameIfMembersAre:
		o.awaitMembers(e.receivedAt, r.audience)
		o.Members = o.Members.doubtedAt(e.position)
	}
}
