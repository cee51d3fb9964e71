package query

import (
	"cmp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/plans"
)

// branchOf implements [plans.Query.Branch].
func branchOf(bound any, limit int) (_ plans.Branch, ok bool) {
	b := bound.(*Bound)
	q := b.Query
	if !q.dialect().UnionBatches || q.sortsByTerm(q.order) {
		return plans.Branch{}, false
	}
	w := newWriter(b)
	w.branch = true
	w.read(Read{Limit: limit})
	if len(w.args) == 0 {
		return plans.Branch{}, false
	}
	branch := plans.Branch{Rows: w.String(), Args: w.args, Limit: cmp.Or(limit, q.Definition.Limit)}
	w.Reset()
	for _, k := range q.order {
		w.text(", ")
		w.unionKey(k)
	}
	branch.Order = w.String()
	return branch, true
}

// unionKey writes a key of the order for the result of a UNION, in which an enum is a mere text.
func (w *writer) unionKey(k row.OrderKey) {
	t := w.q.terms[k.Column].Type
	if t.Kind != row.Enum {
		w.orderKeys([]row.OrderKey{k}, 0)
		return
	}
	w.placeNulls(k)
	w.text("field(", w.columnSQL(k.Column), ", ", labelsOf(t), ")", strings.Repeat(" DESC", bit(k.Desc)))
}
