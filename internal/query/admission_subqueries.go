package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// A query finds its rows by its inputs. Without them, the subquery of
//
//	id IN (SELECT doc FROM links WHERE code = $code)
//
// selects a whole table. An admission therefore reads it from the side of the outer row.

// directSubqueries is called while a condition still has its inputs. A subquery that only the actor
// narrows stays as it is, since the query's own indexes serve it.
func (c *compiler) directSubqueries(n *node) {
	for _, kid := range n.kids {
		c.directSubqueries(kid)
	}
	if n.op != opExists {
		return
	}
	sub, read := n.sub, c.q.operandsOf(n)
	c.directSubqueries(sub.where)
	isPlain := sub.aggregate == "" && sub.first == nil && sub.sources[0].derived == nil
	isUnbounded := read.inputs != nil || !read.actor
	sub.fromOutside = isPlain && isUnbounded && sub.link != nil && sub.link.col2 >= 0 && !c.q.hasExpression(sub.link)
}

// listedKeys returns the test of the keys if a statement on SQLite has several, or nil. Without an
// index, SQLite would scan the table of an EXISTS once for each.
func (w *writer) listedKeys() *node {
	var tests []*node
	hasSeveral := false
	for _, n := range conjuncts(w.q.where) {
		if strings.HasPrefix(n.arg.param, KeysParam) && !w.q.dialect().ArrayParams {
			values, _, _ := w.inputOf(n.arg).list(n.arg) // Bind has checked it.
			hasSeveral = hasSeveral || len(values) > 1
			tests = append(tests, n)
		}
	}
	if !hasSeveral {
		return nil
	}
	return conjunction(tests)
}

// amongRecords limits the subquery of an IN to the values that the listed records have. That takes
// one scan at most, and none with an index.
func (w *writer) amongRecords(link *node) {
	keys, outer, inner := w.listedKeys(), w.q.terms[link.col], w.q.terms[link.col2]
	if keys == nil || outer.source.index != 0 || outer.Type.Collation != inner.Type.Collation {
		return
	}
	w.text(" AND ")
	w.column(link.col2)
	w.text(" IN (SELECT ")
	w.column(link.col)
	w.text(" FROM ")
	w.table(outer.source)
	w.text(" WHERE ")
	w.unguarded(keys)
	w.text(")")
}

// lookupsFromRecord follows the joins of a condition outward from the record. It leaves out the
// joins of access rules, which have no inputs and are read as the query itself reads them.
func (c *compiler) lookupsFromRecord(where *node) (lookups []sqlinfo.Lookup) {
	q := c.q
	reached := q.pathOf(where).sources[:1:1]
	for i := 0; i < len(reached); i++ {
		for _, next := range q.sources {
			lookup := sqlinfo.Lookup{Table: next.table, For: "responses of mutations"}
			for _, sides := range q.joinedTerms(where) {
				if q.terms[sides[0]].source == reached[i] && q.terms[sides[1]].source == next {
					lookup.Equal = distinct(append(lookup.Equal, sides[1]-next.base))
				}
			}
			if lookup.Equal == nil || next.derived != nil || slices.Contains(reached, next) {
				continue
			}
			reached = append(reached, next)
			if slices.ContainsFunc(lookup.Equal, next.named.Has) {
				lookups = append(lookups, lookup)
			}
		}
	}
	return lookups
}
