package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Condition returns the predicate as an expression over the query's table, for a statement that
// has the given arguments so far. lock is as in [Read].
func (b *Bound) Condition(args []any, lock bool) Statement {
	w := newWriter(b)
	w.single = true
	w.args, w.lock = slices.Clone(args), lock
	w.node(b.Query.where)
	return Statement{w.String(), w.args}
}

// TestSQLite returns a statement that selects a row, which need not be in the table, if it matches.
func (b *Bound) TestSQLite(r row.Row) Statement {
	w := newWriter(b)
	w.single = true
	for i, c := range b.Query.Table.Columns {
		w.text([]string{"SELECT * FROM (SELECT ", ", "}[min(i, 1)])
		before, after := "", "" // a cast that changes nothing gives the value its column's affinity
		switch kind := r[i].Kind(); {
		case kind == row.Text && c.Type.Affinity == row.AffinityText:
			before, after = "CAST(", " AS TEXT)"
		case (kind == row.Int || kind == row.Float) && c.Type.Affinity.Number():
			before, after = "CAST(", " AS NUMERIC)"
		}
		w.text(before)
		w.value(r[i], c.Type, false)
		w.text(after, map[row.Collation]string{row.NoCase: " COLLATE NOCASE", row.RTrim: " COLLATE RTRIM"}[c.Type.Collation], " AS ", sqltext.Quote(c.Name))
	}
	w.text(") AS ", sqltext.Quote(b.Query.Table.Table), " WHERE ")
	w.node(b.Query.where)
	return Statement{w.String(), w.args}
}
