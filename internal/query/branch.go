package query

import (
	"cmp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Branch is the read for one input, as a part of a UNION ALL.
type Branch struct {
	// Rows is the statement without its first word SELECT, and without its limit.
	Rows string
	Args []any
	// Limit is the number of rows. Zero means all.
	Limit int
	// Order has the keys that sort the rows of one input in the union, each after a comma.
	Order string
}

// Branch returns the read of at most limit rows. ok is false unless the database reads batches by
// UNION ALL, and separate statements would be worse.
func (b *Bound) Branch(limit int) (_ Branch, ok bool) {
	q := b.Query
	if !q.inUnions || !q.dialect().UnionBatches || q.sortsByTerm(q.order) {
		return Branch{}, false
	}
	w := newWriter(b)
	w.branch = true
	w.read(Read{Limit: limit})
	if len(w.args) == 0 {
		return Branch{}, false
	}
	branch := Branch{Rows: w.String(), Args: w.args, Limit: cmp.Or(limit, q.Definition.Limit)}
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
