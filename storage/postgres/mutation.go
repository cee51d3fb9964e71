package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Mutate makes a mutation of a function that writes through pgx. pool is the application's own, so
// that search_path, role and types are as everywhere else in the application. The input is decoded
// into an In, and members that this does not have are refused.
//
// The function must do all its work with tx, and must not commit it. Keys are kept in the table
// tidewire_meta.tidewire_mutations of the same database, which is created when it is missing.
func Mutate[In any](pool *pgxpool.Pool, f func(ctx context.Context, tx pgx.Tx, c *mutation.Call, in In) (any, error)) mutation.Mutation {
	return mutation.Mutation{Store: Writes(pool), Run: func(ctx context.Context, tx mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		var in In
		if err := mutation.Decode(c, &in); err != nil {
			return nil, nil, err
		}
		result, err := f(ctx, tx.(*writeTx).Tx, c, in)
		return result, nil, err
	}}
}

// Writes returns a database as [mutation.Store]. Two of one pool are equal.
func Writes(pool *pgxpool.Pool) mutation.Store { return writes{pool: pool} }

type writes struct {
	pool    *pgxpool.Pool // the application's; nil if there is a Database
	d       *Database
	batched bool
}

// Write implements [mutation.Store].
func (w writes) Write(ctx context.Context, f func(mutation.Tx) error) error {
	var outdated func() bool
	run := func(tx mutation.Tx) error {
		err := f(tx)
		outdated = tx.(interface{ question() func() bool }).question()
		return err
	}
	err := w.withConnection(ctx, func(conn *pgx.Conn) error { return w.write(ctx, conn, run) })
	if err != nil && outdated != nil && outdated() {
		return mutation.ErrAgain
	}
	return err
}

// postponed implements [sqltx.Retrier] for both kinds of transactions.
type postponed struct{ outdated func() bool }

func (p *postponed) RetryIf(outdated func() bool) { p.outdated = outdated }

func (p *postponed) question() func() bool { return p.outdated }

func (w writes) write(ctx context.Context, pooled *pgx.Conn, f func(mutation.Tx) error) error {
	tables, err := w.keyTables(ctx, pooled, false)
	if err != nil {
		return err
	}
	conn := pooled.PgConn()
	err = sqltx.ErrUnbatched
	if w.batched && len(tables) == 1 {
		err = w.writeBatched(ctx, pipelineOf(conn, w.d.pooled), tables[0], f)
		endTransaction(ctx, conn)
		if err != nil && conn.TxStatus() != 'I' { // the pool discards the connection
			return away(ctx, err)
		}
	}
	if errors.Is(err, sqltx.ErrUnbatched) {
		err = w.transact(ctx, pooled, "", tables, f)
	}
	if errors.Is(err, sqltx.ErrNotSerializable) {
		err = w.transact(ctx, pooled, "SERIALIZABLE", tables, f)
	}
	_, refused := errors.AsType[*mutation.Refusal](err)
	switch {
	case err == nil:
		return nil
	case refused && conn.IsClosed(): // a statement was cancelled because its result is too large
		return err
	case errors.Is(err, errKeysMoved):
		if _, err := w.keyTables(ctx, pooled, true); err != nil {
			return err
		}
		return fmt.Errorf("%w: %w", mutation.ErrAgain, err)
	case sqlState(err) == "25006": // the server was demoted; a new connection may reach the primary
		_ = pooled.Close(ctx)
	case pooled.IsClosed():
		return away(ctx, err)
	case w.d != nil:
		err = withColumns(ctx, pooled, err)
	}
	return explain(err)
}

// transact runs f in an ordinary transaction. An empty level of isolation means the default.
func (w writes) transact(ctx context.Context, conn *pgx.Conn, isolation string, tables []string, f func(mutation.Tx) error) (err error) {
	write := &writeTx{d: w.d, tables: tables}
	if w.d == nil {
		begin := beginSQL(isolation) + "; SELECT " + idleCall(ctx)
		write.Tx, err = conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin})
	} else {
		defer endTransaction(ctx, conn.PgConn())
		write.Tx, write.session, err = w.d.beginWrite(ctx, conn, isolation)
	}
	if err != nil {
		return away(ctx, err)
	}
	if err = f(write); err == nil {
		err = write.commit(ctx)
	}
	if err != nil && w.d == nil {
		rollback(ctx, write.Rollback)
	}
	return err
}

