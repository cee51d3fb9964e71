package postgres

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// writeSession gives one write a clean session, and removes what the write leaves in it. Its
// statements travel with others, so they take no round trip.
type writeSession interface {
	// open begins the transaction. An empty level of isolation means the default.
	open(isolation string) []sqltx.Statement
	// opened takes the results of open. It returns false if the write has to begin again, because
	// the database's code has changed.
	opened(results []sqltx.Result) bool
	// isolate comes between two steps, and makes the session as it was after open.
	isolate() []sqltx.Statement
	// close comes right before COMMIT, after deferred triggers have run. A rollback needs nothing.
	close() []sqltx.Statement
}

const discardTemporary = "DISCARD TEMP"

func (d *Database) newWriteSession(ctx context.Context, conn *pgconn.PgConn, used usedSettings) writeSession {
	calls := d.settingCalls(ctx, conn)
	if d.pooled {
		readOnly := setLocal("transaction_read_only", "current_setting('default_transaction_read_only')")
		calls = append([]string{d.pooler.apply, temporaryLast, readOnly}, calls...)
	}
	settings := []sqltx.Statement{command("SELECT " + strings.Join(calls, ", "))}
	if d.plansHoldState.Load() {
		settings = append(settings, command(discardPlans))
	}
	if d.pooled {
		return &loan{d: d, used: used, settings: settings}
	}
	return ownSession{settings}
}

// ownSession is the session of a direct connection, which is clean between transactions.
type ownSession struct{ settings []sqltx.Statement }

func beginSQL(isolation string) string {
	if isolation == "" {
		return "BEGIN"
	}
	return "BEGIN ISOLATION LEVEL " + isolation
}

func (s ownSession) open(isolation string) []sqltx.Statement {
	return append([]sqltx.Statement{command(beginSQL(isolation))}, s.settings...)
}

func (ownSession) opened([]sqltx.Result) bool { return true }

func (s ownSession) isolate() []sqltx.Statement { return append(s.close(), s.settings...) }

func (ownSession) close() []sqltx.Statement {
	return []sqltx.Statement{command(resetSettings), command(discardTemporary)}
}

// loan is a session that a write has borrowed from a pooler.
//
// A committed RESET ALL would erase the settings of other programs. So a loan notes each setting
// that it finds, and resets it for this transaction alone. Before the commit it gives each setting
// the value that it found, or none, which undoes a trigger's SET. Custom settings are known only
// from the code that names them. If code computes a name, keeping actors apart comes first: the
// loan then also runs RESET ALL, and restores what it knows.
type loan struct {
	d        *Database
	used     usedSettings
	settings []sqltx.Statement

	// Set by opened.
	role      string
	found     string // a JSON object of settings
	temporary string // an array of OIDs
}

// temporaryObjects is the FROM and WHERE of the session's temporary objects.
const temporaryObjects = `FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_namespace'::regclass AND refobjid = pg_catalog.pg_my_temp_schema()`

// changedSQL selects the names of the settings that the session may have changed. temp_buffers
// cannot be changed once it is in use.
func (l *loan) changedSQL() string {
	permitted := "pg_catalog.current_setting('is_superuser')::bool"
	if l.d.version >= 150000 {
		permitted = "pg_catalog.has_parameter_privilege(name, 'SET')"
	}
	return `SELECT name FROM pg_catalog.pg_settings WHERE source = 'session' AND (context = 'user' OR ` + permitted + `)
		AND name NOT IN ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable', 'temp_buffers')
		UNION ` + definedAmong(l.used.Names)
}

// hide selects those settings, and resets them until the transaction ends.
func (l *loan) hide() sqltx.Statement {
	return selectTexts(2, `SELECT coalesce(pg_catalog.json_object_agg(name, value), '{}'), count(pg_catalog.set_config(name, NULL, true))
		FROM (SELECT name, pg_catalog.current_setting(name) AS value FROM (`+l.changedSQL()+`) AS changed OFFSET 0) AS found`)
}

func (l *loan) resetUnnamed() []sqltx.Statement {
	if !l.used.Computed {
		return nil
	}
	return []sqltx.Statement{command(resetSettings)}
}

