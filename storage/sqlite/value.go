package sqlite

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// bind binds values to the parameters. A value is a [row.Value] of a kind that SQLite has, or of a
// usual Go type. SQLite stores NaN as NULL.
func (s *statement) bind(args []any) error {
	if n := s.BindCount(); n != len(args) {
		return fmt.Errorf("%d values for %d parameters", len(args), n)
	}
	for i, v := range args {
		if err := s.bindOne(i+1, v); err != nil {
			return fmt.Errorf("parameter %d: %w", i+1, err)
		}
	}
	return nil
}

func (s *statement) bindOne(i int, v any) error {
	switch v := v.(type) {
	case nil:
		return s.BindNull(i)
	case bool:
		return s.BindBool(i, v)
	case int:
		return s.BindInt(i, v)
	case int64:
		return s.BindInt64(i, v)
	case float64:
		return s.BindFloat(i, v)
	case string:
		return s.BindText(i, v)
	case []byte:
		if v == nil {
			return s.BindNull(i)
		}
		return s.BindBlob(i, v)
	case row.Value:
		switch v.Kind() {
		case row.Null:
			return s.BindNull(i)
		case row.Bool:
			return s.BindBool(i, v.Bool())
		case row.Int:
			return s.BindInt64(i, v.Int())
		case row.Float:
			return s.BindFloat(i, v.Float())
		case row.Text:
			return s.BindText(i, v.Text())
		case row.Bytes:
			return s.BindBlob(i, append([]byte{}, v.Text()...))
		}
		return fmt.Errorf("SQLite has no values of kind %s", v.Kind())
	}
	return fmt.Errorf("SQLite has no values of type %T", v)
}

// cells returns the values of n successive columns, beginning with first.
func (s *statement) cells(first, n int) row.Row {
	r, _ := s.cellsWithin(first, n, math.MaxInt)
	return r
}

// cellsWithin is [statement.cells], but copies no more than room bytes of texts and blobs.
func (s *statement) cellsWithin(first, n, room int) (r row.Row, fits bool) {
	r = make(row.Row, n)
	for i := range r {
		switch c := first + i; s.ColumnType(c) {
		case sqlite3.INTEGER:
			r[i] = row.IntValue(s.ColumnInt64(c))
		case sqlite3.FLOAT:
			r[i] = row.FloatValue(s.ColumnFloat(c))
		case sqlite3.TEXT:
			text := s.ColumnRawText(c)
			if len(text) > room {
				return nil, false
			}
			r[i] = row.TextValue(string(text))
			room -= len(text)
		case sqlite3.BLOB:
			blob := s.ColumnRawBlob(c)
			if len(blob) > room {
				return nil, false
			}
			r[i] = row.BytesValue(blob)
			room -= len(blob)
		}
	}
	return r, true
}

// rows returns all rows of a query.
func (s *statement) rows() (out []row.Row, err error) {
	err = s.stream(rowstream.All(&out))
	return out, err
}

// all prepares a query, runs it and returns its rows.
func (c *conn) all(sql string, args ...any) ([]row.Row, error) {
	stmt, _, err := c.Prepare(sql)
	if err != nil {
		return nil, err
	}
	s := &statement{Stmt: stmt}
	defer func() { _ = s.Close() }() // repeats the error of the last step, which rows returns
	if err := s.bind(args); err != nil {
		return nil, err
	}
	return s.rows()
}

// run prepares a statement and runs it.
func (c *conn) run(sql string, args ...any) error {
	_, err := c.all(sql, args...)
	return err
}

// withTexts runs f, which runs a statement. SQLite takes "…" for a text where no column has that
// name, and triggers that other programs have made may rely on it. Here it does not: after a column
// was renamed, its old name would be a text. So f runs again with such texts if only a trigger has
// them.
func (c *conn) withTexts(sql string, f func() error) error {
	err := f()
	if err == nil || !strings.Contains(err.Error(), "string literal in single-quotes") || c.prepares(sql) != nil {
		return err
	}
	if err := c.turn(sqlite3.DBCONFIG_DQS_DML, true); err != nil {
		return err
	}
	return errors.Join(f(), c.turn(sqlite3.DBCONFIG_DQS_DML, false))
}

// prepares returns what is wrong with a statement itself, whatever triggers it fires.
func (c *conn) prepares(sql string) error {
	if err := c.turn(sqlite3.DBCONFIG_ENABLE_TRIGGER, false); err != nil {
		return err
	}
	stmt, rest, err := c.Prepare(sql)
	if err == nil {
		err = stmt.Close()
	}
	if strings.TrimSpace(rest) != "" {
		err = errors.Join(err, errSeveral)
	}
	return errors.Join(err, c.turn(sqlite3.DBCONFIG_ENABLE_TRIGGER, true))
}

func (c *conn) turn(what sqlite3.DBConfig, on bool) error {
	_, err := c.Config(what, on)
	return err
}

// errSeveral means that a text has more than one statement.
var errSeveral = errors.New("more than one statement: give each an entry of its own")

// atomically runs f in a transaction, which begins with the given statement. It commits if f
// returns nil.
func (c *conn) atomically(begin string, f func() error) (err error) {
	if err := c.Exec(begin); err != nil {
		return err
	}
	defer c.rollback()
	if err := f(); err != nil {
		return err
	}
	return c.Exec("COMMIT")
}

// rollback ends a transaction, if there is one. There is none afterwards, even if it fails.
func (c *conn) rollback() {
	if !c.GetAutocommit() {
		old := c.SetInterrupt(background)
		_ = c.Exec("ROLLBACK")
		c.SetInterrupt(old)
	}
}