// rollback calls f even if ctx has ended.
func rollback(ctx context.Context, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = f(ctx)
}

func away(ctx context.Context, err error) error {
	if over := ctx.Err(); over != nil {
		return over
	}
	return mutation.Unavailable(fmt.Errorf("postgres: %w", err))
}

// explain says what an error of a statement means for the write.
func explain(err error) error {
	if _, refused := errors.AsType[*mutation.Refusal](err); refused {
		return err
	}
	state := sqlState(err)
	raised, _ := errors.AsType[*pgconn.PgError](err)
	switch {
	case state == "":
		return err
	case state == "40001", state == "40P01":
		return fmt.Errorf("%w: %w", mutation.ErrAgain, err)
	case state == "25006": // the server is a standby: it has failed over, or will
		return mutation.Unavailable(err)
	case state == "57014": // longer than statement_timeout: the next time it will be, too
		return err
	case state == "42501" && raised.Routine == "ExecWithCheckOptions": // a policy for rows, no missing right
		return mutation.Forbidden(err)
	case state == "55P03", slices.Contains([]string{"08", "53", "57", "58"}, state[:2]): // it passes
		return mutation.Unavailable(err)
	case raised.Routine == "exec_stmt_raise": // RAISE of PL/pgSQL, whatever other ERRCODE it has
		return mutation.Raise(raised.Message, err)
	case deniedToClient(err):
		return mutation.Forbidden(err)
	}
	switch state {
	case "23505", "23P01":
		return mutation.Constraint(mutation.Unique, err)
	case "23502":
		return mutation.Constraint(mutation.NotNull, err)
	case "23503", "23001":
		return mutation.Constraint(mutation.ForeignKey, err)
	case "23514", "44000":
		return mutation.Constraint(mutation.Check, err)
	case "P0001":
		return mutation.Raise(raised.Message, err)
	}
	if sqlinfo.DependsOnData(state) || isBadValue(err) {
		return mutation.Constraint(mutation.Value, err)
	}
	return err
}

// temporary reports whether a statement failed for a reason that passes.
func temporary(conn *pgconn.PgConn, err error) bool {
	if a := attemptOn(conn); a != nil && a.interruption != "" {
		return true
	}
	err = explain(err)
	_, unavailable := errors.AsType[*wire.Error](err)
	return unavailable || conn.IsClosed() || errors.Is(err, sqltx.ErrUnbatched) || errors.Is(err, mutation.ErrAgain)
}

// Temporary implements [sqltx.Classifier].
func (tx *writeTx) Temporary(err error) bool { return temporary(tx.Conn().PgConn(), err) }

// writeTx is a transaction of a write.
type writeTx struct {
	pgx.Tx
	postponed
	atCommit
	d          *Database    // nil if the pool is the application's
	session    writeSession // likewise
	tables     []string     // of idempotency keys
	actor, key string
	answer     []byte // is kept with the commit
	role       roleState
	identity   sqlrole.Identity
	boundaries boundaries
}

// commit keeps the answer and commits, in one round trip.
func (tx *writeTx) commit(ctx context.Context) error {
	if tx.d != nil {
		return tx.resetAndCommit(ctx)
	}
	if tx.answer == nil {
		return tx.Commit(ctx)
	}
	b := &pgx.Batch{}
	for _, table := range tx.tables {
		s := keepAnswer(table, tx.actor, tx.key, tx.answer)
		b.Queue(s.SQL, s.Args...)
	}
	for _, s := range tx.lastStatements {
		b.Queue(s.SQL, s.Args...)
	}
	b.Queue("COMMIT")
	return tx.Conn().SendBatch(ctx, b).Close()
}

// resetAndCommit is commit on Tidewire's own connections. It uses no pgx.Batch, which would prepare
// the UPDATE first, under a client role that may not see the table of keys.
func (tx *writeTx) resetAndCommit(ctx context.Context) error {
	// Deferred triggers run first, so that they see the role and the settings of the write.
	statements := []sqltx.Statement{command(sqlrole.CheckDeferred)}
	if tx.role == roleAssumed {
		statements = append(statements, command(sqlrole.ResetRole))
	}
	if tx.answer != nil {
		for _, table := range tx.tables {
			statements = append(statements, keepAnswer(table, tx.actor, tx.key, tx.answer))
		}
	}
	batch, err := batchOf(slices.Concat(statements, tx.lastStatements, tx.session.close(), []sqltx.Statement{command("COMMIT")})...)
	if err != nil {
		return err
	}
	done, err := tx.Conn().PgConn().ExecBatch(ctx, batch).ReadAll()
	if len(done) == 0 {
		return tx.marked(err)
	}
	return err
}

