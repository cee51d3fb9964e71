package query

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/live/row"
)

// Without an incremental sort, no index serves an order that ends with the bytes of a text key. So
// the newest 20 rows would be sorted out of all. The statement first finds out how far they reach:
//
//	… AND at >= (SELECT min(_reach) FROM
//		(SELECT at AS _reach FROM t WHERE … ORDER BY at DESC LIMIT 20) AS _first)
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
	switch q.terms[first.Column].Type.Kind { // min and max agree with the order of these kinds.
	case row.Int, row.Float, row.Numeric, row.Text, row.Timestamp, row.TimestampTZ, row.Date:
		return true
	}
	return false
}

// boundFirstRows writes the bound. rows is the FROM and the WHERE of the read.
func (w *writer) boundFirstRows(rows string, limit int) {
	first := w.q.order[0]
	column := w.columnSQL(first.Column)
	operator, extreme := " <= ", "max"
	if first.Desc {
		operator, extreme = " >= ", "min"
	}
	w.text(" AND (", column, operator, "(SELECT ", extreme, "(_reach) FROM (SELECT ", column, " AS _reach", rows, " ORDER BY ")
	w.orderKeys(w.q.order[:1], 0)
	w.text(" LIMIT ", strconv.Itoa(limit), ") AS _first)")
	if !w.q.terms[first.Column].NotNull {
		w.text(" OR ", column, " IS NULL")
	}
	w.text(")")
}
