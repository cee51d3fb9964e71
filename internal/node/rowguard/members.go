package rowguard

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// maxMembers bounds the memberships of one table that a record lists. With more, one hash stands
// for them all, so that any change counts as a new member.
const maxMembers = 256

// members stands for the rows of other tables that give access to a row.
type members struct {
	// Source is [basis.membersSource]. Only hashes from one source can be compared.
	Source string   `json:"source"`
	Hashes []string `json:"hashes,omitempty"`
	// AreGone means that the row has none at present. The last ones are kept, because applications
	// delete them just before the row.
	AreGone bool `json:"areGone,omitempty"`
	// Outdated is set if data was written after one of them may have been removed.
	Outdated outdatedMark `json:"outdated,omitzero"`
	// AreAllNeeded is set by [members.doubtedAt], and lasts until the next read.
	AreAllNeeded bool `json:"areAllNeeded,omitempty"`

	// sumTime is how long a read has taken for the tables with more than maxMembers.
	sumTime time.Duration
	// isCached means that they are from an earlier read of a [crowd].
	isCached bool
	// ids are those that a read has found in tables with [hasOwnIDs]. It has left some out if
	// lacksIDs is set.
	ids      []membershipID
	lacksIDs bool
}

func (m members) asCheck() checkResult {
	if m.lacksIDs {
		return checkResult{state: checkWithoutIDs, found: m.sum()}
	}
	return checkResult{state: checkWithIDs, ids: m.ids, found: m.sum()}
}

func (m members) sum() string { return digest([]byte(strings.Join(m.Hashes, " "))) }

// hasOwnIDs reports whether the feed may leave out the row from which a membership is removed.
func hasOwnIDs(m rowcheck.Membership) bool {
	isOutsideKey := func(column int) bool { return !slices.Contains(m.Table.Key, column) }
	return m.Table.Engine != row.SQLite && slices.ContainsFunc(m.Key, isOutsideKey)
}

// idColumns returns none if the ids are not needed, or cannot be read.
func idColumns(m rowcheck.Membership) []int {
	isUnreadable := func(column int) bool { return m.Table.Columns[column].Unreadable }
	if !hasOwnIDs(m) || slices.ContainsFunc(m.Table.Key, isUnreadable) {
		return nil
	}
	return m.Table.Key
}

func idOfMembership(m rowcheck.Membership, primaryKey string) membershipID {
	return membershipID(crc32.ChecksumIEEE(fmt.Append(nil, m.Table.Identity(), primaryKey)))
}

func isSubset(part, whole []string) bool {
	return !slices.ContainsFunc(part, func(hash string) bool { return !slices.Contains(whole, hash) })
}

// followedBy returns what a record keeps after a read.
func (m members) followedBy(read members) members {
	if read.Source == "" {
		return members{}
	}
	if m.Source == read.Source && len(read.Hashes) == 0 {
		m.AreGone = true
		return m
	}
	read.AreGone = len(read.Hashes) == 0
	return read
}

// memberColumns returns the columns that say to whom a membership gives access.
func memberColumns(m rowcheck.Membership) []int {
	if len(m.Columns) > 0 {
		return m.Columns
	}
	isUseless := func(i int) bool { return m.Table.Columns[i].Unreadable || isTimeColumn(m.Table.Columns[i]) }
	identifying := slices.DeleteFunc(slices.Concat(m.Key, identifyingColumns(m.Table)), isUseless)
	slices.Sort(identifying)
	return slices.Compact(identifying)
}

// readSurroundings adds the present moment to a read, and the twins and memberships of its row.
func (r *revision) readSurroundings(ctx context.Context, read *rowEvent) error {
	opts := r.guards.opts
	key, err := opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return err
	}
	return opts.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true}), func(s feed.Snapshot) (err error) {
		read.moment, err = r.momentOf(ctx, s, r.basis.Table)
		if err != nil {
			return err
		}
		read.twins, err = r.readTwins(ctx, s, read.time, read.columns)
		if err != nil || len(r.basis.Memberships) == 0 {
			return err
		}
		read.members, err = r.readMembers(ctx, s, key)
		return err
	})
}

func (r *revision) readMembers(ctx context.Context, s feed.Snapshot, key []row.Value) (members, error) {
	if last, isResting := r.restingMembers(); isResting {
		return last, nil
	}
	all := members{Source: r.basis.membersSource}
	for i, m := range r.basis.Memberships {
		in, columns := rowscan.Keyed{Table: m.Table, Key: m.Key}, memberColumns(m)
		ids := idColumns(m)
		found, err := rowscan.WithKey(ctx, s, in, key, slices.Concat(columns, ids), maxMembers+1)
		if err != nil {
			return members{}, err
		}
		if len(found) > maxMembers {
			began := time.Now()
			sum, err := rowscan.SumWithKey(ctx, s, in, key, columns)
			if err != nil {
				return members{}, err
			}
			all.Hashes = append(all.Hashes, digest(fmt.Appendf(nil, "%d sum %s", i, sum)))
			if len(ids) > 0 {
				found, err = rowscan.WithKey(ctx, s, in, key, ids, maxIDsOfRow+1)
			}
			if err != nil {
				return members{}, err
			}
			r.addIDs(&all, m, found)
			all.sumTime += time.Since(began)
			continue
		}
		projected, _ := rowscan.Project(m.Table, columns)
		for _, member := range found {
			all.Hashes = append(all.Hashes, memberHash(i, r.keyOfRow(projected, member)))
		}
		r.addIDs(&all, m, found)
	}
	slices.Sort(all.Hashes)
	return all, nil
}

