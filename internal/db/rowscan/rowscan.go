// Package rowscan finds out from the database itself what has happened to rows since an earlier
// moment, for periods that no change feed has delivered.
//
// PostgreSQL notes in each row which transaction wrote it, but not whether that was an insert or an
// update. SQLite has the change log, unless a migration has cut it.
package rowscan

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/exactkey"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Moment is a point in the history of one table. Nothing is known about the zero value.
type Moment struct {
	// Layout changes when the table is replaced or rewritten, which ends its history.
	Layout string `json:"layout"`
	// At is a snapshot of PostgreSQL, or the number of an entry in SQLite's log.
	At string `json:"at"`
}

// ErrUnknown means that the history of a table does not reach back to a moment.
var ErrUnknown = errors.New("the table was migrated, replaced or restored")

// Keyed is a table with the positions of the columns that hold a key: its own, or that of another
// table.
type Keyed struct {
	Table *row.Table
	Key   []int
	isOwn bool
}

// Own returns a table with its primary key.
func Own(t *row.Table) Keyed { return Keyed{Table: t, Key: t.Key, isOwn: true} }

// Project returns the description of a result with some columns of a table, and their quoted names.
func Project(t *row.Table, columns []int) (result *row.Table, names string) {
	result = &row.Table{Engine: t.Engine}
	var quoted []string
	for i, column := range columns {
		result.Columns = append(result.Columns, t.Columns[column])
		result.Key = append(result.Key, i)
		quoted = append(quoted, sqltext.Quote(t.Columns[column].Name))
	}
	return result, strings.Join(quoted, ", ")
}

