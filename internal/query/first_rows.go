package query

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Without an incremental sort, no index serves an order that ends with the bytes of a text key. So
// the newest 20 rows would be sorted out of all. The statement first finds out how far they reach:
//
//	… AND at >= coalesce((SELECT at FROM t WHERE … ORDER BY at DESC LIMIT 19, 1), the minimum)
//
// An index on at serves both parts, and only those rows and their ties are sorted.

// canBoundFirstRows reports whether a read of the first rows needs such a bound, and can have one.
func (w *writer) canBoundFirstRows() bool {
	q := w.q
	if !q.dialect().NoIncrementalSort || w.lock || len(q.order) < 2 || q.sources[0].derived != nil || q.isKeyed() {
		return false
	}
	first := q.order[0]
	endsInBytes := slices.ContainsFunc(q.order[1:], func(k row.OrderKey) bool { return k.Bytes })
	if !endsInBytes || first.Bytes || q.isTerm(first) || w.movesNulls(first) {
		return false
	}
	switch q.terms[first.Column].Type.Kind {
	case row.Int, row.Timestamp, row.TimestampTZ, row.Date:
		return true
	}
	return false
}

// boundFirstRows writes the bound. rows is the FROM and the WHERE of the read.
func (w *writer) boundFirstRows(rows string, limit int) {
	first := w.q.order[0]
	column := w.columnSQL(first.Column)
	operator, end := " <= ", int64(row.Infinity)
	if first.Desc {
		operator, end = " >= ", row.NegInfinity
	}
	t, farthest := w.q.terms[first.Column].Type, row.TimestampValue(end)
	if t.Kind == row.Int {
		farthest = row.IntValue(end)
	}
	w.text(" AND (", column, operator, "coalesce((SELECT ", column, rows, " ORDER BY ")
	w.orderKeys(w.q.order[:1], 0)
	w.text(" LIMIT ", strconv.Itoa(limit-1), ", 1), ", w.placeholder(farthest, t), ")")
	if !w.q.terms[first.Column].NotNull {
		w.text(" OR ", column, " IS NULL")
	}
	w.text(")")
}
