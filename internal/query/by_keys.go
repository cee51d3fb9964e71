package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// ByKeys returns a statement for the present versions of some rows of the query's table, whatever
// its predicate says. It selects NULL for all columns but the given ones and the key.
func (q *Query) ByKeys(rows []row.Row, columns row.Mask) (sql string, args []any) {
	t := q.Table
	for _, k := range t.Key {
		columns = columns.With(k)
	}
	w := &writer{q: &Query{Table: t, Reads: columns, sparse: true, terms: q.terms}}
	w.text("SELECT ")
	w.selectList()
	w.text(" FROM ")
	w.table(q.sources[0])
	w.text(" WHERE ")
	w.hasKeyOf(rows)
	return w.String(), w.args
}

// hasKeyOf writes the test that a row has the key of one of some others.
func (w *writer) hasKeyOf(rows []row.Row) {
	if w.q.dialect().StrictSubqueries {
		w.among(w.q.Table.Key, padded(keysOf(w.q.Table, rows)), false, false)
		return
	}
	w.text("(")
	w.ownKey()
	w.text(") IN (SELECT * FROM ")
	isArray := func(column int) bool { return w.q.Table.Columns[column].Type.Kind == row.Array }
	switch {
	case !w.q.dialect().ArrayParams:
		w.keysAsValues(rows)
	case slices.ContainsFunc(w.q.Table.Key, isArray): // PostgreSQL has no arrays of arrays.
		w.keysAsValues(rows)
		w.text(" AS _keys")
	default:
		w.keysAsArrays(rows)
	}
	w.text(")")
}

// keysOf returns the values of each row's key.
func keysOf(t *row.Table, rows []row.Row) []row.Row {
	keys := make([]row.Row, len(rows))
	for i, r := range rows {
		for _, k := range t.Key {
			keys[i] = append(keys[i], r[k])
		}
	}
	return keys
}

func (w *writer) keysAsValues(rows []row.Row) {
	t := w.q.Table
	w.text("(VALUES ")
	for i, r := range rows {
		w.text(strings.Repeat(", ", min(i, 1)), "(")
		for at, k := range t.Key {
			w.text(strings.Repeat(", ", min(at, 1)))
			w.value(r[k], t.Columns[k].Type, false)
		}
		w.text(")")
	}
	w.text(")")
}

func (w *writer) keysAsArrays(rows []row.Row) {
	t := w.q.Table
	values := make([]row.Value, len(rows))
	w.text("unnest(")
	for at, k := range t.Key {
		for i, r := range rows {
			values[i] = r[k]
		}
		w.text(strings.Repeat(", ", min(at, 1)))
		w.cast(ArrayText(values), cellCast(t.Columns[k].Type)+"[]", false)
	}
	w.text(")")
}
