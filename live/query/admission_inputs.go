package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/syntax"
	"github.com/tidewire/tidewire/live/row"
)

// relax replaces each test of an input by the outcome that the client wants, since it chooses the
// input. There are two exceptions. The client cannot satisfy a test of a secret column, or of a
// tied input. And an optional input that the guard reads stays absent, as the guard will see it.
// A search gives values to the guard's inputs, so their tests stay.
func (c *compiler) relax(n *node, wanted bool, tied []string) {
	for _, kid := range n.kids {
		c.relax(kid, wanted, tied)
	}
	test := n
	if n.sub != nil {
		c.relax(n.sub.where, wanted == (n.op == opExists), tied)
		test = n.sub.link
	}
	if test == nil || !test.leaf() {
		return
	}
	settle := func(outcome bool) {
		*n = *c.leaf(opConst)
		n.arg.value = row.BoolValue(outcome)
	}
	a, read := c.admission, c.q.operandsOf(test)
	isTied := slices.ContainsFunc(read.inputs, func(name string) bool { return slices.Contains(tied, name) })
	switch {
	case n.op == opEq && n.col == n.col2 && len(a.GuardInput) == 0 && !a.Searches: // the test that has pinned an input
		settle(true)
	case len(read.inputs) == 0:
	case a.Searches && !slices.ContainsFunc(read.inputs, func(name string) bool { return !a.GuardReads(name) }):
	case isTied || read.actor && len(read.columns) > 0 || slices.ContainsFunc(read.columns, c.isSecret):
		a.Personal = true
		settle(!wanted)
	case slices.Contains(a.GuardLists, read.inputs[0]): // No list selects a NULL.
		column := n.col
		*n = *c.leaf(opNotNull)
		n.col = column
	case !a.GuardLacksInput && slices.ContainsFunc(read.inputs, a.GuardReads):
	case n.sub != nil && wanted == (n.op == opExists): // The input can be any value that the subquery has.
		n.sub.link = nil
	default:
		settle(wanted)
	}
}

// isNarrowedByAbsence reports whether a relaxed condition may lack rows because an input stays
// absent. It is then the guard that decides about those rows. The usual optional filter,
// $team IS NULL OR team > $team, lacks none.
func (c *compiler) isNarrowedByAbsence(n *node) bool {
	holdsIfAbsent := func(test *node) bool {
		return test.op == opParamNull && isClientInput(test.arg.param) && c.q.Definition.Input[test.arg.param].Default == nil
	}
	switch {
	case n.leaf():
		return len(c.q.operandsOf(n).inputs) > 0
	case n.op == opOr && slices.ContainsFunc(n.kids, holdsIfAbsent):
		return false
	}
	return slices.ContainsFunc(n.kids, c.isNarrowedByAbsence)
}

// tiedInputs returns the inputs that one test relates to the actor, and that another test reads.
// Each test may be satisfied by some value, but not both by the same.
func (c *compiler) tiedInputs(where *node) (tied []string) {
	tests := map[string]int{}
	where.everyLeaf(func(n *node) bool {
		if n.op == opParamNull || n.op == opParamGiven {
			return true
		}
		read := c.q.operandsOf(n)
		for _, name := range read.inputs {
			tests[name]++
		}
		if read.actor {
			tied = append(tied, read.inputs...)
		}
		return true
	})
	return slices.DeleteFunc(tied, func(name string) bool { return tests[name] < 2 })
}

// isSecret reports whether a stored column is hidden from clients, as a token is. So are those of
// an inner table without an entity, except for the key of a junction.
func (c *compiler) isSecret(column int) bool {
	t := c.q.terms[column]
	table := t.source.table
	if t.source.index == 0 {
		return !slices.Contains(c.catalog.Entities[c.q.Definition.Entity].Shown(table), t.Name)
	}
	for _, e := range c.catalog.Entities {
		if e.isOver(table) && slices.Contains(e.Shown(table), t.Name) {
			return false
		}
	}
	return len(table.Key) < 2 || !slices.Contains(table.Key, column-t.source.base)
}

// operands are what a condition reads, also in its expressions and subqueries.
type operands struct {
	q       *Query
	inputs  []string // once for each use
	columns []int    // the terms of stored columns
	joins   []*node  // the equalities of two terms
	actor   bool
	claims  []string // the parameters of the actor, also those in the text of a set
}

func (q *Query) operandsOf(n *node) *operands {
	o := &operands{q: q}
	o.add(n)
	return o
}

// ownColumnsOf returns the columns of the query's table that some conditions read.
func (q *Query) ownColumnsOf(conditions []*node) []int {
	o := &operands{q: q}
	for _, n := range conditions {
		o.add(n)
	}
	return slices.DeleteFunc(o.columns, func(term int) bool { return q.terms[term].source.index != 0 })
}

// add takes nodes, and the parts of expressions that [writer.fragments] takes.
func (o *operands) add(parts ...any) {
	for _, part := range parts {
		switch part := part.(type) {
		case *node:
			o.addNode(part)
		case *subquery:
			o.add(part.where, part.link, part.result)
			o.actor = o.actor || part.sources[0].derived != nil // A set may read the actor.
			o.addClaimsOf(part.sources[0].derived)
		case arg:
			o.addParam(part.param)
		case listArg:
			o.addParam(part.param)
		case int:
			if part >= 0 && o.q.terms[part].source != nil {
				o.columns = append(o.columns, part)
			} else if part >= 0 {
				o.add(o.q.terms[part].sql...)
			}
		}
	}
}

func (o *operands) addClaimsOf(set *derived) {
	if set == nil {
		return
	}
	for _, part := range set.sql {
		if p, isParam := part.(*sqlParam); isParam {
			o.claims = append(o.claims, p.param)
		}
	}
}

func (o *operands) addNode(n *node) {
	if n == nil {
		return
	}
	for _, kid := range n.kids {
		o.addNode(kid)
	}
	if !n.leaf() {
		return
	}
	o.actor = o.actor || n.role != ""
	if n.op == opEq && n.col >= 0 && n.col2 >= 0 {
		o.joins = append(o.joins, n)
	}
	o.add(n.col, n.col2, n.arg)
	for _, item := range n.list {
		o.add(item)
	}
	if n.sub != nil {
		o.add(n.sub)
	}
}

func (o *operands) addParam(name string) {
	switch i := slices.IndexFunc(o.q.tests, func(t valueTest) bool { return t.name == name }); {
	case i >= 0:
		for _, side := range []syntax.Operand{o.q.tests[i].left, o.q.tests[i].right} {
			if side.Kind == syntax.IsParam {
				o.addParam(side.Text)
			}
		}
	case strings.HasPrefix(name, actorPrefix):
		o.actor = true
		o.claims = append(o.claims, name)
	case name != "" && isClientInput(name):
		o.inputs = append(o.inputs, name)
	}
}