func (l *loan) open(isolation string) []sqltx.Statement {
	return slices.Concat([]sqltx.Statement{
		command(beginSQL(cmp.Or(isolation, l.d.pooler.isolation)) + " READ WRITE"),
		selectTexts(3, "SELECT pg_catalog.current_setting('role'), "+l.d.pooler.ownRole),
		l.hide(),
		selectTexts(2, "SELECT ARRAY(SELECT objid "+temporaryObjects+"), "+codeVersionSQL),
	}, l.resetUnnamed(), l.settings)
}

func (l *loan) opened(results []sqltx.Result) bool {
	l.role = results[1].Rows[0][0].Text()
	l.found = results[2].Rows[0][0].Text()
	l.temporary = results[3].Rows[0][0].Text()
	return results[3].Rows[0][1].Text() == l.used.version
}

// dropTemporary drops the temporary objects that the write has made.
func (l *loan) dropTemporary() sqltx.Statement {
	if l.temporary == "{}" {
		return command(discardTemporary)
	}
	return command(`DO $$ DECLARE statement text; BEGIN
		FOREACH statement IN ARRAY ARRAY(SELECT (SELECT format('DROP %s IF EXISTS %s CASCADE', type, identity) FROM pg_identify_object(classid, objid, 0))
			` + temporaryObjects + ` AND objid <> ALL ('` + l.temporary + `') ORDER BY objid DESC)
		LOOP EXECUTE statement; END LOOP; END $$`)
}

func (l *loan) isolate() []sqltx.Statement {
	// Hiding a trigger's setting would also hide it from close, which restores all that was found.
	reset := command("SELECT pg_catalog.set_config(name, NULL, false) FROM (" + l.changedSQL() + ") AS changed")
	return slices.Concat([]sqltx.Statement{l.dropTemporary(), reset}, l.resetUnnamed(), l.settings)
}

func (l *loan) close() []sqltx.Statement {
	// A restored value is hidden again at once, or synchronous_commit would apply to this commit.
	restore := command(`SELECT pg_catalog.set_config(name, found, false), CASE WHEN found IS NOT NULL THEN pg_catalog.set_config(name, present, true) END
		FROM (SELECT name, $1::json ->> name AS found, pg_catalog.current_setting(name) AS present
			FROM (`+l.changedSQL()+` UNION SELECT pg_catalog.json_object_keys($1::json)) AS changed OFFSET 0) AS settings`, l.found)
	return slices.Concat(
		[]sqltx.Statement{command(sqlrole.ResetRole), l.dropTemporary()},
		l.resetUnnamed(),
		[]sqltx.Statement{restore, command("SELECT pg_catalog.set_config('role', $1, false)", l.role)},
	)
}

// beginWrite begins an ordinary transaction in one round trip.
func (d *Database) beginWrite(ctx context.Context, conn *pgx.Conn, isolation string) (pgx.Tx, writeSession, error) {
	if d.pooled {
		return d.beginLoan(ctx, conn, isolation)
	}
	session := d.newWriteSession(ctx, conn.PgConn(), usedSettings{})
	var opening []string
	for _, s := range session.open(isolation) {
		opening = append(opening, s.SQL)
	}
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: strings.Join(opening, "; ")})
	return tx, session, err
}

func (d *Database) beginLoan(ctx context.Context, conn *pgx.Conn, isolation string) (pgx.Tx, writeSession, error) {
	tx, err := handleOf(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	used := d.custom.current()
	for reload := used.version == ""; ; reload = true {
		if reload {
			used, err = d.custom.load(ctx, d, conn.PgConn())
			if err != nil {
				return nil, nil, err
			}
		}
		session := d.newWriteSession(ctx, conn.PgConn(), used)
		results, err := pipelineOf(conn.PgConn(), true).run(ctx, session.open(isolation))
		if err != nil {
			return nil, nil, err
		}
		// Names that were read for this very write will do, so that constant DDL cannot stop it.
		if current := session.opened(results); current || reload {
			return tx, session, nil
		}
		endTransaction(ctx, conn.PgConn())
	}
}

// handleOf returns the driver's handle for whatever transaction a connection is in. The driver's
// own way to begin one discards the results that a loan needs. The handle is never closed, because
// writes end with plain statements.
func handleOf(ctx context.Context, conn *pgx.Conn) (pgx.Tx, error) {
	const key = "tidewire.handle"
	cache := conn.PgConn().CustomData()
	if tx, ok := cache[key].(pgx.Tx); ok {
		return tx, nil
	}
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: ";"})
	cache[key] = tx
	return tx, err
}
