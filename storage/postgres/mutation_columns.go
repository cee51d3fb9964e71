package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// storedColumns looks up the pairs of table and column number that a query selects, ordered by its
// third column. A pair that names no column gives the zero value.
func storedColumns(ctx context.Context, conn *pgx.Conn, pairs string, args ...any) ([]sqltx.Column, error) {
	rows, _ := conn.Query(ctx, `SELECT coalesce(nspname, ''), coalesce(relname, ''), coalesce(attname, ''), `+notNullSQL+` IS TRUE,
			EXISTS (SELECT FROM pg_constraint WHERE conrelid = p.rel AND contype = 'p' AND p.num = ANY (conkey))
		FROM (`+pairs+`) AS p (rel, num, ord) LEFT JOIN pg_attribute a ON attrelid = p.rel AND attnum = p.num
		LEFT JOIN pg_class c ON c.oid = coalesce(pg_partition_root(attrelid)::oid, attrelid)
		LEFT JOIN pg_namespace n ON n.oid = relnamespace ORDER BY p.ord`, append([]any{pgx.QueryExecModeExec}, args...)...)
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (c sqltx.Column, err error) {
		err = r.Scan(&c.Table.Schema, &c.Table.Table, &c.Origin, &c.NotNull, &c.Key)
		return c, err
	})
}

// withColumns adds the columns to the error of a constraint. It reads the catalog, because the
// message is localized and has no columns for a CHECK. The transaction has ended.
func withColumns(ctx context.Context, conn *pgx.Conn, err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !strings.HasPrefix(e.Code, "23") || e.TableName == "" {
		return err
	}
	columns, failed := storedColumns(ctx, conn, `SELECT attrelid, attnum, attnum FROM pg_attribute
		WHERE attrelid = (SELECT t.oid FROM pg_class t JOIN pg_namespace s ON s.oid = t.relnamespace WHERE s.nspname = $1 AND t.relname = $4)
		AND attnum > 0 AND (attname = $2
			OR attnum IN (SELECT unnest(conkey) FROM pg_constraint WHERE conrelid = attrelid AND conname = $3)
			OR EXISTS (SELECT FROM pg_index JOIN pg_class i ON i.oid = indexrelid WHERE indrelid = attrelid AND i.relname = $3
				AND (attnum = ANY (indkey[0:indnkeyatts - 1]) OR indexprs::text LIKE '%:varattno ' || attnum || ' %')))`,
		e.SchemaName, e.ColumnName, e.ConstraintName, e.TableName)
	if failed != nil {
		return err
	}
	return &sqltx.Violation{Err: err, Columns: columns}
}

// Signature describes a statement of a mutation without running it.
func (d *Database) Signature(ctx context.Context, sql string) (s sqltx.Signature, err error) {
	err = d.inspectWrite(lanes.Repeatable(ctx), func(tx pgx.Tx) error {
		s, err = (&writeTx{Tx: tx, d: d}).Signature(ctx, sql)
		return err
	})
	return s, err
}

// Signature implements [sqltx.Querier].
func (tx *writeTx) Signature(ctx context.Context, sql string) (s sqltx.Signature, err error) {
	statement, err := tx.Conn().PgConn().Prepare(ctx, "", labeled(ctx, sql), nil)
	if deniedToClient(tx.marked(err)) {
		return s, tx.marked(err)
	}
	if strings.HasPrefix(sqlState(err), "42") {
		err = fmt.Errorf("%w: %w", feed.ErrStatement, err)
	}
	if err != nil {
		return s, err
	}
	s.Params = make([]row.Type, len(statement.ParamOIDs))
	for i, oid := range statement.ParamOIDs {
		if s.Params[i], err = tx.typeOf(ctx, oid); err != nil {
			return s, err
		}
	}
	if len(statement.Fields) == 0 {
		return s, nil
	}
	var tables, numbers []uint32
	for _, f := range statement.Fields {
		tables, numbers = append(tables, f.TableOID), append(numbers, uint32(f.TableAttributeNumber))
	}
	s.Columns, err = storedColumns(ctx, tx.Conn(),
		`SELECT * FROM unnest($1::oid[], $2::int[]) WITH ORDINALITY`, oidArray(tables), oidArray(numbers))
	for i := 0; err == nil && i < len(s.Columns); i++ {
		s.Columns[i].Name = statement.Fields[i].Name
		s.Columns[i].Type, err = tx.typeOf(ctx, statement.Fields[i].DataTypeOID)
	}
	return s, err
}

// typeOf caches types on the connection, so an enum's labels may be outdated.
func (tx *writeTx) typeOf(ctx context.Context, oid uint32) (row.Type, error) {
	if tx.d == nil {
		return typeOf(nil, oid, row.C), nil
	}
	cache, key := tx.Conn().PgConn().CustomData(), "tidewire.type."+oidText(oid)
	if cache[key] == nil {
		types, err := tx.readType(ctx, oid)
		if err != nil {
			return row.Type{}, away(ctx, err)
		}
		cache[key] = typeOf(types, oid, row.C)
	}
	return cache[key].(row.Type), nil
}

// readType asks within the transaction, because a pooler may have no second session to give.
func (tx *writeTx) readType(ctx context.Context, oid uint32) (map[uint32]pgType, error) {
	batch, err := batchOf(command("SAVEPOINT tidewire_type"), command(catalogSettings), command(typesSQL, oidArray([]uint32{oid})),
		command("ROLLBACK TO tidewire_type"), command("RELEASE tidewire_type"))
	if err != nil {
		return nil, err
	}
	results, err := tx.Conn().PgConn().ExecBatch(ctx, batch).ReadAll()
	if err != nil {
		return nil, err
	}
	rows, err := texts(results[2])
	if err != nil {
		return nil, err
	}
	return tx.d.parseTypes(rows)
}

// Each implements [sqltx.Querier].
func (tx *writeTx) Each(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	ctx, rows := newReceiver(ctx, tx.Conn().PgConn(), q.Table, to)
	_, err := tx.execute(ctx, q.SQL, q.Args, func(values [][]byte) error { return rows.take(0, values) })
	return rows.close(err)
}
