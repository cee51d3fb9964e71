package postgres

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Behind a pooler, each transaction borrows a session that other programs use too. It assumes
// nothing about the session, and leaves it as it was:
//
//   - A transaction that is rolled back begins with RESET ALL, which the rollback undoes.
//   - Tidewire's own statements run no code of the application. They reset, until their transaction
//     ends, the few settings that matter to them.
//   - A write commits, and its triggers may read and change any setting: see [loan].

// pooler holds what every borrowed session has to be told. It does not change after Open.
type pooler struct {
	ownRole   string            // the calls that return to the role that has logged in
	settings  map[string]string // of the URL and the pooler, by their names in lower case
	apply     string            // the calls that apply them
	isolation string            // the default level of the role or those settings

	// adopted and ignored are the settings that the sessions had in common.
	adopted, ignored map[string]string
}

// ownStatementSettings can make Tidewire's own statements fail, or change their results.
var ownStatementSettings = []string{
	"statement_timeout", "lock_timeout", "search_path", "TimeZone", "DateStyle", "IntervalStyle", "lc_monetary", "array_nulls",
	"extra_float_digits", "quote_all_identifiers", "transform_null_equals", "default_text_search_config", "default_tablespace",
	"default_transaction_read_only",
}

// temporaryLast keeps another program's temporary table from hiding a real one.
var temporaryLast = "CASE WHEN EXISTS (SELECT " + temporaryObjects + ") THEN " +
	setLocal("search_path", `concat_ws(',', nullif(current_setting('search_path'), ''), 'pg_temp')`) + " END"

// meetPooler finds out what a direct connection with the same URL would have, and what the pooler
// adds to that.
func (d *Database) meetPooler(ctx context.Context, conn *pgconn.PgConn, config *pgconn.Config) error {
	rows, err := script(ctx, conn, `SELECT usename, (SELECT reset_val FROM pg_catalog.pg_settings WHERE name = 'default_transaction_isolation')
		FROM pg_catalog.pg_stat_activity WHERE pid = pg_catalog.pg_backend_pid()`)
	if err != nil {
		return err
	}
	p := pooler{isolation: rows[0][1], settings: settingsOf(config.RuntimeParams)}
	p.ownRole = "CASE WHEN session_user <> " + escaped(rows[0][0]) + " THEN " + setLocal("session_authorization", "NULL") + " END, " + setLocal("role", "NULL")
	config.ValidateConnect = nil // Its statement would wait for a session.
	samples, known, err := p.sampleSessions(ctx, conn, config)
	if err != nil {
		return err
	}
	p.adopted, p.ignored = commonSettings(samples, known)
	maps.Copy(p.settings, p.adopted)
	var calls []string
	for _, name := range slices.Sorted(maps.Keys(p.settings)) {
		call := "pg_catalog.set_config(" + escaped(name) + ", " + escaped(p.settings[name]) + ", true)"
		_, err := script(ctx, conn, "SELECT "+strings.Join(slices.Concat([]string{p.ownRole}, calls, []string{call}), ", "))
		switch {
		case err == nil:
			calls = append(calls, call)
		case conn.IsClosed():
			return err
		default: // The parameter may be meant for the pooler.
			d.log.Warn("a parameter of the database URL is no setting that the role can make, and is ignored", "parameter", name)
			delete(p.settings, name)
		}
	}
	p.apply = strings.Join(calls, ", ")
	if level, given := p.settings["default_transaction_isolation"]; given {
		p.isolation = level // The server has just accepted it.
	}
	d.pooler = p
	return nil
}

// escaped returns a literal that does not depend on standard_conforming_strings.
func escaped(text string) string { return "E" + sqltext.Literal(strings.ReplaceAll(text, `\`, `\\`)) }

var (
	optionPattern = regexp.MustCompile(`(?:^|\s)(?:-c\s*|--)([^\s=]+)=((?:\\.|\S)*)`)
	optionEscape  = regexp.MustCompile(`\\(.)`)
)

// settingsOf returns the settings among startup parameters, with those inside "options".
func settingsOf(params map[string]string) map[string]string {
	settings := map[string]string{}
	for _, match := range optionPattern.FindAllStringSubmatch(params["options"], -1) {
		settings[strings.ToLower(strings.ReplaceAll(match[1], "-", "_"))] = optionEscape.ReplaceAllString(match[2], "$1")
	}
	for name, value := range params {
		if name != "options" {
			settings[strings.ToLower(name)] = value
		}
	}
	return settings
}

// cleanSlate returns the statements that follow BEGIN in a transaction that will be rolled back.
// The last one selects some calls.
func (d *Database) cleanSlate(calls ...string) []string {
	list := strings.Join(calls, ", ")
	if !d.pooled {
		return []string{"SELECT " + list}
	}
	return []string{resetSettings, "SELECT " + d.pooler.ownRole + ", " + d.pooler.apply + ", " + temporaryLast + ", " + list}
}

// beginDiscarded returns a script that begins such a transaction.
func (d *Database) beginDiscarded(mode string, calls ...string) string {
	return "BEGIN " + mode + "; " + strings.Join(d.cleanSlate(calls...), "; ")
}

// ownSettings returns the statement that precedes one of Tidewire's own in a borrowed session.
func (p *pooler) ownSettings() string {
	calls := []string{p.ownRole}
	for _, name := range ownStatementSettings {
		calls = append(calls, setLocal(name, "NULL"))
	}
	return "SELECT " + strings.Join(append(calls, p.apply), ", ")
}

// ownScript prepares a script of Tidewire's own statements, which is one transaction. d is nil for
// a pool of the application.
func (d *Database) ownScript(sql string) string {
	if d == nil || !d.pooled {
		return sql
	}
	mode := "ISOLATION LEVEL READ COMMITTED"
	if d.primary.Load() {
		mode += " READ WRITE"
	}
	return "SET TRANSACTION " + mode + "; " + d.pooler.ownSettings() + "; " + sql
}

// ownBatch is ownScript for a batch. It also returns the number of statements that it has added.
func (d *Database) ownBatch() (batch *pgconn.Batch, added int) {
	batch = &pgconn.Batch{}
	if !d.pooled {
		return batch, 0
	}
	batch.ExecParams(d.pooler.ownSettings(), nil, nil, nil, nil)
	return batch, 1
}

// endTransaction rolls back what is open. Otherwise the pool would close the connection, and a
// pooler the session behind it.
func endTransaction(ctx context.Context, conn *pgconn.PgConn) {
	if !conn.IsClosed() && conn.TxStatus() != 'I' {
		rollback(ctx, func(ctx context.Context) error { return conn.Exec(ctx, "ROLLBACK").Close() })
	}
}

// isDirectProxy reports whether a host hides the server's process ids, as a pooler does, although
// each connection has a session of its own.
func isDirectProxy(host string) bool {
	endpoint, _, _ := strings.Cut(host, ".")
	return strings.HasSuffix(host, ".neon.tech") && !strings.HasSuffix(endpoint, "-pooler")
}