// comparedKey returns the quoted names of the columns for a comparison. Those of the table's own
// key identify one row.
func (k Keyed) comparedKey() string {
	var names []string
	for _, column := range k.Key {
		name := sqltext.Quote(k.Table.Columns[column].Name)
		if k.isOwn {
			name += exactkey.Of(k.Table).Collate(column)
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// bind returns a placeholder and an argument for each value.
func bind(engine row.Engine, values []row.Value) (placeholders string, args []any) {
	var all []string
	for i, value := range values {
		all = append(all, "$"+strconv.Itoa(i+1))
		args = append(args, query.Arg(engine, value))
	}
	return strings.Join(all, ", "), args
}

// texts runs a statement that returns a number of text columns.
func texts(ctx context.Context, s feed.Snapshot, engine row.Engine, columns int, sql string, args ...any) ([]row.Row, error) {
	result := &row.Table{Engine: engine}
	for i := range columns {
		result.Columns = append(result.Columns, row.Column{Name: strconv.Itoa(i), Type: row.Type{Kind: row.Text, Engine: engine}})
	}
	return s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: args})
}

// Now returns the moment of a snapshot. It is zero for a database without SQL.
func Now(ctx context.Context, s feed.Snapshot, t *row.Table) (Moment, error) {
	sql, name := postgresMoment, sqltext.QuoteTable(t.Identity())
	if t.Engine == row.SQLite {
		sql, name = sqliteMoment, t.Table
	}
	found, err := texts(ctx, s, t.Engine, 2, sql, name)
	if len(found) == 0 {
		return Moment{}, err
	}
	return Moment{Layout: found[0][0].Text(), At: found[0][1].Text()}, nil
}

// History answers questions about the time between a moment and a snapshot.
type History interface {
	// Written returns at most limit distinct keys of the rows that were inserted or updated.
	Written(ctx context.Context, in Keyed, limit int) ([]row.Row, error)
	// RulesOutUnseenDeletion reports whether the row with a key has provably existed all the time,
	// or else has its deletion in the change log.
	RulesOutUnseenDeletion(ctx context.Context, key []row.Value) (bool, error)
}

// Since returns the history of a table, or [ErrUnknown]. It is valid for as long as the snapshot.
func Since(ctx context.Context, s feed.Snapshot, t *row.Table, then Moment) (History, error) {
	now, err := Now(ctx, s, t)
	switch {
	case err != nil:
		return nil, err
	case then.At == "" || now.Layout != then.Layout:
		return nil, ErrUnknown
	case t.Engine == row.SQLite:
		return sqliteSince(ctx, s, then)
	}
	return postgresSince(s, t, then, now)
}

// selectWithKey returns the statement for some columns of at most limit rows that have a key.
func selectWithKey(in Keyed, key []row.Value, columns []int, limit int) feed.Select {
	result, selected := Project(in.Table, columns)
	compared := in.comparedKey()
	placeholders, args := bind(in.Table.Engine, key)
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE (%s) = (%s) LIMIT %d", selected, sqltext.QuoteTable(in.Table.Identity()), compared, placeholders, limit)
	return feed.Select{Table: result, SQL: sql, Args: args}
}

// WithKey returns some columns of at most limit rows that have a key, in any order.
func WithKey(ctx context.Context, s feed.Snapshot, in Keyed, key []row.Value, columns []int, limit int) ([]row.Row, error) {
	return s.Select(ctx, selectWithKey(in, key, columns, limit))
}

// maxSummed bounds the work for a key with very many rows.
const maxSummed = 500_000

// SumWithKey returns a hash of some columns of all rows that have a key. It does not depend on
// their order. With more than maxSummed rows, it equals no other.
func SumWithKey(ctx context.Context, s feed.Snapshot, in Keyed, key []row.Value, columns []int) (string, error) {
	rows := selectWithKey(in, key, columns, maxSummed+1)
	_, names := Project(in.Table, columns)
	aggregate := "sum(hashtextextended(ROW(" + names + ")::text, 0))::text"
	if in.Table.Engine == row.SQLite { // It has no hash function, so it returns a line for each row.
		var values []string
		for _, column := range rows.Table.Columns {
			values = append(values, "quote("+sqltext.Quote(column.Name)+")")
		}
		aggregate = "group_concat(json_array(" + strings.Join(values, ", ") + "), char(10))"
	}
	sql := fmt.Sprintf("SELECT %s FROM (%s) r HAVING count(*) BETWEEN 1 AND %d", aggregate, rows.SQL, maxSummed)
	found, err := texts(ctx, s, in.Table.Engine, 1, sql, rows.Args...)
	if len(found) == 0 {
		return rand.Text(), err
	}
	var sum uint64
	for line := range strings.SplitSeq(found[0][0].Text(), "\n") {
		hash := sha256.Sum256([]byte(line))
		sum += binary.BigEndian.Uint64(hash[:])
	}
	return strconv.FormatUint(sum, 10), nil
}

// AtBothEnds returns one column of the rows with the lowest and highest keys, without NULLs.
func AtBothEnds(ctx context.Context, s feed.Snapshot, t *row.Table, column, limit int) ([]row.Row, error) {
	result, name := Project(t, []int{column})
	var all []row.Row
	for _, direction := range []string{" ASC", " DESC"} {
		var order []string
		for _, i := range t.Key {
			order = append(order, sqltext.Quote(t.Columns[i].Name)+direction)
		}
		sql := fmt.Sprintf("SELECT %s FROM %s ORDER BY %s LIMIT %d", name, sqltext.QuoteTable(t.Identity()), strings.Join(order, ", "), limit)
		found, err := s.Select(ctx, feed.Select{Table: result, SQL: sql})
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
		if len(found) < limit {
			break
		}
	}
	return slices.DeleteFunc(all, func(r row.Row) bool { return r[0].Kind() == row.Null }), nil
}

// KeysAfter returns a page of a table's keys in their order. after is nil for the first.
func KeysAfter(ctx context.Context, s feed.Snapshot, t *row.Table, after row.Row, limit int) ([]row.Row, error) {
	result, names := Project(t, t.Key)
	compared := Own(t).comparedKey()
	placeholders, args := bind(t.Engine, after)
	condition := "TRUE"
	if after != nil {
		condition = fmt.Sprintf("(%s) > (%s)", compared, placeholders)
	}
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", names, sqltext.QuoteTable(t.Identity()), condition, compared, limit)
	return s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: args})
}
