package documents

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/keyreuse/owntable"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
)

// statement builds SQL with its arguments.
type statement struct {
	engine row.Engine
	sql    strings.Builder
	args   []any
}

func (l *layout) statement(parts ...string) *statement {
	s := &statement{engine: l.Updates.Engine}
	s.text(parts...)
	return s
}

func (s *statement) text(parts ...string) {
	for _, part := range parts {
		s.sql.WriteString(part)
	}
}

// separate writes a separator before each element of a list but the first.
func (s *statement) separate(i int, separator string) {
	if i > 0 {
		s.text(separator)
	}
}

func (s *statement) values(values ...row.Value) {
	for i, v := range values {
		s.separate(i, ", ")
		s.argument(sqldialect.Arg(s.engine, v))
	}
}

func (s *statement) argument(value any) {
	s.args = append(s.args, value)
	s.text(sqldialect.Of(s.engine).Placeholder(len(s.args)))
}

func quotedList(names []string) string {
	list := make([]string, len(names))
	for i, name := range names {
		list[i] = sqltext.Quote(name)
	}
	return strings.Join(list, ", ")
}

func (l *layout) idColumn() row.Column { return l.Updates.Columns[l.Updates.Key[0]] }

// pairs returns the read of a statement that selects a row's id and a value of a kind.
func (l *layout) pairs(s *statement, kind row.Kind) feed.Select {
	return l.selection(s, l.idColumn(), l.computed(dataColumn, kind))
}

func (l *layout) selection(s *statement, columns ...row.Column) feed.Select {
	return feed.Select{Table: &row.Table{Name: l.Updates.Name, Engine: l.Updates.Engine, Columns: columns}, SQL: s.sql.String(), Args: s.args}
}

// selectAny selects one row if a table has any with some values.
func (l *layout) selectAny(table row.Name, columns []keyColumn, values []row.Value) feed.Select {
	s := l.statement("SELECT 1 FROM ", sqltext.QuoteTable(table), " WHERE ")
	s.equals(columns, values)
	s.text(" LIMIT 1")
	found := &row.Table{Name: table, Engine: l.Updates.Engine, Columns: []row.Column{l.computed("found", row.Int)}}
	return feed.Select{Table: found, SQL: s.sql.String(), Args: s.args}
}

// selectKeys selects a page of the keys of the rows that have edits. after is nil for the first.
func (l *layout) selectKeys(after row.Row) feed.Select {
	keys := &row.Table{Engine: l.Updates.Engine}
	var names []string
	for i, column := range l.Entity.Key {
		keys.Columns = append(keys.Columns, l.Entity.Columns[column])
		keys.Key = append(keys.Key, i)
		names = append(names, sqltext.Quote(l.Reference[i]))
	}
	// The exact spellings come last, so that the index of the columns still gives the order.
	for i, column := range l.referenceColumns() {
		if column.inBytes != "" {
			keys.Columns = append(keys.Columns, keys.Columns[i])
			keys.Key[i] = len(names)
			names = append(names, column.exact())
		}
	}
	list := strings.Join(names, ", ")
	s := l.statement("SELECT DISTINCT ", list, " FROM ", sqltext.QuoteTable(l.Updates.Name), " AS edit")
	s.text(" WHERE ", strings.Join(names, " IS NOT NULL AND "), " IS NOT NULL")
	if after != nil {
		s.text(" AND (", list, ") > (")
		s.values(after...)
		s.text(")")
	}
	// The alias is needed because PostgreSQL gives both forms of a column one name in the result.
	s.text(" ORDER BY edit.", strings.Join(names, ", edit."), " LIMIT 1000")
	return feed.Select{Table: keys, SQL: s.sql.String(), Args: s.args}
}

func (l *layout) selectOf(key []row.Value, expression string, kind row.Kind) feed.Select {
	s := l.statement("SELECT ", sqltext.Quote(l.idColumn().Name), ", ", expression, " FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE ")
	s.equals(l.compared, key)
	return l.pairs(s, kind)
}

