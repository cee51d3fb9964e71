package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

func (n *node) everyLeaf(f func(*node) bool) bool {
	if n.leaf() {
		return f(n)
	}
	return !slices.ContainsFunc(n.kids, func(k *node) bool { return !k.everyLeaf(f) })
}

// ExactFilter reports whether [Bound.Match] decides the predicate without the database.
func (q *Query) ExactFilter() bool {
	return q.where.everyLeaf(func(n *node) bool { return n.exact })
}

// SameOrder reports whether two rows have known, identical values in all columns of the order.
func (q *Query) SameOrder(a, b row.Row) bool {
	return !slices.ContainsFunc(q.order, func(k row.OrderKey) bool {
		if q.isTerm(k) { // it is computed from columns of Filter
			return !a.Complete(q.Filter) || q.Filter.Differs(a, b)
		}
		return a[k.Column] != b[k.Column] || a[k.Column].Kind() == row.Absent
	})
}

// Evaluable reports whether [Bound.Evaluate] may be used: the database is PostgreSQL, and the
// predicate is known to depend on the row and the input alone.
func (q *Query) Evaluable() bool {
	return q.dialect().ArrayParams && len(q.sources) == 1 && q.Definition.Every == 0 && !q.sortsByTerm(q.order) &&
		q.where.everyLeaf(func(n *node) bool { return n.exact || n.op <= opNotContains })
}

// Candidate is a row for which [Bound.Match] is true.
type Candidate struct {
	Row row.Row
	// Matches means that the row is already known to satisfy the whole predicate.
	Matches bool
}

// Evaluate returns a statement that applies the query to the given rows instead of the table's. It
// selects the numbers of the rows that match, counted from 1. If only the database knows the order,
// they come in that order, and equal rows by their numbers.
func (b *Bound) Evaluate(rows []Candidate) Statement {
	q, w := b.Query, newWriter(b)
	filter := slices.ContainsFunc(rows, func(c Candidate) bool { return !c.Matches })
	var names, casts, arrays, aliases []string
	array := func(name, cast string, cell func(Candidate) row.Value) {
		w.args = append(w.args, cellArray(rows, cell))
		n := strconv.Itoa(len(w.args))
		names, casts = append(names, name), append(casts, "a"+n+"::"+cast)
		arrays, aliases = append(arrays, "$"+n+"::text[]"), append(aliases, "a"+n)
	}
	number, matches := q.unusedName("n"), q.unusedName("matches")
	array("TRUE AS "+matches, "boolean", func(c Candidate) row.Value { return row.BoolValue(c.Matches) })
	for i, col := range q.Table.Columns {
		sorts := q.Order == nil && slices.ContainsFunc(q.order, func(k row.OrderKey) bool { return k.Column == i })
		if sorts || filter && q.Filter.Has(i) {
			array(sqltext.Quote(col.Name), cellCast(col.Type), func(c Candidate) row.Value {
				if c.Matches && !sorts {
					return row.Value{}
				}
				return c.Row[i]
			})
		}
	}
	// The empty branch of the union gives the values the collations of the table's columns.
	table := sqltext.Quote(q.Table.Identity().Table)
	w.text("SELECT ", number, " FROM (SELECT 0::bigint AS ", number, ", ", strings.Join(names, ", "),
		" FROM ", sqltext.Quote(q.Table.Schema), ".", table, " WHERE FALSE UNION ALL SELECT n, ", strings.Join(casts, ", "),
		" FROM unnest(", strings.Join(arrays, ", "), ") WITH ORDINALITY AS u(", strings.Join(aliases, ", "), ", n)) AS ", table)
	if filter {
		w.text(" WHERE ", matches, " OR ")
		w.node(q.where)
	}
	if q.Order == nil {
		w.text(" ORDER BY ")
		w.order()
		w.text(", ", number)
	}
	return Statement{SQL: w.String(), Args: w.args}
}

// unusedName returns a quoted name that no column has.
func (q *Query) unusedName(name string) string {
	for q.Table.Column(name) >= 0 {
		name += "_"
	}
	return sqltext.Quote(name)
}

// cellCast returns the type as which a stored value behaves as it does in its column.
func cellCast(t row.Type) string {
	switch {
	case t.Kind == row.Int && t.Bits == 16:
		return "smallint"
	case t.Kind == row.Int && t.Bits == 32:
		return "integer"
	case t.Kind == row.Float && t.Bits == 32:
		return "real"
	case t.Kind == row.JSON && t.Name == "json":
		return "json"
	}
	return castName(t)
}

// cellArray writes one cell of each row as a PostgreSQL array.
func cellArray(rows []Candidate, cell func(Candidate) row.Value) string {
	out, text := append(make([]byte, 0, 16*len(rows)+2), '{'), []byte(nil)
	for i, r := range rows {
		if i > 0 {
			out = append(out, ',')
		}
		v := cell(r)
		if v.IsNull() {
			out = append(out, "NULL"...)
			continue
		}
		out, text = append(out, '"'), row.AppendText(text[:0], v)
		for _, c := range text {
			if c == '"' || c == '\\' {
				out = append(out, '\\')
			}
			out = append(out, c)
		}
		out = append(out, '"')
	}
	return string(append(out, '}'))
}
