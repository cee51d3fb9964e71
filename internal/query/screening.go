package query

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/plans"
)

// planScreening sets [plans.Query.Screening]. Its arguments are those of [Query.guard].
func (q *Query) planScreening(access, rest []*node) {
	if len(q.Table.Key) == 0 || !slices.ContainsFunc(rest, q.awaitsPolicy) {
		return
	}
	safe := slices.DeleteFunc(conjuncts(conjunction(rest)), q.awaitsPolicy)
	candidates := conjunction(append(safe, access...))
	plans.Of(q).Screening = &plans.Screening{
		Candidates: func(bound any, limit, offset int, after row.Row) (string, []any) {
			w := newWriter(bound.(*Bound))
			w.readWhere(Read{Limit: limit, After: after}, func() { w.node(candidates) })
			w.text(" OFFSET ", strconv.Itoa(offset))
			return w.String(), w.args
		},
		Among: func(bound any, keys []row.Row) (string, []any) {
			w := newWriter(bound.(*Bound))
			w.readWhere(Read{Limit: len(keys)}, func() { w.conditionAmong(keys) })
			return w.String(), w.args
		},
	}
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
