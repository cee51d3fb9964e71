package live

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// This file narrows down which results of the [delegated] strategy a change of a policy's table
// concerns. Each read of that table in the policies has an [rlsplan.Tie], and the old and the new
// version of a changed row each give it a value:
//
//	members.who = auth.uid()      the results of the actor with that value are read again
//	threads.id = messages.thread  the messages with that value are looked up
//	messages.id = likes.message   the results that include the likes of that message are read again

// tie is an [rlsplan.Tie] with the positions of its columns.
type tie struct {
	rlsplan.Tie
	column int // in the table that the policies read

	// These are for a tie to the row, which is the query's own unless watch or include is set.
	rowColumn int
	findable  bool // the rows with a value can be found cheaply, in memory and in the database
	watch     *query.Watch
	include   *nest.Column
}

// tieTo gives a watched table its ties, unless one of them names a column that it lacks, or
// of which old rows could have no value.
func (w *watchedTable) tieTo(ties []rlsplan.Tie) {
	for _, planned := range ties {
		column := w.table.Column(planned.Column)
		if column < 0 || w.table.Columns[column].Unreadable || arrayTypes[w.table.Columns[column].Type.Kind] == "" {
			w.ties = nil
			return
		}
		w.ties = append(w.ties, tie{Tie: planned, column: column})
		w.columns = w.columns.With(column)
	}
}

// maxScanned is the size up to which a table is searched for tied rows without an index.
const maxScanned = 100_000

// searchableColumns returns the columns of a query's table that ties name, and by which the
// database finds rows cheaply.
func searchableColumns(ctx context.Context, db feed.Database, t *row.Table, depends []watchedTable) (names []string) {
	for _, w := range depends {
		for _, tie := range w.ties {
			if !tie.ToActor() && tie.RowTable == t.Identity() {
				names = append(names, tie.RowColumn)
			}
			if tie.Via.Table == t.Identity() {
				names = append(names, tie.Via.Column)
			}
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
		leads := func(index []row.OrderKey) bool { return len(index) > 0 && index[0].Column == t.Column(name) }
		return profile.Rows > maxScanned && !slices.ContainsFunc(profile.Indexes, leads)
	})
}

// tieFilter is the values of one tie that can concern one result. The zero value has all.
type tieFilter struct {
	limited bool
	values  []row.Value
}

// filterOf returns the filter of a tie for an actor, and for the result or the watch that has the
// tied rows.
func (t *tie) filterOf(b *query.Bound, id sqlrole.Identity) tieFilter {
	if t.ToActor() {
		key, known := t.ActorKey(id)
		return tieFilter{limited: known, values: []row.Value{row.TextValue(key)}}
	}
	if b == nil || t.include != nil {
		return tieFilter{}
	}
	f := tieFilter{limited: true}
	for _, access := range b.Access() {
		at := slices.Index(access.Columns, t.rowColumn)
		if at < 0 {
			return tieFilter{}
		}
		for _, key := range access.Keys {
			f.values = append(f.values, key[at])
		}
	}
	return f
}

func (f tieFilter) admits(values map[row.Value]bool) bool {
	return !f.limited || slices.ContainsFunc(f.values, func(v row.Value) bool { return values[v] })
}

// tiedValues has the values that the changed rows of a transaction give to each tie. It is
// immutable once a job has it.
type tiedValues struct {
	byTie map[*tie]map[row.Value]bool
}

// add notes a version of a changed row. It reports false if that lacks the value of a tie.
func (v *tiedValues) add(ties []tie, r row.Row) (complete bool) {
	for i := range ties {
		t := &ties[i]
		if r == nil || r[t.column].Kind() == row.Absent {
			return false
		}
		value := r[t.column]
		if value.IsNull() { // It equals nothing.
			continue
		}
		if t.ToActor() {
			value = row.TextValue(rlsplan.TieKey(string(row.AppendText(nil, value))))
		}
		if v.byTie == nil {
			v.byTie = map[*tie]map[row.Value]bool{}
		}
		if v.byTie[t] == nil {
			v.byTie[t] = map[row.Value]bool{}
		}
		v.byTie[t][value] = true
	}
	return true
}

// hitFor returns what the values mean for an entry: hitNone, hitTied or hitReread.
func (v *tiedValues) hitFor(filed *delegate) hitKind {
	kind := hitNone
	for t, values := range v.byTie {
		switch {
		case t.include != nil, !filed.filters[t].admits(values):
		case !t.findable:
			return hitReread
		default:
			kind = hitTied
		}
	}
	return kind
}

// reachIncludes reports whether only the includes of a result can tell if the values concern it.
func (v *tiedValues) reachIncludes() bool {
	for t := range v.byTie {
		if t.include != nil {
			return true
		}
	}
	return false
}

// concern reports whether the values may show or hide a row of a result's includes.
func (v *tiedValues) concern(tree *nest.Tree) bool {
	for t, values := range v.byTie {
		if t.include != nil && tree.MayHave(*t.include, values) {
			return true
		}
	}
	return false
}
