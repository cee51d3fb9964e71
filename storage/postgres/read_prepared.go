package postgres

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file keeps the statements of reads prepared, so that PostgreSQL need not plan each anew.
//
// The server plans a prepared statement again after a migration, and for another role or search
// path. It keeps the types of the parameters and of the result, though, so the statement may fail
// where its text would succeed, and that aborts the transaction. Hence only the first attempt of
// work that can be repeated uses prepared statements. If one of them fails, it is dropped, and the
// next attempt sends the text.

// errOutdated marks the error of a read whose prepared statement may be the cause.
var errOutdated = errors.New("a prepared statement has failed")

// mayPrepare reports whether the first attempt of a read may use prepared statements.
func (d *Database) mayPrepare(work lanes.Work) bool {
	repeatable := work.IsRepeatable()
	return repeatable && work.Setback.Count == 0 && !d.pooled
}

// rows runs a statement and calls f with the values of each row, which are valid until f returns.
func (s *snapshot) rows(ctx context.Context, sql string, args [][]byte, f func(values [][]byte) error) error {
	c := call{key: preparedKey{sql: labeled(ctx, sql)}, args: args}
	// Under an actor's role, a plan could keep a value that a policy has computed for that actor.
	if !s.prepares || s.actors.phase == asActor || lanes.WorkOf(ctx).Unprepared {
		return s.unpreparedRows(ctx, c, f)
	}
	pipe := pipelineOf(s.conn, false)
	pipe.followSchema(s.d.tables.migrations.Load())
	known := pipe.cache.byKey[c.key]
	if known == nil && hasRelativeTime(sql) {
		return s.unpreparedRows(ctx, c, f)
	}
	err := pipe.exchange(ctx, []call{c}, func(reader *pgconn.ResultReader) error { return eachRow(reader, f) })
	if known != nil && mayBeOutdated(err) {
		s.outdated = true
		pipe.cache.drop(c.key)
	}
	return err
}

func (s *snapshot) unpreparedRows(ctx context.Context, c call, f func(values [][]byte) error) error {
	return eachRow(s.conn.ExecParams(ctx, c.key.sql, c.args, nil, nil, nil), f)
}

func eachRow(reader *pgconn.ResultReader, f func(values [][]byte) error) (err error) {
	for err == nil && reader.NextRow() {
		err = f(reader.Values())
	}
	_, failed := reader.Close()
	return cmp.Or(failed, err)
}

// mayBeOutdated reports whether a statement might succeed if it were parsed again. That holds for
// any error of the server but an interruption: an old parameter type can show as a missing
// operator, as a value out of range or as an internal error.
func mayBeOutdated(err error) bool {
	state := sqlState(err)
	return state != "" && state != queryCanceled && state != lockNotAvailable
}

// relativeTime matches the words that PostgreSQL reads as a time when it parses a literal.
var relativeTime = regexp.MustCompile(`(?i)\b(now|today|tomorrow|yesterday)\b`)

// hasRelativeTime reports whether a statement may have a literal such as 'today', which would keep
// the value that it had when the statement was prepared.
func hasRelativeTime(sql string) bool {
	tokens, err := sqltext.Lex(sql, sqltext.PostgreSQL)
	return err != nil || slices.ContainsFunc(tokens, func(t sqltext.Token) bool {
		return t.Kind == sqltext.String && relativeTime.MatchString(t.Raw)
	})
}
