package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const applicationName = "tidewire"

// setting is the name of a setting, and its value as an SQL literal.
type setting struct{ name, value string }

// formats fixes the output formats that package row parses. Settings that change what a value
// means, such as TimeZone, lc_monetary or the order of day and month, stay the database's, except
// that defaults such as CURRENT_TIMESTAMP have to agree with [Options.TimestampsUTC].
func (d *Database) formats() []setting {
	all := []setting{{"DateStyle", "'ISO'"}, {"bytea_output", "'hex'"}, {"extra_float_digits", "'3'"}}
	if d.opts.TimestampsUTC {
		all = append(all, setting{"TimeZone", "'UTC'"})
	}
	return all
}

// catalogSettings precedes each catalog query, so that names come schema-qualified.
const catalogSettings = `SELECT pg_catalog.set_config(n, v, true) FROM (VALUES ('search_path', 'pg_catalog'), ('jit', 'off'),
	('DateStyle', 'ISO'), ('TimeZone', 'UTC'), ('bytea_output', 'hex'), ('standard_conforming_strings', 'on')) AS s (n, v)`

// fixedSettings returns the settings of every read and write. JIT is off because compiling a read
// with a thousand arguments takes longer than running it.
func (d *Database) fixedSettings() []setting {
	return append(d.formats(), setting{"jit", "'off'"}, setting{"standard_conforming_strings", "'on'"})
}

// setLocal returns a call that gives a setting the value of an expression until the transaction
// ends.
func setLocal(name, expression string) string {
	return "pg_catalog.set_config('" + name + "', " + expression + ", true)"
}

// extendSearchPath returns a call that appends the schemas of extension types to the search path,
// or "" if there are none. Without its operators, a type such as citext would silently be compared
// as text.
func (d *Database) extendSearchPath() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.typeSchemas) == 0 {
		return ""
	}
	return setLocal("search_path", `concat_ws(',', nullif(current_setting('search_path'), ''), `+sqltext.Literal(strings.Join(d.typeSchemas, ","))+`)`)
}

// settingCalls returns the calls that make the settings and the limits of a read or a write.
func (d *Database) settingCalls(ctx context.Context, conn *pgconn.PgConn) []string {
	calls := append(attemptOn(conn).calls(), idleCall(ctx))
	for _, s := range d.fixedSettings() {
		calls = append(calls, setLocal(s.name, s.value))
	}
	if path := d.extendSearchPath(); path != "" {
		calls = append(calls, path)
	}
	return calls
}

func (d *Database) addTypeSchema(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	name = sqltext.Quote(name)
	if !slices.Contains(d.typeSchemas, name) {
		d.typeSchemas = append(d.typeSchemas, name)
	}
}

// configure prepares the configuration of any connection. It sets only startup parameters that
// poolers accept.
func (d *Database) configure(c *pgconn.Config) {
	dburl.DropClientOptions(c.RuntimeParams)
	c.RuntimeParams["application_name"] = applicationName
	c.RuntimeParams["client_encoding"] = "UTF8"
	if c.ValidateConnect != nil {
		return
	}
	several := slices.ContainsFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.Host != c.Host || f.Port != c.Port })
	c.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if !several && !d.primary.Load() { // Check explains a URL that names a standby
			return nil
		}
		return pgconn.ValidateConnectTargetSessionAttrsPrimary(ctx, conn)
	}
}

// localZoneSQL is the session's time zone if it differs from UTC in some season, and otherwise
// empty.
const localZoneSQL = `(SELECT coalesce(min(current_setting('TimeZone')), '')
	FROM generate_series(now(), now() + interval '1 year', '1 month') AS at WHERE extract(timezone FROM at) <> 0)`

// identify learns the server's version, role and time zone, and whether a pooler is in between.
func (d *Database) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.opts.Timeout)
	defer cancel()
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	pg := conn.PgConn()
	rows, err := script(ctx, pg, `SELECT current_setting('server_version_num'), pg_is_in_recovery(), pg_backend_pid(), `+localZoneSQL)
	if err != nil {
		return err
	}
	if !d.opts.TimestampsUTC && !d.opts.TimestampsLocal {
		d.unknownZone = rows[0][3]
		d.opts.TimestampsUTC = d.unknownZone == ""
	}
	d.primary.Store(rows[0][1] == "f")
	d.pooled = rows[0][2] != fmt.Sprint(pg.PID())
	if d.pooled {
		d.proxied = isDirectProxy(conn.Config().Host)
		if err := d.meetPooler(ctx, pg, &conn.Config().Config); err != nil {
			return err
		}
		d.pool.Reset() // This connection would prepare statements by name.
	}
	d.version, err = strconv.Atoi(rows[0][0])
	return err
}

// matchReads makes the stream print values as reads do, even if it connects as another role.
func (c *link) matchReads(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.d.opts.Timeout)
	defer cancel()
	rows, err := c.d.script(ctx, `SELECT format('SELECT pg_catalog.set_config(%L, %L, false);', n, current_setting(n))
		FROM unnest('{TimeZone,IntervalStyle,lc_monetary,search_path}'::text[]) AS n`)
	if err != nil {
		return err
	}
	statements := slices.Concat(rows...)
	for _, s := range c.d.formats() {
		statements = append(statements, "SET "+s.name+" = "+s.value+";")
	}
	_, err = script(ctx, c.pg, strings.Join(statements, ""))
	return err
}
