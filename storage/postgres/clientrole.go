package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// This file runs statements under the role and the settings of an actor. Both are always local to
// a transaction, so neither the pool nor a pooler gets back a connection that has them.

// PolicyCatalog gives the live query engine access to row-level security. Applications do not call
// it.
func (d *Database) PolicyCatalog() sqlrole.Catalog { return policyCatalog{d} }

type policyCatalog struct{ d *Database }

// policyVersionSQL leaves out temporary objects, and the built-in ones, whose OIDs are below 16384.
// It takes values of pg_class in place of xmin, which also changes with every TRUNCATE. Of the
// publication $1 it has what Tidewire cannot have changed itself. The first %s is for
// searchPathsSQL, and the second for further parts.
const policyVersionSQL = `WITH relations AS MATERIALIZED (
	SELECT oid, relname, relnamespace, relowner, relacl, relrowsecurity, relforcerowsecurity, relreplident, relhasindex,
		CASE relkind WHEN 'v' THEN reloptions END AS viewoptions FROM pg_class
	WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f') AND relpersistence <> 't' AND NOT relispartition),
pub AS (SELECT oid, xmin AS version, pg_has_role(pubowner, 'USAGE') AS owned FROM pg_publication WHERE pubname = $1)
SELECT sum(hashtextextended(part, 0)), (%s) FROM (
	SELECT r::text FROM relations r
	UNION ALL SELECT (attrelid, attnum, a.xmin)::text FROM relations r JOIN pg_attribute a ON attrelid = r.oid AND attnum > 0
	UNION ALL SELECT (t.oid, t.xmin)::text FROM relations r JOIN pg_trigger t ON tgrelid = r.oid AND NOT tgisinternal
	UNION ALL SELECT (w.oid, w.xmin)::text FROM relations r JOIN pg_rewrite w ON ev_class = r.oid
	UNION ALL SELECT (e.oid, e.xmin)::text FROM relations r JOIN pg_attrdef e ON adrelid = r.oid
	UNION ALL SELECT (oid, xmin)::text FROM pg_policy
	UNION ALL SELECT (oid, xmin)::text FROM pg_enum
	UNION ALL SELECT (oid, xmin)::text FROM pg_operator WHERE oid >= 16384
	UNION ALL SELECT (oid, xmin)::text FROM pg_cast WHERE oid >= 16384
	UNION ALL SELECT (indrelid, indkey)::text FROM relations r JOIN pg_index ON indrelid = r.oid AND indisvalid
	UNION ALL SELECT (p.oid, p.xmin)::text FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE p.oid >= 16384 AND nspname !~ '^pg_'
	UNION ALL SELECT (oid, xmin)::text FROM pg_namespace WHERE nspname !~ '^pg_'
	UNION ALL SELECT (roleid, member, xmin)::text FROM pg_auth_members
	UNION ALL SELECT datdba::text FROM pg_database WHERE datname = current_database()
	UNION ALL SELECT (oid, rolname, rolsuper, rolinherit, rolbypassrls)::text FROM pg_roles
	UNION ALL SELECT (oid, version)::text FROM pub WHERE NOT owned
	UNION ALL SELECT (m.oid, m.xmin)::text FROM pub JOIN pg_publication_rel m ON prpubid = pub.oid JOIN relations r ON r.oid = prrelid
		WHERE NOT (owned AND pg_has_role(relowner, 'USAGE'))
	%s) AS q (part)`

// publishedSchemasSQL is a part of policyVersionSQL that needs PostgreSQL 15.
const publishedSchemasSQL = `UNION ALL SELECT (m.oid, m.xmin)::text FROM pub JOIN pg_publication_namespace m ON pnpubid = pub.oid`

// describedPartsSQL adds to policyVersionSQL what else a shared description depends on: foreign
// keys, the triggers that no longer enforce them, indexes and the one that is the key, inheritance
// and types.
const describedPartsSQL = `UNION ALL SELECT (k.oid, k.xmin)::text FROM relations r JOIN pg_constraint k ON conrelid = r.oid
	UNION ALL SELECT oid::text FROM pg_trigger WHERE tgenabled = 'D'
	UNION ALL SELECT (indexrelid, indisreplident)::text FROM relations r JOIN pg_index ON indrelid = r.oid AND indisunique AND indisvalid
	UNION ALL SELECT (inhrelid, inhparent)::text FROM relations r JOIN pg_inherits ON inhrelid = r.oid
	UNION ALL SELECT (t.oid, t.xmin)::text FROM pg_type t LEFT JOIN pg_class c ON c.oid = typrelid
		WHERE t.oid >= 16384 AND typarray <> 0 AND (c.oid IS NULL OR relpersistence <> 't' AND NOT relispartition)`

// CatalogVersion returns a text that changes with each migration.
func (d *Database) CatalogVersion(ctx context.Context) (string, error) {
	rows, err := d.query(ctx, fmt.Sprintf(policyVersionSQL, searchPathsSQL, describedPartsSQL), d.opts.Publication)
	if err != nil {
		return "", err
	}
	return rows[0][0] + rows[0][1], nil
}

// Version implements [sqlrole.Catalog].
func (c policyCatalog) Version(ctx context.Context) (string, error) {
	schemas := ""
	if c.d.version >= 150000 {
		schemas = publishedSchemasSQL
	}
	rows, err := c.d.query(ctx, fmt.Sprintf(policyVersionSQL, searchPathsSQL, schemas), c.d.opts.Publication)
	if err != nil {
		return "", fmt.Errorf("postgres: catalog: %w", err)
	}
	c.d.noteSearchPaths(rows[0][1])
	return rows[0][0] + rows[0][1], nil
}