func keepAnswer(table, actor, key string, answer []byte) sqltx.Statement {
	return command(`UPDATE `+table+` SET answer = $3 WHERE actor = $1 AND key = $2`, actor, key, string(answer))
}

// Keep implements [mutation.Tx].
func (tx *writeTx) Keep(_ context.Context, answer []byte) error {
	tx.answer = answer
	return nil
}

// Select runs a statement that returns rows of a table, as [feed.Snapshot] does.
func (tx *writeTx) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	return (&snapshot{conn: tx.Conn().PgConn()}).Select(ctx, q)
}

// Run runs a statement and returns how many rows it changed. Arguments are text, or nil for NULL.
func (tx *writeTx) Run(ctx context.Context, sql string, args []any) (int64, error) {
	changed, err := tx.execute(ctx, sql, args, nil)
	return changed, misfit(err)
}

// Writes returns the database as one to which mutations write that are declared without a function.
// Only the formats of values are set on its connections, so that triggers find what they need, and
// defaults give the times that they give to other programs. They are closed with the database.
func (d *Database) Writes(ctx context.Context) (mutation.Store, error) {
	return writes{d: d}, nil
}

// CheckSQL prepares a statement of a mutation, and returns which of its parameters are arrays, JSON
// and bytes. If it is wrong, the error wraps [feed.ErrStatement].
func (d *Database) CheckSQL(ctx context.Context, sql string) (kinds []row.Kind, err error) {
	d.custom.declare(sql)
	err = d.inspectWrite(lanes.Repeatable(ctx), func(tx pgx.Tx) error {
		kinds, err = paramKinds(ctx, tx, sql, d.opts.Inspect)
		return err
	})
	return kinds, err
}

// inspectWrite calls f in a read-only transaction with the settings of a write.
func (d *Database) inspectWrite(ctx context.Context, f func(pgx.Tx) error) error {
	unavailable := func(err error) error { return fmt.Errorf("postgres: %w", err) }
	return d.withConnection(ctx, lanes.Write, unavailable, func(conn *pgx.Conn) error {
		tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: d.beginDiscarded("READ ONLY", d.settingCalls(ctx, conn.PgConn())...)})
		if err != nil {
			return unavailable(err)
		}
		defer rollback(ctx, tx.Rollback)
		return f(tx)
	})
}

func paramKinds(ctx context.Context, tx pgx.Tx, sql string, privileges bool) ([]row.Kind, error) {
	statement, err := tx.Conn().PgConn().Prepare(ctx, "", labeled(ctx, sql), nil)
	if err == nil && privileges {
		err = checkPrivileges(ctx, tx, sql, statement.ParamOIDs)
	}
	if strings.HasPrefix(sqlState(err), "42") {
		return nil, fmt.Errorf("%w: %w", feed.ErrStatement, err)
	}
	if err != nil {
		return nil, err
	}
	var kinds []row.Kind
	cache := tx.Conn().PgConn().CustomData()
	for _, oid := range statement.ParamOIDs {
		key := "tidewire.kind." + oidText(oid)
		if cache[key] == nil {
			var output string // a domain has the output function of its base type
			if err := tx.QueryRow(ctx, `SELECT typoutput::text FROM pg_type WHERE oid = $1`, oid).Scan(&output); err != nil {
				return nil, err
			}
			cache[key] = map[string]row.Kind{"array_out": row.Array, "json_out": row.JSON, "jsonb_out": row.JSON, "byteaout": row.Bytes}[output]
		}
		kinds = append(kinds, cache[key].(row.Kind))
	}
	return kinds, nil
}

// checkPrivileges plans a statement without running it. Unlike preparing, that checks privileges.
func checkPrivileges(ctx context.Context, tx pgx.Tx, sql string, params []uint32) error {
	savepoint, err := tx.Begin(ctx)
	if err != nil {
		return err
	}
	err = tx.Conn().PgConn().ExecParams(ctx, "EXPLAIN (COSTS false) "+sql, make([][]byte, len(params)), params, nil, nil).Read().Err
	if sqlState(err) == "42501" { // other errors come from the NULL arguments, or from EXPLAIN itself
		return err
	}
	return savepoint.Rollback(ctx)
}
