package keyreuse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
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
	// IsOneEnough is set after a save, and lasts until the next read.
	IsOneEnough bool `json:"isOneEnough,omitempty"`

	// sumTime is how long a read has taken for the tables with more than maxMembers.
	sumTime time.Duration
	// isCached means that they are from an earlier read of a [crowd].
	isCached bool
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
		m.IsOneEnough = false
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

// readMembers returns the zero value if the rule has no memberships.
func (r *revision) readMembers(ctx context.Context) (all members, _ error) {
	if r.basis == nil || len(r.basis.Memberships) == 0 {
		return all, nil
	}
	if last, isResting := r.restingMembers(); isResting {
		return last, nil
	}
	opts := r.opts
	key, err := opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return all, err
	}
	err = opts.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true}), func(s feed.Snapshot) (err error) {
		all, err = r.selectMembers(ctx, s, key)
		return err
	})
	return all, err
}

func (r *revision) selectMembers(ctx context.Context, s feed.Snapshot, key []row.Value) (members, error) {
	all := members{Source: r.basis.membersSource}
	for i, m := range r.basis.Memberships {
		columns := memberColumns(m)
		found, err := s.Select(ctx, selectWithKey(m, key, columns, maxMembers+1))
		if err != nil {
			return members{}, err
		}
		if len(found) > maxMembers {
			began := time.Now()
			sum, err := sumWithKey(ctx, s, m, key, columns)
			if err != nil {
				return members{}, err
			}
			all.Hashes = append(all.Hashes, digest(fmt.Appendf(nil, "%d sum %s", i, sum)))
			all.sumTime += time.Since(began)
			continue
		}
		projected, _ := project(m.Table, columns)
		for _, member := range found {
			all.Hashes = append(all.Hashes, digest(fmt.Appendf(nil, "%d %s", i, r.keyOfRow(projected, member))))
		}
	}
	slices.Sort(all.Hashes)
	return all, nil
}

// assumeNoMembers makes every member count as new, if a row was deleted before its own were read.
func (r *revision) assumeNoMembers(o *owner) {
	if r.basis != nil && len(r.basis.Memberships) > 0 && o.Members.Source != r.basis.membersSource {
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
func (l *Ledger) noteMembershipsLocked(tx *feed.Tx, rule *followedRule) {
	b := l.bases[rule.Entity]
	if b == nil || l.isNeverReusedLocked(rule) {
		return
	}
	for _, m := range b.Memberships {
		for _, change := range tx.Changes {
			if change.Table.Identity() != m.Table.Identity() {
				continue
			}
			if omitsRows(change) || len(l.backlogs) >= maxRowEvents {
				l.unverifyRecordsLocked()
				return
			}
			l.noteMembershipLocked(rule, m, change.Table, change.Old)
			l.noteMembershipLocked(rule, m, change.Table, change.New)
		}
	}
}

// noteMembershipLocked has the row read again that a membership names. changed may be nil.
func (l *Ledger) noteMembershipLocked(rule *followedRule, m rowcheck.Membership, table *row.Table, changed row.Row) {
	if changed == nil {
		return
	}
	var texts []string
	for _, k := range m.Key {
		i := table.Column(m.Table.Columns[k].Name)
		if i < 0 || changed[i].Kind() == row.Absent {
			l.unverifyRecordsLocked() // The row is then read when its data is next written or opened.
			return
		}
		texts = append(texts, l.opts.Engine.Spell(table.Columns[i].Type, changed[i]))
	}
	l.noteRegrantLocked(rowID{rule.Scope, strings.Join(texts, keySeparator)})
}
