package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Code names a finding. Codes are stable.
type Code string

// The codes, in the order of the checks.
const (
	CodeUnreachable     Code = "PG_UNREACHABLE"        // no connection
	CodeVersion         Code = "PG_VERSION"            // the server is too old
	CodeEncoding        Code = "PG_ENCODING"           // the database is not in UTF8
	CodeStandby         Code = "PG_STANDBY"            // the server is a read-only standby
	CodeWALLevel        Code = "PG_WAL_LEVEL"          // wal_level is not logical
	CodeSlots           Code = "PG_SLOTS"              // no replication slot is free
	CodeSenders         Code = "PG_SENDERS"            // no WAL sender is free
	CodePrivileges      Code = "PG_PRIVILEGES"         // the role may not replicate
	CodeOtherDatabase   Code = "PG_OTHER_DATABASE"     // the two URLs lead to two databases
	CodePublication     Code = "PG_PUBLICATION"        // the publication is missing, or leaves something out
	CodeTable           Code = "PG_TABLE"              // a table cannot be followed
	CodeReplicaIdentity Code = "LIVE_REPLICA_IDENTITY" // not reported: REPLICA IDENTITY FULL is optional
	CodeSlot            Code = "PG_SLOT"               // the slot belongs to something else
	CodeSlotHeld        Code = "REPLICATOR_SLOT_HELD"  // another process reads the slot
	CodeSlotLost        Code = "PG_SLOT_LOST"          // the server has removed WAL that the slot needs
	CodeMutations       Code = "PG_MUTATIONS"          // the table of mutations cannot be used
	CodeSynchronous     Code = "PG_SYNCHRONOUS"        // the feed would count as a synchronous standby
	CodeBlocksWrites    Code = "PG_BLOCKS_WRITES"      // the publication makes writes to a table fail
	CodeConnections     Code = "PG_CONNECTIONS"        // the nodes may exceed a connection limit
	CodePooler          Code = "PG_POOLER"             // the replication URL leads through a pooler
	CodeSlotBlocked     Code = "PG_SLOT_BLOCKED"       // a node's slot waits for an open transaction
	CodeLongTransaction Code = "PG_LONG_TRANSACTION"   // an open transaction would block a new slot
	// CodeRetained means that the slot keeps much of the log, or that nothing bounds what it may
	// keep.
	CodeRetained Code = "PG_RETAINED"
)

// Finding is one problem of the configuration.
type Finding struct {
	Code Code
	// Fatal reports whether Run fails because of it. Other findings are warnings.
	Fatal bool
	Cause string // one line
	Fix   string // what to do: statements, or settings
}

func (f Finding) String() string { return fmt.Sprintf("%s: %s: %s", f.Code, f.Cause, f.Fix) }

// retainedMuch is how many bytes of log a slot may keep without a finding.
const retainedMuch = 1 << 30

// Check looks for everything that prevents the feed from working. It also checks the tables of
// [Options.Tables] and those that Table was called for. It changes nothing.
func (d *Database) Check(ctx context.Context) []Finding {
	c := &check{d: d}
	c.server(ctx)
	if c.stop {
		return c.found
	}
	for _, f := range d.pooler.findings() {
		c.add(codePoolerSettings, false, f.Message, f.Fix)
	}
	c.replication(ctx)
	c.publication(ctx)
	c.tables(ctx)
	if d.opts.Inspect {
		c.blocked(ctx)
		c.connections(ctx, 1, d.opts.Connections)
		c.transactions(ctx)
	}
	if d.opts.Slot != "" {
		c.slot(ctx)
	}
	return c.found
}

