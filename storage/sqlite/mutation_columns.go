package sqlite

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// Signature describes a statement of a mutation without running it.
func (d *Database) Signature(ctx context.Context, sql string) (s sqltx.Signature, err error) {
	err = d.write(ctx, func() error {
		s, err = d.writer.signature(sql)
		return err
	})
	return s, err
}

// Signature implements [sqltx.Querier].
func (tx *writeTx) Signature(_ context.Context, sql string) (sqltx.Signature, error) {
	return tx.c.signature(sql)
}

func (c *conn) signature(sql string) (out sqltx.Signature, err error) {
	err = c.withStatement(sql, func(s *statement) error {
		for i := range s.ColumnCount() {
			column, err := c.storedColumn(s.ColumnTableName(i), s.ColumnOriginName(i))
			if err != nil {
				return err
			}
			column.Name, column.Type = s.ColumnName(i), row.SQLiteType(s.ColumnDeclType(i), "BINARY", false)
			out.Columns = append(out.Columns, column)
		}
		return nil
	})
	return out, err
}

func (c *conn) withStatement(sql string, f func(*statement) error) error {
	return misfit(c.withTexts(sql, func() error {
		stmt, _, err := c.Prepare(sql)
		if err != nil {
			return err
		}
		defer func() { _ = stmt.Close() }() // repeats the error of the last step
		return f(&statement{Stmt: stmt})
	}))
}

// storedColumn returns the zero value if there is no such column.
func (c *conn) storedColumn(table, name string) (out sqltx.Column, err error) {
	found, err := c.all(`SELECT pk, "notnull" FROM pragma_table_xinfo(?) WHERE name = ?`, table, name)
	if len(found) > 0 {
		out = sqltx.Column{Table: row.Name{Schema: "main", Table: table}, Origin: name, Key: found[0][0].Bool()}
		out.NotNull = out.Key || found[0][1].Bool()
	}
	return out, err
}

// Each implements [sqltx.Querier].
func (tx *writeTx) Each(_ context.Context, q feed.Select, to rowstream.Sink) error {
	return tx.withColumns(tx.c.withStatement(q.SQL, func(s *statement) error {
		if err := s.bind(q.Args); err != nil {
			return err
		}
		return s.stream(to)
	}))
}

var constrained = regexp.MustCompile(`(?:(?:UNIQUE|NOT NULL) constraint failed:|value in \w+ column) (.+)`)

// withColumns adds the columns that SQLite names in the error of a constraint. It names none for a
// foreign key, a CHECK or an index on expressions.
func (tx *writeTx) withColumns(err error) error {
	if !errors.Is(err, sqlite3.CONSTRAINT) {
		return err
	}
	v := &sqltx.Violation{Err: err}
	if m := constrained.FindStringSubmatch(err.Error()); m != nil {
		for name := range strings.SplitSeq(m[1], ", ") {
			table, name, _ := strings.Cut(name, ".")
			if c, err := tx.c.storedColumn(table, name); err == nil && c.Origin != "" {
				v.Columns = append(v.Columns, c)
			}
		}
	}
	return v
}
