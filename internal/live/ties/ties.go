// Package ties narrows down which results a change of a policy's table concerns, where PostgreSQL
// evaluates the policies. Each read of that table in the policies has an [rlsplan.Tie], and the old
// and the new version of a changed row each give it a value:
//
//	members.who = auth.uid()      the results of the actor with that value are read again
//	threads.id = messages.thread  the messages with that value are looked up
//	messages.id = likes.message   the results that include the likes of that message are read again
//
// [Resolve] finds the columns of the ties in the table, and [Place] applies them to one query. Each
// result then has a [Filter] for each tie, with which the [Values] of a transaction are compared.
package ties

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// Tie is an [rlsplan.Tie] with the positions of its columns.
type Tie struct {
	rlsplan.Tie
	Index int // of Column, in the table that the policies read

	// These are for a tie to the row, which is the query's own unless Watch or include is set.
	rowIndex int  // of RowColumn
	findable bool // the rows with a value can be found cheaply, in memory and in the database
	Watch    *query.Watch
	include  *nest.Column
}

// ArrayType returns the PostgreSQL type that holds the values which a tie may give to a column of
// some kind. It is empty if such a column can have no tie.
func ArrayType(kind row.Kind) string { return arrayTypes[kind] }

var arrayTypes = map[row.Kind]string{row.Int: "bigint[]", row.UUID: "uuid[]", row.Text: "text[]"}

// Resolve returns the ties of a table that policies read. It returns nil if one of them names a
// column that the table lacks, or of which old rows could have no value.
func Resolve(t *row.Table, planned []rlsplan.Tie) (all []Tie) {
	for _, tie := range planned {
		at := t.Column(tie.Column)
		if at < 0 || t.Columns[at].Unreadable || ArrayType(t.Columns[at].Type.Kind) == "" {
			return nil
		}
		all = append(all, Tie{Tie: tie, Index: at})
	}
	return all
}

// Describe says what a change of the tie's table concerns.
func (t *Tie) Describe() string {
	if t.ToActor() {
		return fmt.Sprintf("concerns the actors that its %s names", t.Column)
	}
	text := fmt.Sprintf("concerns the rows whose %s is its %s", t.RowColumn, t.Column)
	if t.findable || t.include != nil {
		return text
	}
	return text + ", and rereads each result whose where lacks " + t.RowColumn + " = $input"
}

// maxScanned is the size up to which a table is searched for tied rows without an index.
const maxScanned = 100_000

// SearchableColumns returns the columns of a query's table that ties name, and by which the
// database finds rows cheaply.
func SearchableColumns(ctx context.Context, db feed.Database, t *row.Table, all []Tie) []string {
	var names []string
	for _, tie := range all {
		if !tie.ToActor() && tie.RowTable == t.Identity() {
			names = append(names, tie.RowColumn)
		}
		if tie.Via.Table == t.Identity() {
			names = append(names, tie.Via.Column)
		}
	}
	profiler, ok := feed.As[sqlinfo.Profiler](db)
	if names == nil || !ok {
		return nil
	}
	profile, err := profiler.ProfileTable(ctx, t)
	if err != nil { // Results are then read whole, which is always right.
		return nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		leads := func(index []row.OrderKey) bool {
			return len(index) > 0 && index[0].Column == t.Column(name)
		}
		return profile.Rows > maxScanned && !slices.ContainsFunc(profile.Indexes, leads)
	})
}

// Filter is the values of one tie that can concern one result. The zero value has all.
type Filter struct {
	limited bool
	values  []row.Value
}

// FilterOf returns the filter of a tie for an actor, and for the result or the watch that has the
// tied rows.
func (t *Tie) FilterOf(b *query.Bound, id sqlrole.Identity) Filter {
	if t.ToActor() {
		key, known := t.ActorKey(id)
		return Filter{limited: known, values: []row.Value{row.TextValue(key)}}
	}
	if b == nil || t.include != nil {
		return Filter{}
	}
	f := Filter{limited: true}
	for _, access := range b.Access() {
		at := slices.Index(access.Columns, t.rowIndex)
		if at < 0 {
			return Filter{}
		}
		for _, key := range access.Keys {
			f.values = append(f.values, key[at])
		}
	}
	return f
}

func (f Filter) admits(values map[row.Value]bool) bool {
	return !f.limited || slices.ContainsFunc(f.values, func(v row.Value) bool { return values[v] })
}

// Values has the values that the changed rows of a transaction give to each tie. It is
// immutable once a job has it.
type Values struct {
	byTie map[*Tie]map[row.Value]bool
}

// Add notes a version of a changed row. It reports false if that lacks the value of a tie.
func (v *Values) Add(ties []Tie, r row.Row) (complete bool) {
	for i := range ties {
		t := &ties[i]
		if r == nil || r[t.Index].Kind() == row.Absent {
			return false
		}
		value := r[t.Index]
		if value.IsNull() { // It equals nothing.
			continue
		}
		if t.ToActor() {
			value = row.TextValue(rlsplan.TieKey(string(row.AppendText(nil, value))))
		}
		if v.byTie == nil {
			v.byTie = map[*Tie]map[row.Value]bool{}
		}
		if v.byTie[t] == nil {
			v.byTie[t] = map[row.Value]bool{}
		}
		v.byTie[t][value] = true
	}
	return true
}

// IsEmpty reports whether no changed row has given a value to a tie.
func (v *Values) IsEmpty() bool { return v.byTie == nil }

// Effect is what some [Values] mean for the own rows of a result.
type Effect uint8

// The effects.
const (
	None   Effect = iota // they do not concern it
	LookUp               // the rows of [Values.Findable] have to be looked up
	Reread               // the whole result has to be read again
)

// EffectOn compares the values with the filters of a result.
func (v *Values) EffectOn(filters map[*Tie]Filter) Effect {
	effect := None
	for t, values := range v.byTie {
		switch {
		case t.include != nil, !filters[t].admits(values):
		case !t.findable:
			return Reread
		default:
			effect = LookUp
		}
	}
	return effect
}

// Findable yields the columns of the query's table by which rows can be looked up, with their
// values.
func (v *Values) Findable(yield func(column int, values map[row.Value]bool) bool) {
	for t, values := range v.byTie {
		if t.findable && !yield(t.rowIndex, values) {
			return
		}
	}
}

// ReachIncludes reports whether only the includes of a result can tell if the values concern it.
func (v *Values) ReachIncludes() bool {
	for t := range v.byTie {
		if t.include != nil {
			return true
		}
	}
	return false
}

// Concern reports whether the values may show or hide a row of a result's includes.
func (v *Values) Concern(tree *nest.Tree) bool {
	for t, values := range v.byTie {
		if t.include != nil && tree.MayHave(*t.include, values) {
			return true
		}
	}
	return false
}
