package query

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Screening divides a read, so that a policy can be asked before the expressions of where run. The
// engine reads [Bound.Candidates], asks the policy about them, and then reads [Bound.Among].

// planScreening finds the condition of the candidates. Its arguments are those of [Query.guard].
func (q *Query) planScreening(access, rest []*node) {
	if len(q.Table.Key) == 0 || !slices.ContainsFunc(rest, q.awaitsPolicy) {
		return
	}
	safe := slices.DeleteFunc(conjuncts(conjunction(rest)), q.awaitsPolicy)
	q.screening = conjunction(append(safe, access...))
}

// NeedsScreening reports whether a stored value can make the query's where fail.
func (q *Query) NeedsScreening() bool { return q.screening != nil }

// Candidates returns the read without the expressions that can fail, in the order of the query,
// which must need screening. after is [Read.After].
func (b *Bound) Candidates(limit, offset int, after row.Row) (sql string, args []any) {
	w := newWriter(b)
	w.readWhere(Read{Limit: limit, After: after}, func() { w.node(b.Query.screening) })
	w.text(" OFFSET ", strconv.Itoa(offset))
	return w.String(), w.args
}

// Among returns the whole read for the rows with some keys. It evaluates nothing for other rows.
func (b *Bound) Among(keys []row.Row) (sql string, args []any) {
	w := newWriter(b)
	w.readWhere(Read{Limit: len(keys)}, func() { w.conditionAmong(keys) })
	return w.String(), w.args
}

// awaitsPolicy is a narrower [Query.canFail]. A search or the comparison of a plain column with a
// value stays in the read of the candidates, which it keeps short.
func (q *Query) awaitsPolicy(n *node) bool {
	isPlain := func(test *node) bool {
		return test.search != nil || test.sub == nil && test.col2 < 0 && !q.hasExpression(test)
	}
	return q.canFail(n) && !n.everyLeaf(isPlain)
}

// conditionAmong tests the keys twice: once for the index, and once to fix the order of evaluation.
func (w *writer) conditionAmong(keys []row.Row) {
	w.hasKeyOf(keys)
	w.text(" AND CASE WHEN ")
	w.hasKeyOf(keys)
	w.text(" THEN ")
	w.node(w.q.where)
	w.text(" END")
}
