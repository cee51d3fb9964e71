package query

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// InnerRows describes the records of an entity that a subquery finds for a row. With it, a client
// predicts what its writes to that entity do to the result.
type InnerRows struct {
	Of  string   `json:"of"`  // the entity
	Key []string `json:"key"` // the columns of its primary key
	// On maps the entity's columns to the columns of the row that they equal.
	On map[string]string `json:"on"`
	// Where has the subquery's other conditions. It is nil if there are none.
	Where *Predicate `json:"where,omitempty"`
}

// describe returns a subquery as clients may know it, once for each entity over its table that
// shows all the columns that it reads. entity is the one named with VISIBLE, or empty.
//
// It returns nil unless the subquery reads one table, is joined to the query's row by equal
// columns, and otherwise only tests the table's own columns against parameters. A client could not
// evaluate anything else, and literals in subqueries stay on the server.
func (c *compiler) describe(sub *subquery, entity string) (all []InnerRows) {
	if len(sub.sources) != 1 || sub.sources[0].derived != nil || len(sub.sources[0].table.Key) == 0 {
		return nil
	}
	table := sub.sources[0].table
	d := description{q: c.q, source: sub.sources[0], on: map[string]string{}, columns: map[string]PredicateColumn{}}
	tests := conjuncts(sub.where)
	if sub.visible != nil {
		// Optimistic updates presume that access rules hold.
		tests = slices.DeleteFunc(tests, func(n *node) bool { return slices.Contains(conjuncts(sub.visible), n) })
	}
	if sub.link != nil {
		tests = append(tests, sub.link)
	}
	var filters []*PredicateNode
	for _, n := range tests {
		switch {
		case n.op == opConst && n.arg.param == "" && n.arg.value == row.BoolValue(true):
		case d.addJoin(n):
		case d.addFilter(n):
			filters = append(filters, c.q.tree(n))
		default:
			return nil
		}
	}
	if len(d.on) == 0 {
		return nil
	}

	rows := InnerRows{On: d.on}
	for _, k := range table.Key {
		rows.Key = append(rows.Key, table.Columns[k].Name)
	}
	if filters != nil {
		where := &PredicateNode{Op: opNames[opAnd], Args: filters}
		rows.Where = &Predicate{Engine: table.Engine.String(), Columns: d.columns, Where: where}
	}
	read := slices.Concat(slices.Collect(maps.Keys(d.on)), slices.Collect(maps.Keys(d.columns)))
	for _, name := range slices.Sorted(maps.Keys(c.catalog.Entities)) {
		e := c.catalog.Entities[name]
		if entity != "" && name != entity || !e.isOver(table) {
			continue
		}
		shown := e.Shown(table)
		if !slices.ContainsFunc(read, func(column string) bool { return !slices.Contains(shown, column) }) {
			rows.Of = name
			all = append(all, rows)
		}
	}
	return all
}

// description collects what a subquery reads of its table.
type description struct {
	q       *Query
	source  *source
	on      map[string]string
	columns map[string]PredicateColumn // those that its filters read
}

func (d *description) isInner(term int) bool { return term >= 0 && d.q.terms[term].source == d.source }

// addJoin notes a test that a column of the table equals one of the query's row, and reports
// whether n is such a test.
func (d *description) addJoin(n *node) bool {
	inner, outer := n.col, n.col2
	if n.op != opEq || !n.exact || outer < 0 {
		return false
	}
	if !d.isInner(inner) {
		inner, outer = outer, inner
	}
	if !d.isInner(inner) || outer < 0 || outer >= len(d.q.Table.Columns) {
		return false
	}
	name := d.q.terms[inner].Name
	if _, joined := d.on[name]; joined {
		return false
	}
	d.on[name] = d.q.terms[outer].Name
	return true
}

// addFilter notes the columns of a condition, and reports whether it reads nothing but columns of
// the table and parameters.
func (d *description) addFilter(n *node) bool {
	if !n.leaf() {
		return !slices.ContainsFunc(n.kids, func(kid *node) bool { return !d.addFilter(kid) })
	}
	hasOperand := !slices.Contains([]op{opTrue, opFalse, opIsNull, opNotNull}, n.op)
	if n.sub != nil || !d.isInner(n.col) || hasOperand && (n.col2 >= 0 || n.arg.param == "") {
		return false
	}
	column := d.q.terms[n.col]
	d.columns[column.Name] = columnOf(column.Type)
	return true
}