// HasPolicies implements [sqlrole.Catalog].
func (c policyCatalog) HasPolicies(ctx context.Context) (bool, error) {
	rows, err := c.d.query(ctx, "SELECT EXISTS (SELECT FROM pg_policy)")
	if err != nil {
		return false, fmt.Errorf("postgres: catalog: %w", err)
	}
	return rows[0][0] == "t", nil
}

// Survey implements [sqlrole.Catalog].
func (c policyCatalog) Survey(ctx context.Context, role, anonymousRole string) (*survey.Database, error) {
	return c.d.survey(ctx, role, anonymousRole, func(int, int) {})
}

// trySettings keep a trial from changing anything, and from holding up the others.
const trySettings = `set_config('transaction_read_only', 'on', true), set_config('statement_timeout', '1s', true),
	set_config('jit', 'off', true), set_config('standard_conforming_strings', 'on', true)`

// Try implements [sqlrole.Catalog]. It rolls back, because a policy may change the settings of the
// session.
func (c policyCatalog) Try(ctx context.Context, id sqlrole.Identity, sql string) (*sqlrole.Failure, error) {
	ctx, cancel := context.WithTimeout(ctx, c.d.opts.Timeout)
	defer cancel()
	conn, err := c.d.forShortRead(ctx)
	if err != nil {
		return nil, fmt.Errorf("postgres: try a policy: %w", err)
	}
	defer conn.Release()
	statements := []sqltx.Statement{command("BEGIN")}
	for _, opening := range c.d.cleanSlate(trySettings) {
		statements = append(statements, command(opening))
	}
	batch, err := batchOf(append(statements, id.Assume(), command(sql), command("ROLLBACK"))...)
	if err == nil {
		err = conn.PgConn().ExecBatch(ctx, batch).Close()
	}
	if conn.PgConn().TxStatus() == 'E' {
		_, _ = script(ctx, conn.PgConn(), "ROLLBACK") // the pool discards the connection if this fails
	}
	raised, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return nil, nil
	case ok && ctx.Err() == nil && !conn.IsClosed():
		return failureOf(raised), nil
	}
	return nil, fmt.Errorf("postgres: try a policy: %w", err)
}

func batchOf(statements ...sqltx.Statement) (*pgconn.Batch, error) {
	batch := &pgconn.Batch{}
	for _, s := range statements {
		args, err := encode(s.Args)
		if err != nil {
			return nil, err
		}
		batch.ExecParams(s.SQL, args, nil, nil, nil)
	}
	return batch, nil
}

// roleState is how far the transaction of a write has switched to a client role.
type roleState uint8

const (
	ownRole     roleState = iota
	rolePending           // the next statement is preceded by the switch
	roleAssumed
)

// RunAs implements [sqlrole.Switcher].
func (tx *writeTx) RunAs(id sqlrole.Identity) {
	tx.identity = id
	tx.role = rolePending
}

// execute runs a statement, after a pending switch of the role. It calls each, which may be nil,
// with the values of each row.
func (tx *writeTx) execute(ctx context.Context, sql string, args []any, each func([][]byte) error) (changed int64, err error) {
	statements := []sqltx.Statement{command(labeled(ctx, sql), args...)}
	if tx.role == rolePending {
		statements = []sqltx.Statement{tx.identity.Assume(), statements[0]}
	}
	batch, err := batchOf(statements...)
	if err != nil {
		return 0, err
	}
	results := tx.Conn().PgConn().ExecBatch(ctx, batch)
	if tx.role == rolePending && results.NextResult() {
		if _, err := results.ResultReader().Close(); err == nil {
			tx.role = roleAssumed
		}
	}
	if results.NextResult() {
		reader := results.ResultReader()
		for err == nil && each != nil && reader.NextRow() {
			err = each(reader.Values())
		}
		tag, _ := reader.Close() // results.Close returns the same error
		changed = tag.RowsAffected()
	}
	failed := results.Close()
	switch state := sqlState(failed); {
	case tx.role == rolePending && (state == "42501" || state == "22023"):
		return 0, &sqlrole.Unassumable{Role: tx.identity.Role, User: tx.Conn().Config().User, Missing: state == "22023"}
	case failed != nil:
		return 0, tx.marked(failed)
	}
	return changed, err
}

// marked marks the error of a statement if it ran as a client role.
func (tx *writeTx) marked(err error) error {
	if err != nil && tx.role == roleAssumed {
		return sqlrole.Error{Err: err}
	}
	return err
}

// deniedToClient reports whether a client role lacks a privilege, or has failed a policy.
func deniedToClient(err error) bool {
	_, asClient := errors.AsType[sqlrole.Error](err)
	return asClient && sqlState(err) == "42501"
}

// FailureOf implements [sqlrole.Snapshot].
func (*snapshot) FailureOf(err error) *sqlrole.Failure {
	if raised, ok := errors.AsType[*pgconn.PgError](err); ok {
		return failureOf(raised)
	}
	return nil
}

func failureOf(raised *pgconn.PgError) *sqlrole.Failure {
	deliberate := raised.Routine == "exec_stmt_raise"
	return &sqlrole.Failure{State: raised.Code, Message: raised.Message, InFunction: raised.Where != "", Deliberate: deliberate}
}
