package rowguard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Rows from one transaction, second or migration have the same time of creation. They are twins,
// and one can take the key of another by an update. So a time identifies a row only if the row was
// seen to have no twins, or if none of them can have taken its place.

// maxTwins bounds the keys that are read for one row.
const maxTwins = 1000

// The values of [twins.Keys] other than a hash.
const (
	noTwins       = "none"
	unlistedTwins = "unlisted"
)

// twins describes the rows that have one time of creation. It is zero until they were searched for.
type twins struct {
	Column string `json:"column"`
	Time   string `json:"time"`             // as in [digests]
	Micros int64  `json:"micros,omitempty"` // as in [creation]
	// Keys is a hash of their keys, noTwins or unlistedTwins.
	Keys string `json:"keys"`
	// Alike counts the other rows among them that equal the recorded one in the columns of the
	// rule.
	Alike int `json:"alike,omitempty"`
}

func (t twins) areOf(columns digests) bool { return t.Time != "" && columns[t.Column] == t.Time }

func (t twins) areListed() bool { return t.Keys != "" && t.Keys != noTwins && t.Keys != unlistedTwins }

// hasOwnTime reports whether the recorded row was the only one with its time of creation.
func (o *owner) hasOwnTime() bool {
	return o.Twins.Keys == noTwins && o.Twins.areOf(o.lastSighting().Columns)
}

// isIdentifiedBy reports whether the time of creation shows an event to be about the recorded row.
func (o *owner) isIdentifiedBy(e rowEvent) bool {
	// A migration may have changed the name or the type of the column.
	name, _, _ := strings.Cut(e.created.Column, " ")
	isMigrated := e.columns[name] == o.Twins.Time || e.created.Micros != 0 && e.created.Micros == o.Twins.Micros
	return o.hasOwnTime() && (o.Twins.areOf(e.columns) || isMigrated) && !e.created.isShared
}

// storedTime is a time of creation as the database has it. It is zero if it can identify no row.
type storedTime struct {
	column string
	value  row.Value
	digest string
	micros int64
}

func (t storedTime) with(keys string) twins {
	return twins{Column: t.column, Time: t.digest, Micros: t.micros, Keys: keys}
}

// storedTimeOf returns the time of a row, unless new rows could still get it when the read began.
func (b *basis) storedTimeOf(table *row.Table, r row.Row, began time.Time) storedTime {
	name := b.timing.column.Name
	i := table.Column(name)
	if i < 0 {
		return storedTime{}
	}
	projected, _ := rowscan.Project(table, []int{i})
	created := creationOf(projected, r[i:i+1])
	if !b.mayIdentify(created, began) {
		return storedTime{}
	}
	return storedTime{name, r[i], digestOf(table.Columns[i], r[i]), created.Micros}
}

func (b *basis) mayIdentify(c creation, now time.Time) bool {
	return c.identifies(c) && !b.timing.isShared(c) && !c.mayRecurAfter(now)
}

// readTwins returns the zero value for a table that takes a [census].
func (r *revision) readTwins(ctx context.Context, s feed.Snapshot, t storedTime, own digests) (twins, error) {
	if t.digest == "" {
		return twins{}, nil
	}
	if common := r.basis.commonTime.Load(); common != nil && *common == t.digest {
		return t.with(unlistedTwins), nil
	}
	table := r.basis.Table
	column := table.Column(t.column)
	if isSearchable, err := r.basis.isSearchable(ctx, s, column); !isSearchable {
		return twins{}, err
	}
	selected := slices.Clone(table.Key)
	for _, name := range r.basis.Columns {
		selected = append(selected, table.Column(name))
	}
	found, err := rowscan.WithKey(ctx, s, rowscan.Keyed{Table: table, Key: []int{column}}, []row.Value{t.value}, selected, maxTwins+1)
	if err != nil {
		return twins{}, err
	}
	if len(found) > maxTwins {
		r.basis.commonTime.Store(&t.digest)
		return t.with(unlistedTwins), nil
	}
	projected, _ := rowscan.Project(table, selected)
	projected.Key = projected.Key[:len(table.Key)]
	return r.listTwins(t, projected, found, own), nil
}

// listTwins takes all rows with a time, which have their key and the columns of the rule.
func (r *revision) listTwins(t storedTime, table *row.Table, rows []row.Row, own digests) twins {
	var keys []string
	alike := 0
	for _, twin := range rows {
		key := r.keyOfRow(table, twin)
		keys = append(keys, key)
		if key != r.id.key && own.agreeOn(r.basis.Columns, digestsOf(table, twin)) {
			alike++
		}
	}
	switch {
	case !slices.Contains(keys, r.id.key): // The row has changed since it was read.
		return t.with(unlistedTwins)
	case len(keys) == 1:
		return t.with(noTwins)
	}
	slices.Sort(keys)
	listed := t.with(digest(fmt.Appendf(nil, "%q", keys)))
	listed.Alike = alike
	return listed
}

// isSearchable asks the database once in the life of a basis.
func (b *basis) isSearchable(ctx context.Context, s feed.Snapshot, column int) (bool, error) {
	if known := b.searchable.Load(); known != nil {
		return *known, nil
	}
	isSearchable, err := rowscan.IsSearchable(ctx, s, b.Table, column)
	if err == nil {
		b.searchable.Store(&isSearchable)
	}
	return isSearchable, err
}

// noteTwins is called once a read is known to show the recorded row.
func (o *owner) noteTwins(read rowEvent) {
	if !o.isYoung() && read.twins.areOf(o.lastSighting().Columns) {
		o.Twins = read.twins
	}
}

// isToldFromTwins reports whether the row that has the key now is the recorded one, and none of its
// twins. One that had taken the key would have left its own, unless the two were swapped. A swap
// brings other values in the columns outside the rule, and takes the old users to another key.
func (r *revision) isToldFromTwins(ctx context.Context, o owner) (isTold bool, _ error) {
	recorded, engine := o.lastSighting().Columns, r.guards.opts.Engine
	if !o.Twins.areListed() || !o.Twins.areOf(recorded) {
		return false, nil
	}
	table, found, err := engine.ReadRow(ctx, r.rule.Entity, r.key())
	if found == nil {
		return false, err
	}
	names, positions := r.basis.distinguishingColumns(recorded)
	if !recorded.agreeOn(names, digestsOf(table, found)) {
		return false, nil
	}
	key, err := engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return false, err
	}
	err = r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) error {
		present, err := r.readTwins(ctx, s, r.basis.storedTimeOf(table, found, r.began), recorded)
		if present.Time != o.Twins.Time || present.Keys != o.Twins.Keys || present.Alike > o.Twins.Alike {
			return err
		}
		read, err := r.readMembers(ctx, s, key)
		if err != nil || read.isCached || !o.Members.AreGone && !isSubset(o.Members.Hashes, read.Hashes) {
			return err
		}
		isTold, err = rowscan.IsUniqueIn(ctx, s, r.basis.Table, key, r.basis.Table.Column(present.Column), positions)
		return err
	})
	return isTold, err
}

// distinguishingColumns returns the recorded columns that neither a move nor a new key changes.
func (b *basis) distinguishingColumns(recorded digests) (names []string, positions []int) {
	for _, name := range b.content {
		i := b.Table.Column(name)
		if recorded[name] != "" && !slices.Contains(b.Columns, name) && !slices.Contains(b.Table.Key, i) {
			names = append(names, name)
			positions = append(positions, i)
		}
	}
	return names, positions
}
