package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// operands are what a condition reads, also in its expressions and subqueries.
type operands struct {
	q       *Query
	inputs  []string // once for each use
	columns []int    // the terms of stored columns
	joins   []*node  // the equalities of two terms
	actor   bool
	ruled   bool     // an access rule applies to a subquery
	claims  []string // the parameters of the actor, also those in the text of a set
	tests   []*node  // the leaves
	// valuesOnly leaves out the conditions within expressions and subqueries.
	valuesOnly bool
}

func (q *Query) operandsOf(n *node) *operands {
	o := &operands{q: q}
	o.add(n)
	return o
}

func (q *Query) operandsOfTerm(term int) *operands {
	o := &operands{q: q}
	o.add(term)
	return o
}

// comparedBy returns only what flows into the two sides of a leaf.
func (q *Query) comparedBy(test *node) *operands {
	o := &operands{q: q, valuesOnly: true}
	o.add(test.col, test.col2, test.arg)
	return o
}

// scalarsOf returns the outermost scalar subqueries of a term, which may be -1.
func (q *Query) scalarsOf(term int) (scalars []*subquery) {
	if term < 0 {
		return nil
	}
	for _, part := range q.terms[term].sql {
		switch part := part.(type) {
		case *subquery:
			scalars = append(scalars, part)
		case int:
			scalars = append(scalars, q.scalarsOf(part)...)
		}
	}
	return scalars
}

// RuleColumns returns the columns of the query's table that its access rules read.
func (q *Query) RuleColumns() []int {
	o := &operands{q: q}
	for _, n := range q.access {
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
			o.ruled = o.ruled || part.visible != nil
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
	if n == nil || o.valuesOnly {
		return
	}
	for _, kid := range n.kids {
		o.addNode(kid)
	}
	if !n.leaf() {
		return
	}
	o.tests = append(o.tests, n)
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
