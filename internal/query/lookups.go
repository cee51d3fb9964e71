package query

import (
	"cmp"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Lookups returns how the query's statements read tables, in the order in which they run. An OR
// gives a lookup for each branch.
func (q *Query) Lookups() []sqlinfo.Lookup { return q.lookups("", false) }

func (q *Query) lookups(include string, totaled bool) (all []sqlinfo.Lookup) {
	for _, w := range q.watches {
		if w.source.derived != nil {
			continue
		}
		l := sqlinfo.Lookup{Table: w.Query.Table, For: cmp.Or(include, "watched"), Reads: w.Query.Reads, Watched: true}
		l.Filtered = q.offer.filter.columnsIn(l.Table)
		if all = append(all, w.Query.branches(l)...); w.source.compared != nil {
			all = append(all, sqlinfo.Lookup{Table: l.Table, For: "sql", Reads: l.Reads, Equal: distinct(w.source.compared)})
		}
	}
	if q.Definition.Derived() {
		return all
	}
	filter := q
	if q.route != nil {
		filter = q.route.Query
	}
	readIn := func(order []row.OrderKey, purpose string, chosen bool) {
		l := sqlinfo.Lookup{Table: q.Table, For: purpose, Reads: q.Reads, Totaled: totaled, Chosen: chosen}
		l.Filtered = q.offer.filter.columnsIn(q.Table)
		if q.Definition.Limit > 0 && !q.sortsByTerm(order) {
			l.Order = order
		}
		all = append(all, filter.branches(l)...)
	}
	for _, name := range slices.Sorted(maps.Keys(q.orders)) {
		if name == "" {
			readIn(q.orders[name], cmp.Or(include, "rows"), false)
		} else {
			readIn(q.orders[name], "order "+name, false)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q.offer.sort)) {
		readIn(q.orderFor(q.offer.sort[name], false), "sort "+name, true)
		readIn(q.orderFor(q.offer.sort[name], true), "sort -"+name, true)
	}
	for _, n := range q.Nested {
		all = append(all, n.Query.lookups("include "+n.Name, n.Kind == "count" || n.Kind == "sum")...)
	}
	return all
}

// columnsIn returns the columns of a table that a filter may test. f may be nil.
func (f *filterable) columnsIn(t *row.Table) (columns []int) {
	if f == nil {
		return nil
	}
	for _, related := range f.includes {
		columns = append(columns, related.columnsIn(t)...)
	}
	for name := range f.columns {
		if f.table.Name == t.Name {
			columns = append(columns, t.Column(name))
		}
	}
	slices.Sort(columns)
	return columns
}

func (q *Query) branches(base sqlinfo.Lookup) (all []sqlinfo.Lookup) {
	branches := q.dnf
	if branches == nil {
		branches = [][]*node{conjuncts(q.where)}
	}
	for _, branch := range branches {
		l := base
		for _, n := range branch {
			switch {
			case !n.leaf() || n.col < 0 || n.col >= len(q.Table.Columns) || n.col2 >= 0:
			case n.op == opEq && n.arg.param != "":
				l.Equal = append(l.Equal, n.col)
			case n.op == opIn && n.byList:
				l.Among = append(l.Among, n.col)
			case n.op == opEq, n.op == opIsNull, n.op == opTrue, n.op == opFalse:
				l.Fixed = append(l.Fixed, n.col)
			}
		}
		l.Equal = distinct(l.Equal)
		l.Among = distinct(slices.Concat(l.Equal, l.Among))[len(l.Equal):]
		all = append(all, l)
	}
	return all
}

func distinct(columns []int) (out []int) {
	for _, c := range columns {
		if !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	return out
}