// CheckWrites looks for what prevents mutations from keeping their keys, and from writing to their
// tables. rights are INSERT, UPDATE and DELETE, as far as they need them on each, and USAGE if an
// insert depends on a sequence. It changes nothing.
func (d *Database) CheckWrites(ctx context.Context, rights map[row.Name][]string) []Finding {
	c := &check{d: d}
	rows := c.ask(ctx, `SELECT current_user, current_setting('default_transaction_read_only')::bool`)
	if c.stop {
		return c.found
	}
	role := rows[0][0]
	to := " TO " + sqltext.Quote(role)
	if rows[0][1] == "t" {
		c.add(CodeMutations, true, "transactions of the role "+role+" are read-only", "ALTER ROLE "+sqltext.Quote(role)+" SET default_transaction_read_only = off")
	}
	c.keys(ctx, role)
	if len(rights) == 0 {
		return c.found
	}
	tables := slices.SortedFunc(maps.Keys(rights), func(a, b row.Name) int { return strings.Compare(a.String(), b.String()) })
	var names [][]byte
	for _, table := range tables {
		names = append(names, []byte(pgx.Identifier{table.Schema, table.Table}.Sanitize()))
	}
	// The sequence of a serial column has rights of its own. CASE keeps the planner from testing an
	// index first, which is an error.
	rows = c.ask(ctx, `SELECT has_any_column_privilege(t, 'INSERT'), has_any_column_privilege(t, 'UPDATE'), has_table_privilege(t, 'DELETE'),
		(SELECT string_agg(objid::regclass::text, ', ') FROM pg_depend JOIN pg_class ON oid = objid AND relkind = 'S'
			WHERE classid = 'pg_class'::regclass AND refclassid = classid AND refobjid = t AND deptype = 'a'
				AND CASE relkind WHEN 'S' THEN NOT has_sequence_privilege(objid, 'USAGE, UPDATE') END)
		FROM (SELECT to_regclass(name)::oid AS t, n FROM unnest($1::text[]) WITH ORDINALITY AS u (name, n)) AS q ORDER BY n`, string(textArray(names)))
	for n, granted := range rows {
		table, name := tables[n], string(names[n])
		var missing []string
		for i, right := range []string{"INSERT", "UPDATE", "DELETE"} {
			if granted[i] != "t" && slices.Contains(rights[table], right) {
				missing = append(missing, right)
			}
		}
		if len(missing) > 0 {
			list := strings.Join(missing, ", ")
			c.add(CodeMutations, true, "the role "+role+" may not "+list+" in "+name+", as mutations do", "GRANT "+list+" ON "+name+to)
		}
		if sequences := granted[3]; sequences != "" && slices.Contains(rights[table], "INSERT") {
			c.add(CodeMutations, slices.Contains(rights[table], "USAGE"), "the role "+role+" may not use "+sequences+", which numbers new records of "+name, "GRANT USAGE ON SEQUENCE "+sequences+to)
		}
	}
	return c.found
}

// CheckFollowers looks whether n processes can follow the server at a time. It changes nothing.
func (d *Database) CheckFollowers(ctx context.Context, n int) []Finding {
	c := &check{d: d}
	for _, r := range c.ask(ctx, `SELECT name, setting FROM pg_settings WHERE name IN ('max_replication_slots', 'max_wal_senders') AND setting::int < $1 ORDER BY name`, strconv.Itoa(n)) {
		code := CodeSlots
		if r[0] == "max_wal_senders" {
			code = CodeSenders
		}
		c.add(code, false, fmt.Sprintf("%s is %s, and up to %d processes replicate from the server at a time", r[0], r[1], n), fmt.Sprintf("ALTER SYSTEM SET %s = %d, and restart the server", r[0], max(n, 10))+seeHosted)
	}
	return c.found
}

// check collects findings.
type check struct {
	d     *Database
	found []Finding
	stop  bool // later checks cannot be made
}

func (c *check) add(code Code, fatal bool, cause, fix string) {
	c.found = append(c.found, Finding{code, fatal, cause, fix})
}

// ask runs a query. If it fails, ask notes a finding and returns nil.
func (c *check) ask(ctx context.Context, sql string, args ...string) [][]string {
	rows, err := c.d.query(ctx, sql, args...)
	if err != nil && !c.stop {
		c.stop = true
		c.found = append(c.found, unreachable("URL", err))
	}
	return rows
}

// seeHosted ends the fixes that need a superuser, which hosted services do not offer.
const seeHosted = "; on a hosted service, see docs/operations/postgres.md#hosted-services"

