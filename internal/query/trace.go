package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Step is one test on the way to a decision about a row. Its text has values that clients must not
// see.
type Step struct {
	// Depth counts the subqueries around the test.
	Depth int    `json:"depth"`
	Holds bool   `json:"holds"`
	Text  string `json:"text"`
}

// Trace decides whether a stored row matches, and lists the tests that decided it. In a subquery it
// follows one row: one that matches, or else one that the outer row refers to. first runs a
// statement in the row's snapshot, and returns its first row or nil.
func (b *Bound) Trace(r row.Row, first func(*row.Table, Statement) (row.Row, error)) (holds bool, steps []Step, err error) {
	t := &tracer{Bound: b, first: first, terms: make(row.Row, len(b.Query.terms)), pinned: slices.Clone(b.Query.sources[:1])}
	t.in, t.err = b.Input.values()
	copy(t.terms, r)
	holds, steps = t.node(b.Query.where, 0)
	return holds, steps, t.err
}

type tracer struct {
	*Bound
	in     values
	first  func(*row.Table, Statement) (row.Row, error)
	pinned []*source // whose rows are in terms
	terms  row.Row
	err    error
}

func (t *tracer) node(n *node, depth int) (bool, []Step) {
	if n.leaf() {
		return t.leaf(n, depth)
	}
	steps, decisive := map[bool][]Step{}, n.op == opOr
	for _, kid := range n.kids {
		holds, more := t.node(kid, depth)
		steps[holds] = append(steps[holds], more...)
	}
	_, decided := steps[decisive]
	return decided == decisive, steps[decided == decisive]
}

func (t *tracer) leaf(n *node, depth int) (holds bool, steps []Step) {
	if b, err := t.in.bind(n); err == nil && n.exact {
		holds = b.eval(t.terms) == True
	} else {
		holds = t.find(t.pinned[0], nil, n) != nil
	}
	switch {
	case n.sub != nil:
		return holds, t.subquery(n, holds, depth)
	case n.op == opConst && holds:
		return true, nil
	}
	return holds, []Step{{depth, holds, t.test(n)}}
}

func (t *tracer) subquery(n *node, holds bool, depth int) []Step {
	defer func(outer int) { t.pinned = t.pinned[:outer] }(len(t.pinned))
	sub, all := n.sub, conjuncts(n.sub.where)
	if sub.link != nil {
		all = slices.Insert(all, 0, sub.link)
	}
	keys := slices.DeleteFunc(slices.Clone(all), func(k *node) bool { return k != sub.link && (k.op != opEq || k.col2 < 0 && k.arg.param == "") })
	var tables, tests []string
	for _, s := range sub.sources {
		tables = append(tables, s.table.Table)
	}
	for _, k := range keys {
		tests = append(tests, t.test(k))
	}
	which := "row in " + strings.Join(tables, ", ") + strings.Repeat(" with ", bit(tests != nil)) + strings.Join(tests, " and ")
	text := "there is a " + which
	switch {
	case t.pin(sub.sources, all):
	case n.op == opNotExists && !holds:
		return []Step{{depth, false, "NOT IN meets a NULL, although there is no matching " + which}}
	case t.pin(sub.sources, keys):
		text += ", but it does not qualify"
	default:
		return []Step{{depth, holds, "there is no " + which}}
	}
	_, steps := t.node(conjunction(slices.DeleteFunc(all, func(k *node) bool { return slices.Contains(keys, k) })), depth+1)
	return slices.Insert(steps, 0, Step{depth, holds, text})
}

// pin finds rows of sources that meet conditions together, and makes them the current ones.
func (t *tracer) pin(sources []*source, conditions []*node) bool {
	for i, s := range sources {
		r := t.find(s, sources[i:], conjunction(conditions))
		if r == nil {
			return false
		}
		copy(t.terms[s.base:], r)
		t.pinned = append(t.pinned, s)
	}
	return true
}

// find selects a row of one source, where the pinned rows and any rows of free meet a condition.
func (t *tracer) find(of *source, free []*source, condition *node) (r row.Row) {
	w := newWriter(t.Bound)
	w.row = t.pinned[0].alias() + "."
	w.text("SELECT ")
	for i, c := range of.table.Columns {
		if w.text(strings.Repeat(", ", bit(i > 0))); c.Unreadable {
			w.text("NULL")
		} else {
			w.column(of.base + i)
		}
	}
	for i, s := range slices.Concat(t.pinned, free) {
		w.text([]string{" FROM ", ", "}[min(i, 1)])
		w.table(s)
		w.text(" AS ", s.alias())
	}
	w.text(" WHERE ")
	w.node(condition)
	for _, s := range t.pinned {
		for _, k := range s.table.Key {
			w.text(" AND ")
			w.column(s.base + k)
			w.text(s.table.ExactKey.Collate(k), " = ")
			w.value(t.terms[s.base+k], s.table.Columns[k].Type, false)
		}
	}
	if t.err == nil {
		r, t.err = t.first(of.table, Statement{w.String() + " LIMIT 1", w.args})
	}
	return r
}
