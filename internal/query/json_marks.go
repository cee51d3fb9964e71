package query

import (
	"slices"
	"strconv"
	"strings"
)

// MarkedPredicate is [Query.Predicate] with the marks that let a client compare a result with
// another query: the fields Rule, ID, Reads and Filter of [PredicateNode].
//
// declared is the query without a client's filter, or nil if that is unknown. Its subqueries come
// first in the predicate, and their IDs are prefix followed by their position among them.
func (q *Query) MarkedPredicate(declared *Query, prefix string) *Predicate {
	ofRule := q.entityRuleLeaves()
	declaredSubqueries := 0
	if declared != nil {
		declared.markedTree(declared.where, func(_ *node, leaf *PredicateNode) {
			if leaf.isSubquery() {
				declaredSubqueries++
			}
		})
	}
	position := 0
	return q.predicate(func(n *node, leaf *PredicateNode) {
		switch {
		case leaf.Op == opNames[opConst]:
		case ofRule[n]:
			leaf.Rule = true
		case leaf.isSubquery() && position < declaredSubqueries:
			leaf.ID = prefix + strconv.Itoa(position)
			leaf.Reads = q.inputsReadBy(n)
			position++
		case leaf.isSubquery():
			leaf.Filter = true
		}
	})
}

func (n *PredicateNode) isSubquery() bool {
	return n.Op == opNames[opExists] || n.Op == opNames[opNotExists]
}

// entityRuleLeaves returns the tests that come from the rule of the query's entity. It returns none
// for a query with a rule of its own, whose result a client never compares with another.
func (q *Query) entityRuleLeaves() map[*node]bool {
	leaves := map[*node]bool{}
	if q.Definition.Visible != "" {
		return leaves
	}
	for _, rule := range q.accessRules {
		rule.where.everyLeaf(func(n *node) bool {
			leaves[n] = true
			return true
		})
	}
	return leaves
}

// inputsReadBy returns the names of the inputs on which a test depends, at any depth. It leaves out
// the actor's attributes, which are the same for all queries of a client.
func (q *Query) inputsReadBy(n *node) []string {
	r := inputReader{q: q}
	r.node(n)
	names := slices.DeleteFunc(r.names, func(name string) bool { return name == "" || strings.HasPrefix(name, actorPrefix) })
	slices.Sort(names)
	return slices.Compact(names)
}

// inputReader collects the parameters of a condition. A constant adds an empty name.
type inputReader struct {
	q     *Query
	names []string
}

func (r *inputReader) node(n *node) {
	for _, kid := range n.kids {
		r.node(kid)
	}
	if !n.leaf() {
		return
	}
	r.names = append(r.names, n.arg.param)
	for _, a := range n.list {
		r.names = append(r.names, a.param)
	}
	if n.search != nil {
		r.names = append(r.names, n.search.Param)
	}
	r.term(n.col)
	r.term(n.col2)
	if n.sub != nil {
		r.subquery(n.sub)
	}
}

func (r *inputReader) subquery(sub *subquery) {
	r.node(sub.where)
	r.term(sub.result)
	if sub.link != nil {
		r.node(sub.link)
	}
}

// term adds the parameters of an expression. A stored column has none.
func (r *inputReader) term(i int) {
	if i < 0 {
		return
	}
	for _, part := range r.q.terms[i].sql {
		switch part := part.(type) {
		case int:
			r.term(part)
		case arg:
			r.names = append(r.names, part.param)
		case listArg:
			r.names = append(r.names, part.param)
		case *subquery:
			r.subquery(part)
		}
	}
}