func (l *layout) selectRows(key []row.Value) feed.Select {
	return l.selectOf(key, dataColumn, row.Bytes)
}

func (l *layout) selectSizes(key []row.Value) feed.Select {
	return l.selectOf(key, "coalesce(length(data), 0)", row.Int)
}

// deleteRows names the document too, because SQLite may have given an id to another one's row. It
// returns the id and the data, and from a queue also notified, as a number, and the actor.
func (l *layout) deleteRows(ctx context.Context, tx write.Tx, key, ids []row.Value) ([]row.Row, error) {
	id := sqltext.Quote(l.idColumn().Name)
	from := l.statement(" FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE ")
	from.equals(l.compared, key)
	from.text(" AND ", id, " IN (")
	from.values(ids...)
	from.text(")")
	list, columns := id+", data", []row.Column{l.idColumn(), l.computed(dataColumn, row.Bytes)}
	if l.queued {
		list += ", CASE WHEN notified THEN 1 ELSE 0 END, actor"
		columns = append(columns, l.computed(notifiedColumn, row.Int), l.computed(actorColumn, row.Text))
	}
	q, deletion := l.selection(from, columns...), "DELETE"+from.sql.String()
	dialect := sqldialect.Of(l.Updates.Engine)
	if !dialect.NoReturning {
		q.SQL = deletion + " RETURNING " + list
		return tx.Select(ctx, q)
	}
	// The lock makes another node's compaction wait, and then find these rows gone.
	q.SQL = "SELECT " + list + from.sql.String() + dialect.ForUpdate
	rows, err := tx.Select(ctx, q)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	_, err = tx.Run(ctx, deletion, q.Args)
	return rows, err
}

// newRow is an update with the key of its document.
type newRow struct {
	key  []row.Value
	data []byte
	// These are stored only in a queue. The actor is empty if there is none.
	notified bool
	actor    string
}

func (l *layout) insert(ctx context.Context, tx write.Tx, rows ...newRow) error {
	s := l.statement("INSERT INTO ", sqltext.QuoteTable(l.Updates.Name), " (")
	for _, column := range l.identity {
		s.text(sqltext.Quote(column), ", ")
	}
	if l.queued {
		s.text("notified, actor, ")
	}
	s.text("data) VALUES ")
	for i, r := range rows {
		s.separate(i, ", ")
		s.text("(")
		s.values(r.key...)
		s.text(", ")
		if l.queued {
			s.text(strconv.FormatBool(r.notified), ", ")
			s.values(actorValue(r.actor))
			s.text(", ")
		}
		s.values(row.BytesValue(r.data))
		s.text(")")
	}
	inserted, err := tx.Run(ctx, s.sql.String(), s.args)
	if err == nil && inserted != int64(len(rows)) {
		return mutation.Refuse("", "a trigger skipped the insert")
	}
	return err
}

// actorValue is NULL also for an id that a column of text cannot store, which must not fail an
// edit.
func actorValue(id string) row.Value {
	if id == "" || !row.Valid(id) {
		return row.Value{}
	}
	return row.TextValue(id)
}

// transact commits what f does, or nothing. After a lock it may call f again.
func (s *Service) transact(ctx context.Context, f func(write.Tx) error) error {
	return owntable.Transact(ctx, s.cfg.Database, f)
}

// isRefusal reports whether a constraint or a trigger rejected a statement.
func isRefusal(err error) bool {
	_, refused := errors.AsType[*mutation.Refusal](err)
	return refused
}

func (s *Service) read(ctx context.Context, q feed.Select) (rows []row.Row, err error) {
	err = s.cfg.Database.Read(lanes.Repeatable(ctx), func(snapshot feed.Snapshot) (err error) {
		rows, err = snapshot.Select(ctx, q)
		return err
	})
	return rows, err
}