// addIDs takes rows that end with the [idColumns] of a membership.
func (r *revision) addIDs(all *members, m rowcheck.Membership, found []row.Row) {
	columns := idColumns(m)
	if len(columns) == 0 || len(found) > maxIDsOfRow {
		all.lacksIDs = all.lacksIDs || hasOwnIDs(m)
		return
	}
	projected, _ := rowscan.Project(m.Table, columns)
	for _, member := range found {
		all.ids = append(all.ids, idOfMembership(m, r.keyOfRow(projected, member[len(member)-len(columns):])))
	}
}

// memberHash takes the index of a membership in its basis, and the text of its columns.
func memberHash(index int, text string) string { return digest(fmt.Appendf(nil, "%d %s", index, text)) }

// assumeNoMembers makes every member count as new, if a row was deleted before its own were read.
// For data from before the upgrade, a copied time of creation has to do as the sign of an undo.
func (r *revision) assumeNoMembers(o *owner, e rowEvent) {
	isUndo := o.IsInherited && o.Created.identifies(e.created)
	if !isUndo && r.basis != nil && len(r.basis.Memberships) > 0 && o.Members.Source != r.basis.membersSource {
		o.Members = members{Source: r.basis.membersSource}
	}
}

// needsMembers reports whether the memberships of a recorded row have to be read again.
func (r *revision) needsMembers(o owner) bool {
	if r.basis == nil || len(r.basis.Memberships) == 0 || o.Columns == nil || o.isDeleted() {
		return false
	}
	lacksThem := o.Members.Source != r.basis.membersSource || !o.UnprovenAt.IsZero()
	return r.regrants > 0 || lacksThem && r.read == nil && slices.ContainsFunc(r.events, isDelivered)
}

func isDelivered(e rowEvent) bool { return !e.replayed }

// noteMembershipsLocked has the rows read again whose memberships a transaction has changed.
func (l *ledger) noteMembershipsLocked(tx *feed.Tx, rule *Rule) {
	b := l.bases[rule.Entity]
	if b == nil || !l.isComparedLocked(rule) {
		return
	}
	for _, m := range b.Memberships {
		for _, change := range tx.Changes {
			if change.Table.Identity() != m.Table.Identity() {
				continue
			}
			if omitsRows(change) || len(l.backlogs) >= maxRowEvents {
				l.auditLocked(rule.scope).lacksUpdates = true
				l.unverifyAllLocked()
				return
			}
			l.noteMembershipLocked(rule, m, change)
		}
	}
}

func (l *ledger) noteMembershipLocked(rule *Rule, m rowcheck.Membership, change feed.Change) {
	key, isKnown := l.spellChanged(m.Table, m.Key, change)
	id := rowID{rule.scope, key}
	if isKnown {
		l.noteRegrantLocked(id)
	} else {
		l.unverifyRecordsLocked() // The row is then read when its data is next written or opened.
	}
	if hasOwnIDs(m) && change.Op != feed.Delete {
		l.checks.noteAddition(id)
	}
	if change.Op != feed.Insert {
		l.noteDepartureLocked(rule, m, feed.Change{Op: feed.Delete, Table: change.Table, Old: change.Old})
	}
}

// noteDepartureLocked ends the check of the row that a membership had before its change.
func (l *ledger) noteDepartureLocked(rule *Rule, m rowcheck.Membership, former feed.Change) {
	if key, isKnown := l.spellChanged(m.Table, m.Key, former); isKnown {
		l.noteRegrantLocked(rowID{rule.scope, key})
		l.checks.forget(rowID{rule.scope, key})
	} else if key, isKnown := l.spellChanged(m.Table, m.Table.Key, former); isKnown && hasOwnIDs(m) {
		l.checks.noteRemoval(idOfMembership(m, key))
	} else {
		l.checks.expireAll()
	}
}

// spellChanged returns the text of some columns of a changed row, if the feed has them all.
func (l *ledger) spellChanged(table *row.Table, columns []int, change feed.Change) (text string, isKnown bool) {
	changed := change.New
	if change.Op == feed.Delete {
		changed = change.Old
	}
	var texts []string
	for _, k := range columns {
		i := change.Table.Column(table.Columns[k].Name)
		if i < 0 || changed[i].Kind() == row.Absent {
			return "", false
		}
		texts = append(texts, l.guards.opts.Engine.Spell(change.Table.Columns[i].Type, changed[i]))
	}
	return strings.Join(texts, keySeparator), true
}
