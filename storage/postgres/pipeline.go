package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// pipeline runs batches on one connection, and caches their prepared statements.
type pipeline struct {
	conn       *pgconn.PgConn
	unnamed    bool // named statements do not survive transaction pooling
	cache      statementCache
	migrations uint64 // see [pipeline.followSchema]
}

// call is one statement of a round trip, with its encoded arguments.
type call struct {
	key        preparedKey
	args       [][]byte
	unprepared bool
}

func pipelineOf(conn *pgconn.PgConn, unnamed bool) *pipeline {
	const key = "tidewire.pipeline"
	p, ok := conn.CustomData()[key].(*pipeline)
	if !ok {
		p = &pipeline{conn: conn, unnamed: unnamed}
		conn.CustomData()[key] = p
	}
	return p
}

// run takes one round trip, and returns the results up to the first error. The statements that
// have a sink share one limit of a row. If there is one, they are of one table.
func (p *pipeline) run(ctx context.Context, statements []sqltx.Statement) (results []sqltx.Result, err error) {
	calls := make([]call, len(statements))
	for i, s := range statements {
		args, err := encode(s.Args)
		if err != nil {
			return nil, err
		}
		// Statements such as BEGIN are prepared once for all declarations.
		if s.Table != nil || s.Unprepared || p.unnamed {
			s.SQL = labeled(ctx, s.SQL)
		}
		calls[i] = call{key: preparedKey{s.Table, s.SQL}, args: args, unprepared: s.Unprepared}
	}
	// The driver reads a statement's first row together with its description, so the limit must be
	// in force from the start.
	var rows *receiver
	if i := slices.IndexFunc(statements, func(s sqltx.Statement) bool { return s.Sink != nil }); i >= 0 {
		ctx, rows = newReceiver(ctx, p.conn, statements[i].Table, *statements[i].Sink)
		defer func() { err = rows.close(err) }()
	}
	err = p.exchange(ctx, calls, func(reader *pgconn.ResultReader) error {
		result, err := readResult(reader, statements[len(results)], rows)
		if err == nil {
			results = append(results, result)
		}
		return err
	})
	return results, err
}

// followSchema empties the cache if a table has changed since the last call. migrations is the
// present [registry.migrations].
func (p *pipeline) followSchema(migrations uint64) {
	if migrations != p.migrations {
		p.migrations = migrations
		p.cache.dropAll()
	}
}

// exchange sends calls in one round trip, and passes their results to read up to the first error.
func (p *pipeline) exchange(ctx context.Context, calls []call, read func(*pgconn.ResultReader) error) error {
	pipe := p.conn.StartPipeline(ctx)
	p.cache.makeRoom()
	for _, name := range p.cache.dropped {
		pipe.SendDeallocate(name)
	}
	var added []preparedKey
	for _, c := range calls {
		if isNew := p.send(pipe, c); isNew {
			added = append(added, c.key)
		}
	}
	err := pipe.Sync()
	if err == nil {
		p.cache.dropped = nil
	}
	for unread := len(calls); err == nil && unread > 0; {
		var next any
		next, err = pipe.GetResults()
		if reader, ok := next.(*pgconn.ResultReader); ok && err == nil {
			err = read(reader)
			unread--
		}
	}
	if sqlState(err) == unknownStatement { // A function of the application has run DEALLOCATE.
		p.cache.dropAll()
	} else if err != nil { // The server skips what follows an error, preparing too.
		for _, key := range added {
			p.cache.drop(key)
		}
	}
	return cmp.Or(err, pipe.Close())
}

// send queues a call, and reports whether that prepares its statement.
func (p *pipeline) send(pipe *pgconn.Pipeline, c call) (isNew bool) {
	if p.unnamed || c.unprepared {
		pipe.SendQueryParams(c.key.sql, c.args, nil, nil, nil)
		return false
	}
	s, isNew := p.cache.use(c.key)
	if isNew {
		pipe.SendPrepare(s.name, c.key.sql, nil)
	}
	pipe.SendQueryPrepared(s.name, c.args, nil, nil)
	return isNew
}

func readResult(reader *pgconn.ResultReader, s sqltx.Statement, rows *receiver) (result sqltx.Result, err error) {
	for !s.Exec && err == nil && reader.NextRow() {
		if s.Sink != nil {
			rows.sink = *s.Sink
			rows.table = s.Table
			err = rows.take(0, reader.Values())
			continue
		}
		var r row.Row
		r, err = rowOf(reader.Values(), s.Table)
		result.Rows = append(result.Rows, r)
	}
	tag, failed := reader.Close()
	result.Changed = tag.RowsAffected()
	return result, cmp.Or(failed, err)
}