func unreachable(which string, err error) Finding {
	if sqlState(err) == "42501" {
		return Finding{CodePrivileges, true, oneLine(err), "grant that privilege to the role of the " + which}
	}
	return Finding{CodeUnreachable, false, oneLine(err), "start the server, or correct the " + which}
}

func oneLine(err error) string {
	if fromServer, ok := errors.AsType[*pgconn.PgError](err); ok { // without the failed attempt at TLS
		err = fromServer
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}

func (c *check) server(ctx context.Context) {
	rows := c.ask(ctx, `SELECT current_setting('server_version'), current_setting('server_version_num'), current_setting('server_encoding'), pg_is_in_recovery(), current_setting('wal_level'),
		current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots), current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication),
		(SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1), current_setting('max_replication_slots'), current_setting('max_wal_senders'),
		current_setting('synchronous_standby_names')`, c.d.opts.Slot)
	if c.stop {
		return
	}
	r := rows[0]
	number := func(i int) int { n, _ := strconv.Atoi(r[i]); return n }
	if number(1) < 130000 {
		c.add(CodeVersion, true, "the server is version "+r[0], "upgrade to PostgreSQL 13 or newer")
	}
	if r[2] != "UTF8" {
		c.add(CodeEncoding, true, "the database is encoded in "+r[2], "create it with ENCODING 'UTF8'")
	}
	if r[3] == "t" {
		c.add(CodeStandby, true, "the server is a standby", "name the primary in the URL, for example with target_session_attrs=read-write")
	}
	if r[4] != "logical" {
		c.add(CodeWALLevel, true, "wal_level is "+r[4], "ALTER SYSTEM SET wal_level = 'logical', and restart the server"+seeHosted)
	}
	if matchesTidewire.MatchString(r[10]) {
		c.found = append(c.found, synchronous(r[10]))
	}
	if _, err := c.d.script(ctx, "BEGIN; SELECT pg_logical_emit_message(true, 'tidewire', ''), pg_current_wal_insert_lsn(); ROLLBACK"); sqlState(err) == "42501" {
		c.found = append(c.found, unreachable("URL", err))
	}
	running := c.d.Stats().Connected
	if number(5) <= 0 && number(7) == 0 && !running {
		c.add(CodeSlots, false, "all "+r[8]+" replication slots are taken", "drop one that nobody needs (SELECT pg_drop_replication_slot(…)), or raise max_replication_slots and restart the server")
	}
	if number(6) <= 0 && !running {
		c.add(CodeSenders, false, "all "+r[9]+" WAL senders are in use", "raise max_wal_senders and restart the server")
	}
}

// replication connects as Run does, and checks the role and the database of the connection.
func (c *check) replication(ctx context.Context) {
	conn, err := pgconn.ConnectConfig(ctx, c.d.replication.Load())
	if err != nil {
		c.found = append(c.found, replicationRefused(err))
		return
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if _, err := script(ctx, conn, "IDENTIFY_SYSTEM"); err != nil {
		c.found = append(c.found, replicationRefused(err))
		return
	}
	there, err := script(ctx, conn, identitySQL)
	if err != nil {
		c.found = append(c.found, unreachable("replication URL", err))
		return
	}
	if here := c.ask(ctx, identitySQL); !c.stop && (here[0][0] != there[0][0] || here[0][1] != there[0][1]) {
		c.found = append(c.found, otherDatabase)
	}
}

// identitySQL identifies a database, independent of its address and name.
const identitySQL = `SELECT (SELECT system_identifier FROM pg_control_system()), (SELECT oid FROM pg_database WHERE datname = current_database())`

var otherDatabase = Finding{CodeOtherDatabase, true, "the replication URL leads to another database than the URL", "give the same host, port and database in both"}

// replicationRefused returns the finding for a refused connection: missing privileges, or no
// server.
func replicationRefused(err error) Finding {
	switch sqlState(err) {
	case "42501", "28000":
		return Finding{CodePrivileges, true, oneLine(err), "ALTER ROLE … REPLICATION for the role in the URL, and a line in pg_hba.conf that lets the role connect to the database" + seeHosted}
	case "08P01":
		if strings.Contains(err.Error(), "startup parameter") {
			return Finding{CodePooler, true, "replication cannot go through this pooler: " + oneLine(err), "set postgres.replication_url to the server itself"}
		}
	case "42601": // Only a replication connection knows the syntax of its commands.
		return Finding{CodePooler, true, "replication cannot go through this pooler: it opens an ordinary session instead", "set postgres.replication_url to the server itself"}
	case "28P01", "3D000", "42704":
		return Finding{CodeUnreachable, true, oneLine(err), "correct the replication URL"}
	case "53300":
		return Finding{CodeSenders, false, oneLine(err), "raise max_wal_senders and restart the server"}
	}
	return unreachable("replication URL", err)
}

func (d *Database) noPublication() Finding {
	var tables []string
	for _, f := range d.tables.all() { // only tables that are safe to publish
		tables = append(tables, sqltext.QuoteTable(f.last.name()))
	}
	slices.Sort(tables)
	return Finding{
		CodePublication, true, "publication " + d.opts.Publication + " does not exist, and this role may not create it",
		d.createPublication(tables...),
	}
}

func (d *Database) partialPublication() Finding {
	return Finding{
		CodePublication, true, "publication " + d.opts.Publication + " leaves kinds of changes out",
		publishAll(d.opts.Publication),
	}
}

// publishesAll is the condition over pg_publication that no kind of change is left out. publishAll
// is the setting that repairs a publication.
const publishesAll = `(pubinsert AND pubupdate AND pubdelete AND pubtruncate)`

func publishAll(publication string) string {
	return "ALTER PUBLICATION " + publication + " SET (publish = 'insert, update, delete, truncate')"
}

func (c *check) publication(ctx context.Context) {
	rows := c.ask(ctx, `SELECT `+publishesAll+` FROM pg_publication WHERE pubname = $1`, c.d.opts.Publication)
	switch {
	case c.stop:
	case len(rows) == 1 && rows[0][0] != "t":
		c.found = append(c.found, c.d.partialPublication())
	case len(rows) == 0:
		if may := c.ask(ctx, `SELECT has_database_privilege(current_database(), 'CREATE') AND NOT current_setting('default_transaction_read_only')::bool`); !c.stop && may[0][0] != "t" {
			c.found = append(c.found, c.d.noPublication())
		}
	}
}

func (c *check) tables(ctx context.Context) {
	wanted := map[row.Name]bool{}
	for _, n := range c.d.opts.Tables {
		wanted[n] = true
	}
	for _, x := range c.d.tables.all() {
		wanted[x.last.name()] = true
	}
	all, err := c.d.describeOnce(ctx, slices.Collect(maps.Keys(wanted)))
	if err != nil {
		c.found = append(c.found, unreachable("URL", err))
		return
	}
	var unpublished []*description
	for n := range wanted {
		x := all[n]
		if x == nil {
			c.add(CodeTable, true, "table "+n.String()+" does not exist", "create it, or take it out of the configuration")
			continue
		}
		if why := x.unfit(); why != "" {
			cause, fix, _ := strings.Cut(why, ": ")
			c.add(CodeTable, true, "table "+n.String()+" cannot be replicated: "+cause, fix)
			continue
		}
		if x.Kind == "p" && c.d.version < 150000 {
			c.add(CodeVersion, false, "before PostgreSQL 15, an open replication stream can overlook that a partition of "+n.String()+" was attached or detached",
				"restart Tidewire after ATTACH PARTITION and DETACH PARTITION, or upgrade PostgreSQL")
		}
		if x.Published == "" {
			unpublished = append(unpublished, x)
		}
	}
	c.uncovered(ctx, unpublished)
}

// uncovered notes the tables that this role may not add to the publication, which lacks them.
func (c *check) uncovered(ctx context.Context, tables []*description) {
	if len(tables) == 0 {
		return
	}
	var oids []uint32
	for _, x := range tables {
		oids = append(oids, x.OID)
	}
	const ofTables = `SELECT c.oid FROM pg_class c WHERE c.oid = ANY ($2::oid[]) AND `
	denied := slices.Concat(c.ask(ctx, ofTables+`(`+mayPublishSQL("$1")+`) IS NOT TRUE`, c.d.opts.Publication, oidArray(oids))...)
	for _, x := range tables {
		if slices.Contains(denied, oidText(x.OID)) {
			c.add(CodePublication, true, "table "+x.name().String()+" is not in publication "+c.d.opts.Publication+", and this role may not add it",
				c.d.addToPublication(x.name()))
		}
	}
}

func (c *check) slot(ctx context.Context) {
	s, err := c.d.slotState(ctx)
	switch {
	case err != nil:
		c.found = append(c.found, unreachable("URL", err))
		return
	case s == nil:
		return // Run creates it
	case s.foreign != "":
		c.found = append(c.found, c.d.foreignSlot(s))
		return
	case s.lost:
		c.add(CodeSlotLost, false, "the server has removed WAL that slot "+s.name+" needs", "none is needed: it is created again and the feed is reset; raise max_slot_wal_keep_size to keep it next time")
	case s.pid != 0 && !c.d.Stats().Connected:
		c.add(CodeSlotHeld, false, fmt.Sprintf("slot %s is read by process %d of the server (%s)", s.name, s.pid, s.by), "none, if that is another node: this one stands by")
	}
	if s.retained >= retainedMuch {
		c.add(CodeRetained, false, fmt.Sprintf("slot %s retains %d MiB of WAL (%s)", s.name, s.retained>>20, s.status), "start a node that reads it, or SELECT pg_drop_replication_slot("+sqltext.Literal(s.name)+")")
	} else if s.unlimited {
		c.add(CodeRetained, false, "an inactive slot can retain unlimited WAL", "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB', and reload the server"+seeHosted)
	}
}

// slot is the state of the durable slot on the server.
type slot struct {
	name, status, foreign, by string
	pid                       int // the process of the server that reads it
	confirmed                 lsn
	lost, unlimited           bool
	retained                  int64
}

func (d *Database) foreignSlot(s *slot) Finding {
	return Finding{CodeSlot, true, "slot " + s.name + " " + s.foreign, "choose another name, or SELECT pg_drop_replication_slot(" + sqltext.Literal(s.name) + ")"}
}

// slotState returns the state of the durable slot, or nil if there is none.
func (d *Database) slotState(ctx context.Context) (*slot, error) {
	rows, err := d.query(ctx, `SELECT coalesce(plugin, ''), slot_type, coalesce(database, ''), coalesce(active_pid, 0), coalesce(confirmed_flush_lsn::text, '0/0'), coalesce(wal_status, ''), temporary,
		coalesce(pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn), 0)::int8, current_setting('max_slot_wal_keep_size') = '-1', current_database(),
		coalesce((SELECT application_name || ' at ' || coalesce(client_addr::text, 'local') FROM pg_stat_replication r WHERE r.pid = s.active_pid), 'not known'),
		coalesce(to_jsonb(s)->>'invalidation_reason', '') FROM pg_replication_slots s WHERE slot_name = $1`, d.opts.Slot)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	r := rows[0]
	s := &slot{name: d.opts.Slot, status: r[5], by: r[10], lost: r[5] == "lost" || r[11] != "", unlimited: r[8] == "t"}
	s.pid, _ = strconv.Atoi(r[3])
	s.retained, _ = strconv.ParseInt(r[7], 10, 64)
	switch {
	case r[1] != "logical" || r[0] != "pgoutput":
		s.foreign = "is of another kind (" + r[1] + " " + r[0] + ")"
	case r[2] != r[9]:
		s.foreign = "belongs to the database " + r[2]
	case r[6] == "t":
		s.foreign = "is temporary"
	}
	s.confirmed, err = parseLSN(r[4])
	return s, err
}

// DropSlot drops the durable slot. It fails if a process reads the slot. A missing slot is not an
// error.
func (d *Database) DropSlot(ctx context.Context) error {
	_, err := d.query(ctx, `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1`, d.opts.Slot)
	if err != nil {
		return fmt.Errorf("postgres: drop slot %s: %w", d.opts.Slot, err)
	}
	return nil
}
