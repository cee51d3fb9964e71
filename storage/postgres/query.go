package postgres

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// genericPlans makes PostgreSQL plan a prepared statement once for all arguments. Planning the
// description of a table costs several times as much as running it. After the catalog has grown,
// autovacuum analyzes it, and PostgreSQL then plans again.
const genericPlans = `SELECT pg_catalog.set_config('plan_cache_mode', 'force_generic_plan', true)`

// unknownStatement is the SQLSTATE for the name of a statement that the session has not prepared.
const unknownStatement = "26000"

// query runs a short statement on a connection of the pool, in one round trip and one transaction.
// All values come as text. Except behind a pooler, the statement stays prepared, among the
// [maxPrepared] of its connection.
func (d *Database) query(ctx context.Context, sql string, args ...string) ([][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.Timeout)
	defer cancel()
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	settings := []string{catalogSettings + " UNION ALL " + genericPlans}
	if d.pooled {
		settings = []string{d.pooler.ownSettings(), catalogSettings}
	}
	pipe := pipelineOf(conn.PgConn(), d.pooled)
	rows, err := queryAfter(ctx, pipe, settings, sql, args)
	if sqlState(err) == unknownStatement { // The pipeline has emptied its cache.
		return queryAfter(ctx, pipe, settings, sql, args)
	}
	return rows, err
}

// queryAfter returns the rows of sql, which runs after some statements without arguments.
func queryAfter(ctx context.Context, pipe *pipeline, before []string, sql string, args []string) (rows [][]string, err error) {
	var calls []call
	for _, statement := range before {
		calls = append(calls, call{key: preparedKey{sql: statement}})
	}
	last := call{key: preparedKey{sql: sql}}
	for _, arg := range args {
		last.args = append(last.args, []byte(arg))
	}
	err = pipe.exchange(ctx, append(calls, last), func(reader *pgconn.ResultReader) (err error) {
		rows, err = texts(reader.Read())
		return err
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}
