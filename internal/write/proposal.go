package write

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// proposal is the row that an insert or an update would store if no trigger changed it. The
// database computes it with a SELECT, so that values are converted and compared as those of the
// table are. It has only the columns that were asked for, and those that they are generated from.
type proposal struct {
	*plan
	origins *origins
	given   map[int]row.Value // by the statement
	key     []row.Value       // of the row to update; nil for an insert

	plain     []int // columns that are given, stored or defaulted
	generated []int // each after those that it reads
}

// inputsOf returns the columns that a generated column may read.
func (p *proposal) inputsOf(column int) (inputs []int) {
	tokens := sqltext.Significant(p.origins.columns[column].SQL, sqltext.DialectOf(p.table.Engine))
	for i, c := range p.table.Columns {
		// A name may also be that of a function, so only columns that can be inputs count.
		possible := i != column && (p.origins.columns[column].ReadsGenerated || !p.origins.columns[i].Generated)
		if possible && slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Names(c.Name) }) {
			inputs = append(inputs, i)
		}
	}
	return inputs
}

// closure returns columns with all that they are generated from, each after its inputs.
func (p *proposal) closure(columns []int) (all []int) {
	visited := map[int]bool{}
	var visit func(column int)
	visit = func(column int) {
		if visited[column] {
			return
		}
		visited[column] = true
		if p.origins.columns[column].Generated {
			for _, input := range p.inputsOf(column) {
				visit(input)
			}
		}
		all = append(all, column)
	}
	for _, column := range columns {
		visit(column)
	}
	return all
}

// changes reports whether the statement may give one of the columns a new value.
func (p *proposal) changes(columns ...int) bool {
	return p.key == nil || slices.ContainsFunc(p.closure(columns), func(c int) bool {
		_, given := p.given[c]
		return given || p.origins.columns[c].Generated && p.origins.columns[c].SQL == ""
	})
}

// include adds columns to the row.
func (p *proposal) include(columns []int) {
	for _, c := range p.closure(columns) {
		if p.origins.columns[c].Generated && p.changes(c) {
			p.generated = append(p.generated, c)
		} else {
			p.plain = append(p.plain, c)
		}
	}
}

// uncertain returns those of the columns, and of their inputs, for which the database may store
// another value than the proposed one even without a trigger.
func (p *proposal) uncertain(columns []int) []int {
	return slices.DeleteFunc(p.closure(columns), func(c int) bool {
		v, given := p.given[c]
		switch column := p.table.Columns[c]; {
		case given:
			return !(v.IsNull() && p.origins.columns[c].ReplacesNull)
		case p.key != nil && column.Unreadable:
			return false
		}
		return !p.origins.columns[c].Varies || !p.changes(c)
	})
}

// certain reports whether the stored row will have the proposed values in the columns.
// Without RETURNING that is assumed, and verified after the write.
func (p *proposal) certain(columns []int) bool {
	if p.dialect().NoReturning {
		return true
	}
	return len(columns) == 0 || len(p.origins.triggers) == 0 && len(p.uncertain(columns)) == 0
}

// selectList returns all columns of the table, with NULL for those that the row does not have.
func (p *proposal) selectList() string {
	list := slices.Repeat([]string{"NULL"}, len(p.table.Columns))
	for _, c := range slices.Concat(p.plain, p.generated) {
		list[c] = sqltext.Quote(p.table.Columns[c].Name)
		if t := p.table.Columns[c].Type; t.Kind == row.Enum && p.dialect().NumberedEnums {
			list[c] = sqldialect.LabelAt(t, list[c])
		}
	}
	return strings.Join(list, ", ")
}

// relation writes the row as a subquery that has the name of the table.
func (p *proposal) relation(s *builder) {
	alias := " AS " + sqltext.Quote(p.table.Identity().Table)
	for _, c := range slices.Backward(p.generated) {
		s.text("(SELECT *, ", p.stored(s, c, p.origins.columns[c].SQL), " AS ", sqltext.Quote(p.table.Columns[c].Name), " FROM ")
	}
	s.text("(SELECT 1 AS _tidewire_row")
	for _, c := range p.plain {
		name := sqltext.Quote(p.table.Columns[c].Name)
		v, given := p.given[c]
		switch {
		case given:
			s.text(", ", p.stored(s, c, p.assigned(s, c, v)), " AS ", name)
		case p.key == nil:
			s.text(", ", p.stored(s, c, p.origins.columns[c].SQL), " AS ", name)
		case p.table.Columns[c].Unreadable:
			s.text(", ", p.stored(s, c, ""), " AS ", name)
		default:
			s.text(", ", name)
		}
	}
	if p.key != nil {
		record := updated(make(row.Row, len(p.table.Columns)), p.plan.key, p.key)
		s.text(" FROM ", s.table())
		s.where(p.plan.key, record)
	}
	s.text(strings.Repeat(")"+alias, len(p.generated)+1))
}

// stored converts an expression as storing it in a column does. An empty one stands for NULL.
func (p *proposal) stored(s *builder, column int, sql string) string {
	c := p.table.Columns[column]
	if p.dialect().DynamicTypes {
		return withAffinity(sql, c.Type.Affinity)
	}
	if !p.dialect().TypedParams {
		return p.origins.columns[column].Converted(cmp.Or(sql, "NULL"))
	}
	// This NULL has the column's type and collation, and passes a domain's NOT NULL.
	null := "(NULL::" + s.table() + ")." + sqltext.Quote(c.Name)
	if sql == "" {
		return null
	}
	if cast := p.origins.columns[column].Cast; cast != "" {
		sql = "CAST(" + sql + " AS " + cast + ")"
	}
	return "COALESCE(" + sql + ", " + null + ")"
}

// withAffinity applies a SQLite column's affinity. Unlike CAST, that leaves other values as they
// are.
func withAffinity(sql string, affinity row.Affinity) string {
	if sql == "" {
		return "NULL"
	}
	conversion := "@"
	switch {
	case affinity == row.AffinityText:
		conversion = "CASE WHEN typeof(@) = 'blob' THEN @ ELSE CAST(@ AS TEXT) END"
	case affinity == row.AffinityReal:
		conversion = "CASE WHEN CAST(@ AS NUMERIC) = @ THEN CAST(@ AS REAL) ELSE @ END"
	case affinity.Number():
		conversion = "CASE WHEN CAST(@ AS INTEGER) = @ THEN CAST(@ AS INTEGER) WHEN CAST(@ AS REAL) = @ THEN CAST(@ AS REAL) ELSE @ END"
	}
	return strings.ReplaceAll(conversion, "@", "(+("+sql+"\n))") // a default may end in a comment
}
