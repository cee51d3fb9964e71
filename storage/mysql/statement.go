package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// maxPrepared bounds the prepared statements of a connection. The server has one limit for all its
// clients, of 16,382 by default, and the application needs its share.
const maxPrepared = 100

// prepared is a statement that the server has parsed. Every read is prepared, because the text
// protocol rounds a FLOAT to six digits.
type prepared struct {
	*sql.Stmt
	order   []int  // the index of the argument for each question mark
	lastUse uint64 // see conn.uses
	// takesTime has an element for each question mark, as of typedAt: see [Database.timePlaces].
	takesTime []bool
	typedAt   time.Time
	typedIn   uint64 // the number of the stream at that time
}

// rewrite makes numbered parameters positional, and replaces the schema "public" by a database. It
// also returns the index of the argument for each parameter.
func rewrite(text, database string) (string, []int) {
	var out strings.Builder
	var order []int
	copied := 0
	replace := func(t sqltext.Token, with string) {
		out.WriteString(text[copied:t.Pos])
		out.WriteString(with)
		copied = t.End()
	}
	tokens := sqltext.Significant(text, sqltext.SQLite)
	for i, t := range tokens {
		if t.Kind == sqltext.Param {
			if n, err := strconv.Atoi(t.Text); err == nil {
				order = append(order, n-1)
				replace(t, "?")
			}
		} else if t.Raw == `"public"` && tokens.Has(i+1, ".") {
			replace(t, sqltext.Quote(database))
		}
	}
	return out.String() + text[copied:], order
}

// prepare returns a statement, and its arguments in the order of its question marks.
func (c *conn) prepare(ctx context.Context, text string, args []any) (*sql.Stmt, []any, error) {
	p := c.prepared[text]
	if p == nil {
		rewritten, order := rewrite(text, c.d.config.DBName)
		if len(c.prepared) >= maxPrepared {
			c.closeOldest()
		}
		stmt, err := c.PrepareContext(ctx, rewritten)
		for number(err) == errTooManyPrepared && len(c.prepared) > 0 {
			c.closeOldest()
			stmt, err = c.PrepareContext(ctx, rewritten)
		}
		if err != nil {
			return nil, nil, classify(err)
		}
		p = &prepared{Stmt: stmt, order: order}
		c.prepared[text] = p
	}
	c.uses++
	p.lastUse = c.uses
	ordered := make([]any, len(p.order))
	for i, index := range p.order {
		if index < 0 || index >= len(args) {
			return nil, nil, fmt.Errorf("%w: there is no argument for $%d", feed.ErrStatement, index+1)
		}
		ordered[i] = c.d.zones.argument(args[index])
	}
	return p.Stmt, ordered, nil
}

// closeOldest closes the prepared statement that has been unused for longest.
func (c *conn) closeOldest() {
	oldest := ""
	for text, p := range c.prepared {
		if oldest == "" || p.lastUse < c.prepared[oldest].lastUse {
			oldest = text
		}
	}
	_ = c.prepared[oldest].Close()
	delete(c.prepared, oldest)
}

// Select implements [feed.Snapshot].
func (c *conn) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	var rows []row.Row
	if err := c.Stream(ctx, q, rowstream.All(&rows)); err != nil {
		return nil, err
	}
	return rows, nil
}

// Stream implements [rowstream.Snapshot].
func (c *conn) Stream(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	err := c.stream(ctx, q, to)
	c.noteLock(err)
	return err
}

func (c *conn) stream(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	// The feed would not update the rows of a table that has become unfit.
	if missing := c.d.tables.Load().missing; len(missing) > 0 && missing[c.d.server.Load().fold(q.Table.Table)] != "" {
		return fmt.Errorf("%w: %s is not followed any longer", feed.ErrAltered, q.Table.Table)
	}
	stmt, args, err := c.prepare(ctx, q.SQL, q.Args)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rows, err := stmt.QueryContext(ctx, args...)
	if err != nil {
		return classify(err)
	}
	defer func() { _ = rows.Close() }()
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	if len(names) > len(q.Table.Columns) {
		return feed.ErrAltered
	}
	r := make([]cell, len(names))
	targets := make([]any, len(names))
	for i := range r {
		r[i].column = &q.Table.Columns[i]
		targets[i] = &r[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		converted, err := rowOf(r)
		if err != nil {
			return fmt.Errorf("%s: %w", q.Table.Table, err)
		}
		if err := to.Take(0, converted); err != nil {
			// Closing the connection spares the transfer of the remaining rows.
			cancel()
			return err
		}
	}
	return classify(rows.Err())
}

// cell converts one value of a result while the driver's buffer has it.
type cell struct {
	column *row.Column
	value  row.Value
	err    error
}

// Scan implements [sql.Scanner].
func (c *cell) Scan(raw any) error {
	c.value, c.err = value(c.column.Type, raw)
	return nil
}

func rowOf(cells []cell) (row.Row, error) {
	r := make(row.Row, len(cells))
	for i, c := range cells {
		if c.err != nil {
			return nil, fmt.Errorf("%w in the column %s: %w", errValue, c.column.Name, c.err)
		}
		r[i] = c.value
	}
	return r, nil
}

// querier is a pool or a connection.
type querier interface {
	QueryContext(ctx context.Context, text string, args ...any) (*sql.Rows, error)
}

// texts runs statements as they are, and returns the rows of all their results. NULL is the empty
// string. Without arguments, it takes one round trip, and text may have several statements.
func texts(ctx context.Context, db querier, text string, args ...any) (all [][]string, err error) {
	rows, err := db.QueryContext(ctx, text, args...)
	if err != nil {
		return nil, classify(err)
	}
	defer func() { _ = rows.Close() }()
	for more := true; more; more = rows.NextResultSet() {
		names, _ := rows.Columns() // rows.Err has any error.
		cells := make([]sql.NullString, len(names))
		targets := make([]any, len(names))
		for i := range cells {
			targets[i] = &cells[i]
		}
		for rows.Next() {
			if err := rows.Scan(targets...); err != nil {
				return nil, err
			}
			line := make([]string, len(cells))
			for i, c := range cells {
				line[i] = c.String
			}
			all = append(all, line)
		}
		if err := rows.Err(); err != nil {
			return nil, classify(err)
		}
	}
	return all, classify(rows.Err())
}
