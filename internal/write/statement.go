package write

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
)

// orAbort keeps a write from replacing a row that its actor may not change. The clause also
// overrides OR IGNORE and OR REPLACE in the table's triggers, so it is used only where needed.
func (p *plan) orAbort() string {
	if p.replaces {
		return "OR ABORT "
	}
	return ""
}

func (p *plan) insertSQL(columns []int, values []row.Value) *builder {
	return p.plainInsertSQL(columns, values).returning()
}

// plainInsertSQL returns an INSERT without RETURNING.
func (p *plan) plainInsertSQL(columns []int, values []row.Value) *builder {
	s := &builder{t: p.table}
	s.text("INSERT ", p.orAbort(), "INTO ", s.table())
	if len(columns) == 0 {
		s.text(p.dialect().DefaultRow)
	} else {
		for i, c := range columns {
			s.text([]string{" (", ", "}[min(i, 1)], sqltext.Quote(p.table.Columns[c].Name))
		}
		s.text(") VALUES ")
		for i, v := range values {
			s.text([]string{"(", ", "}[min(i, 1)])
			s.arg(v)
		}
		s.text(")")
	}
	return s
}

// returning makes the statement return its rows, if the database can.
func (b *builder) returning() *builder {
	if !b.dialect().NoReturning {
		b.text(" RETURNING ", readableList(b.t))
	}
	return b
}

func (p *plan) updateSQL(columns []int, values []row.Value, old row.Row) *builder {
	s := p.setSQL(columns, values)
	s.where(p.key, old)
	return s
}

// setSQL returns an UPDATE without its WHERE.
func (p *plan) setSQL(columns []int, values []row.Value) *builder {
	s := &builder{t: p.table}
	s.text("UPDATE ", p.orAbort(), s.table(), " SET ")
	for i, c := range columns {
		if i > 0 {
			s.text(", ")
		}
		s.text(sqltext.Quote(p.table.Columns[c].Name), " = ", p.assigned(s, c, values[i]))
	}
	return s
}

func (p *plan) deleteSQL(old row.Row) *builder {
	s := &builder{t: p.table}
	s.text("DELETE FROM ", s.table())
	s.where(p.key, old)
	return s
}

// builder builds a statement.
type builder struct {
	strings.Builder
	t    *row.Table
	args []any
}

func (b *builder) dialect() *sqldialect.Dialect { return sqldialect.Of(b.t.Engine) }

func (b *builder) query() feed.Select { return feed.Select{Table: b.t, SQL: b.String(), Args: b.args} }

func (b *builder) command() sqltx.Statement { return sqltx.Statement{Select: b.query(), Exec: true} }

func (b *builder) text(parts ...string) {
	for _, p := range parts {
		b.WriteString(p)
	}
}

func (b *builder) table() string {
	name := b.t.Identity()
	return sqltext.QuoteTable(name)
}

func (b *builder) arg(v row.Value) { b.text(b.bind(v)) }

// bind adds an argument, and returns its placeholder.
func (b *builder) bind(v row.Value) string {
	b.args = append(b.args, sqldialect.Arg(b.t.Engine, v))
	sql := b.dialect().Placeholder(len(b.args))
	if v.Kind() == row.TimestampTZ { // also for a column without a zone
		sql += b.dialect().Cast("timestamptz")
	}
	return sql
}

// verdict adds the arguments of a query, and returns an expression for whether a row meets it.
func (b *builder) verdict(q *query.Bound) string {
	condition := q.Condition(b.args, false)
	b.args = condition.Args
	return "(" + condition.SQL + ") IS TRUE"
}

// where names the record by its key.
func (b *builder) where(key []int, record row.Row) {
	exact := exactColumns(b.t, key)
	for i, c := range key {
		name := sqltext.Quote(b.t.Columns[c].Name)
		b.text([]string{" WHERE ", " AND "}[min(i, 1)], b.dialect().Equal(b.t.Columns[c].Type, name, b.bind(record[c])))
		if exact.Has(c) { // With both tests, an index of either collation finds the row.
			b.text(" AND ", name, exact.Collate(c), " = ")
			b.arg(record[c])
		}
	}
}
