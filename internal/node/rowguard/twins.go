package rowguard

import (
	"context"
	"fmt"
	"slices"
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
	Time   string `json:"time"` // as in [digests]
	// Keys is a hash of their keys, noTwins or unlistedTwins.
	Keys string `json:"keys"`
}

func (t twins) areOf(columns digests) bool { return t.Time != "" && columns[t.Column] == t.Time }

func (t twins) areListed() bool { return t.Keys != "" && t.Keys != noTwins && t.Keys != unlistedTwins }

// hasOwnTime reports whether the recorded row was the only one with its time of creation.
func (o *owner) hasOwnTime() bool {
	return o.Twins.Keys == noTwins && o.Twins.areOf(o.lastSighting().Columns)
}

// isIdentifiedBy reports whether the time of creation shows an event to be about the recorded row.
func (o *owner) isIdentifiedBy(e rowEvent) bool {
	return o.hasOwnTime() && o.Twins.areOf(e.columns) && !e.created.isShared
}

// storedTime is a time of creation as the database has it. It is zero if it can identify no row.
type storedTime struct {
	column string
	value  row.Value
	digest string
}

func (t storedTime) with(keys string) twins { return twins{t.column, t.digest, keys} }

// storedTimeOf returns the time of a row, unless new rows could still get it when the read began.
func (b *basis) storedTimeOf(table *row.Table, r row.Row, began time.Time) storedTime {
	name := b.timing.column.Name
	i := table.Column(name)
	if i < 0 {
		return storedTime{}
	}
	projected, _ := rowscan.Project(table, []int{i})
	created := creationOf(projected, r[i:i+1])
	if !created.identifies(created) || b.timing.isShared(created) || created.mayRecurAfter(began) {
		return storedTime{}
	}
	return storedTime{name, r[i], digestsOf(projected, r[i:i+1])[name]}
}

// readTwins returns the zero value for a table that takes a [census].
func (r *revision) readTwins(ctx context.Context, s feed.Snapshot, t storedTime) (twins, error) {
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
	found, err := rowscan.WithKey(ctx, s, rowscan.Keyed{Table: table, Key: []int{column}}, []row.Value{t.value}, table.Key, maxTwins+1)
	if err != nil {
		return twins{}, err
	}
	projected, _ := rowscan.Project(table, table.Key)
	var keys []string
	for _, key := range found {
		keys = append(keys, r.keyOfRow(projected, key))
	}
	slices.Sort(keys)
	switch {
	case len(keys) > maxTwins:
		r.basis.commonTime.Store(&t.digest)
		return t.with(unlistedTwins), nil
	case !slices.Contains(keys, r.id.key):
		return t.with(unlistedTwins), nil
	case len(keys) == 1:
		return t.with(noTwins), nil
	}
	return t.with(digest(fmt.Appendf(nil, "%q", keys))), nil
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
// would show in the columns outside the rule, unless those are equal as well.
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
		present, err := r.readTwins(ctx, s, r.basis.storedTimeOf(table, found, r.began))
		if present == o.Twins {
			isTold, err = rowscan.IsUniqueIn(ctx, s, r.basis.Table, key, r.basis.Table.Column(present.Column), positions)
		}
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
