package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// description is what the catalog says about a table.
type description struct {
	OID         uint32
	Schema      string
	Name        string
	Kind        string // relkind
	Persistence string
	Identity    string // d, n, f or i
	Partition   bool   // of another table
	Root        string // of a partition
	RowSecurity rowSecurity
	Select      bool // may be read
	Parent      bool // has children by inheritance or partition
	Columns     []column
	Primary     []string // key columns, in order; null when there is none, or it is deferrable
	Index       []string // columns of the replica identity index, in the same form
	Foreign     []string // the columns of its foreign keys
	Nodes       []node   // partitions on all levels
	Published   string   // how the publication covers it; changes when it is added again
	Filtered    bool     // by a row filter or a column list
	Lacking     string   // the publication, when it leaves kinds of changes out
	NoGenerated string   // the publication, when it omits generated columns and this role cannot change that
	UniqueIndex string   // a unique index over NOT NULL columns
	Unique      []string // its columns
	Role        string   // that asked
	NoUsage     bool     // the role may not use the schema
	ViaRoot     bool
	File        string // the file of its rows
	Toast       uint32 // the table of its long values
	Named       string // a value that changes with every renaming

	types       map[uint32]pgType
	version     int // of the server
	publication string
}

type column struct {
	Name      string
	Num       int // the number of the column; a column that is dropped and made again gets another one
	Type      uint32
	Mod       int32
	NotNull   bool
	Generated bool
	Virtual   bool
	Denied    bool // the role may not select it
	Default   string
	Identity  string
	Version   string        // changes with every ALTER of it
	Collation row.Collation `json:"-"`

	Coll *collation
}

type collation struct {
	OID           uint32
	Provider      string
	Locale        string
	Deterministic bool
}

type node struct {
	OID      uint32
	Name     string
	Leaf     bool
	Identity string
	Created  bool   // created as a partition, so it had no rows before
	Attached string // the transaction that made it one
	File     string
}

// moved reports whether the rows of a partition were written anew since it was created.
func (n *node) moved() bool { return n.File != oidText(n.OID) }

type pgType struct {
	OID   uint32
	Type  string // typtype
	Array bool
	Elem  uint32
	// Of a domain.
	Base        uint32
	Mod         int32
	Default     string
	NotNull     bool
	Name        string
	Schema      string
	Labels      []string
	utc         bool   // see [Options.TimestampsUTC]
	unknownZone string // see [row.Column.UnknownZone]
}

// catalog runs a query that sees everything that the stream has begun to deliver. Rows are often
// changed right after the table was altered, or in the same transaction.
func (d *Database) catalog(ctx context.Context, sql string, args ...string) ([][]string, error) {
	if d.opts.Inspect && !d.running.Load() { // There is no stream.
		return d.query(ctx, sql, args...)
	}
	wait := backoff.Backoff{Initial: time.Millisecond, Max: 50 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		f, err := d.fence(ctx)
		if err != nil {
			return nil, err
		}
		if _, hidden := d.begun.hiddenFrom(f); !hidden {
			return d.query(ctx, sql, args...)
		}
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return nil, ctx.Err()
		}
	}
}

// untouchedColumnSQL is true for a partition l that still has a column as CREATE TABLE wrote it,
// together with its system column a. ATTACH PARTITION rewrites them all, so this tells a table that
// was created as a partition from one that was created, filled and attached in one transaction.
const untouchedColumnSQL = `EXISTS (SELECT FROM pg_attribute u
	WHERE u.attrelid = l.oid AND u.attnum > 0 AND NOT u.attisdropped AND u.xmin = a.xmin AND u.cmin = a.cmin)`

// notNullSQL is true for a column a that holds no NULL. Since PostgreSQL 18, attnotnull is also set
// by a constraint that is NOT VALID, which older rows may violate.
const notNullSQL = `(a.attnotnull AND NOT EXISTS (SELECT FROM pg_constraint nn
	WHERE nn.conrelid = a.attrelid AND nn.contype = 'n' AND NOT nn.convalidated AND a.attnum = ANY (nn.conkey)))`

// describe returns what the catalog says about the tables that meet a condition over c (pg_class)
// and n (pg_namespace). The parameters of the condition begin with $2.
func (d *Database) describe(ctx context.Context, condition string, args ...string) ([]*description, error) {
	namespace, attached := "", "true"
	if d.version >= 150000 {
		namespace = `, (SELECT 'schema ' || x.oid FROM pg_publication_namespace x, pub WHERE x.pnpubid = pub.oid AND x.pnnspid = c.relnamespace)`
	}
	if d.version >= 140000 {
		attached = "NOT i.inhdetachpending"
	}
	key := func(which string) string {
		return `(SELECT json_agg(a.attname ORDER BY k.ord) FROM pg_index i, unnest(i.indkey) WITH ORDINALITY k (num, ord), pg_attribute a WHERE i.indrelid = c.oid AND i.` + which +
			` AND i.indisvalid AND i.indimmediate AND k.ord <= i.indnkeyatts AND a.attrelid = c.oid AND a.attnum = k.num)`
	}
	sql := `
WITH pub AS (SELECT oid, puballtables, pubviaroot, CASE WHEN NOT ` + publishesAll + ` THEN pubname END AS lacking,
	CASE WHEN to_jsonb(p)->>'pubgencols' = 'n' AND NOT pg_has_role(pubowner, 'USAGE') THEN pubname END AS nogenerated FROM pg_publication p WHERE pubname = $1),
db AS (SELECT to_jsonb(d) AS j FROM pg_database d WHERE datname = current_database())
SELECT json_build_object(
	'oid', c.oid::int8, 'schema', n.nspname, 'name', c.relname, 'kind', c.relkind, 'file', c.relfilenode::text, 'toast', c.reltoastrelid::int8, 'named', (SELECT t.xmin::text FROM pg_type t WHERE t.oid = c.reltype), 'persistence', c.relpersistence, 'identity', c.relreplident,
	'partition', c.relispartition, 'root', CASE WHEN c.relispartition THEN pg_partition_root(c.oid)::text END,
	'rowSecurity', ` + rowSecuritySQL + `, 'select', coalesce(has_any_column_privilege(c.oid, 'SELECT'), true), 'parent', EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid),
	'columns', (SELECT json_agg(json_build_object('name', a.attname, 'num', a.attnum, 'type', a.atttypid::int8, 'mod', a.atttypmod, 'notNull', ` + notNullSQL + `, 'denied', NOT has_column_privilege(c.oid, a.attnum, 'SELECT'), 'generated', a.attgenerated <> '', 'virtual', a.attgenerated = 'v', 'default', CASE a.attgenerated WHEN '' THEN (SELECT pg_get_expr(f.adbin, 0) FROM pg_attrdef f WHERE f.adrelid = a.attrelid AND f.adnum = a.attnum) END, 'identity', a.attidentity, 'version', a.xmin::text,
			'coll', CASE WHEN o.oid IS NOT NULL THEN json_build_object('oid', o.oid::int8, 'deterministic', o.collisdeterministic,
				'provider', CASE o.collprovider WHEN 'd' THEN coalesce(db.j->>'datlocprovider', 'c') ELSE o.collprovider::text END,
				'locale', CASE o.collprovider WHEN 'd' THEN CASE coalesce(db.j->>'datlocprovider', 'c') WHEN 'c' THEN db.j->>'datcollate' ELSE db.j->>'datlocale' END
					WHEN 'c' THEN o.collcollate ELSE to_jsonb(o)->>'colllocale' END) END) ORDER BY a.attnum)
		FROM db, pg_attribute a LEFT JOIN pg_collation o ON o.oid = a.attcollation WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped),
	'primary', ` + key("indisprimary") + `, 'index', ` + key("indisreplident") + `,
	'foreign', (SELECT json_agg(a.attname) FROM pg_constraint f, pg_attribute a WHERE f.conrelid = c.oid AND f.contype = 'f' AND a.attrelid = c.oid AND a.attnum = ANY (f.conkey)),
	'unique', ` + key("indexrelid = u.oid") + `, 'uniqueIndex', u.relname, 'role', current_user, 'noUsage', NOT has_schema_privilege(n.oid, 'USAGE'), 'noGenerated', (SELECT nogenerated FROM pub),
	'nodes', CASE c.relkind WHEN 'p' THEN (
		WITH RECURSIVE tree AS (
			SELECT i.inhrelid AS oid, i.xmin AS attached FROM pg_inherits i WHERE i.inhparent = c.oid AND ` + attached + `
			UNION ALL SELECT i.inhrelid, i.xmin FROM tree JOIN pg_inherits i ON i.inhparent = tree.oid AND ` + attached + `)
		SELECT json_agg(json_build_object('oid', l.oid::int8, 'name', l.oid::regclass::text, 'leaf', l.relkind <> 'p', 'identity', l.relreplident, 'file', l.relfilenode::text,
			'created', a.xmin = tree.attached AND ` + untouchedColumnSQL + `, 'attached', tree.attached::text) ORDER BY l.oid)
		FROM tree JOIN pg_class l USING (oid) JOIN pg_attribute a ON a.attrelid = l.oid AND a.attnum = -1) END,
	'published', coalesce((SELECT 'all' FROM pub WHERE puballtables), (SELECT 'table ' || r.oid FROM pg_publication_rel r, pub WHERE r.prpubid = pub.oid AND r.prrelid = c.oid)` + namespace + `),
	'filtered', EXISTS (SELECT FROM pg_publication_rel r, pub WHERE r.prpubid = pub.oid AND r.prrelid = c.oid AND coalesce(to_jsonb(r)->>'prqual', to_jsonb(r)->>'prattrs') IS NOT NULL),
	'lacking', (SELECT lacking FROM pub), 'viaRoot', coalesce((SELECT pubviaroot FROM pub), false))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
LEFT JOIN LATERAL (SELECT x.oid, x.relname FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid
	WHERE i.indrelid = c.oid AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL
	AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum = ANY (i.indkey) AND NOT ` + notNullSQL + `) ORDER BY x.oid LIMIT 1) u ON true
WHERE ` + condition
	rows, err := d.catalog(ctx, sql, append([]string{d.opts.Publication}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("postgres: catalog: %w", err)
	}
	var out []*description
	var oids []uint32
	for _, r := range rows {
		x := &description{version: d.version, publication: d.opts.Publication}
		if err := json.Unmarshal([]byte(r[0]), x); err != nil {
			return nil, fmt.Errorf("postgres: catalog: %w", err)
		}
		for i := range x.Columns {
			c := &x.Columns[i]
			c.Collation = c.Coll.class()
			oids = append(oids, c.Type)
		}
		out = append(out, x)
	}
	types, err := d.types(ctx, oids)
	for _, x := range out {
		x.types = types
	}
	return out, err
}

// class returns how values are compared under a collation. It is nil for columns without one, such
// as numbers.
func (c *collation) class() row.Collation {
	switch {
	case c == nil:
		return row.C
	case !c.Deterministic:
		return row.Custom
	case c.Provider == "i":
		return row.Locale
	}
	switch strings.ToLower(c.Locale) {
	case "c", "posix":
		return row.C
	case "c.utf-8", "c.utf8":
		return row.CUTF8
	}
	return row.Locale
}

// types loads types, together with the base types of domains and the elements of arrays.
func (d *Database) types(ctx context.Context, oids []uint32) (map[uint32]pgType, error) {
	rows, err := d.catalog(ctx, typesSQL, oidArray(oids))
	if err != nil {
		return nil, fmt.Errorf("postgres: catalog: %w", err)
	}
	return d.parseTypes(rows)
}

// typesSQL describes the types $1, and those that they are made of.
const typesSQL = `
WITH RECURSIVE needed (oid) AS (
	SELECT DISTINCT unnest($1::oid[]) UNION SELECT x FROM needed JOIN pg_type p USING (oid), unnest(ARRAY[p.typbasetype, p.typelem]) x WHERE x <> 0)
SELECT json_build_object('oid', oid::int8, 'type', typtype, 'array', typcategory = 'A' AND typlen = -1 AND oid NOT IN (22, 30), 'base', typbasetype::int8, 'elem', typelem::int8, 'notNull', typnotnull, 'mod', typtypmod, 'default', typdefault,
	'name', format_type(oid, -1), 'schema', (SELECT nspname FROM pg_namespace n WHERE n.oid = typnamespace), 'labels', (SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum e WHERE e.enumtypid = p.oid))
FROM pg_type p JOIN needed USING (oid)`

func (d *Database) parseTypes(rows [][]string) (map[uint32]pgType, error) {
	types := map[uint32]pgType{}
	for _, r := range rows {
		var t pgType
		if err := json.Unmarshal([]byte(r[0]), &t); err != nil {
			return nil, fmt.Errorf("postgres: catalog: %w", err)
		}
		t.utc, t.unknownZone = d.opts.TimestampsUTC, d.unknownZone
		types[t.OID] = t
		if t.Type == "b" && !t.Array && t.Schema != "pg_catalog" {
			d.addTypeSchema(t.Schema)
		}
	}
	return types, nil
}

func oidArray(oids []uint32) string {
	b := []byte{'{'}
	for i, oid := range oids {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(oid), 10)
	}
	return string(append(b, '}'))
}

// typeOf makes a type from the catalog. Unknown types are opaque.
func typeOf(types map[uint32]pgType, oid uint32, c row.Collation) row.Type {
	if t, ok := row.PostgresType(oid, c); ok {
		if types[oid].utc {
			return t.AsUTC()
		}
		return t
	}
	t, ok := types[oid]
	switch {
	case !ok:
		return row.Type{Kind: row.Opaque}
	case t.Type == "d":
		return typeOf(types, t.Base, c)
	case t.Type == "e":
		return row.Type{Kind: row.Enum, Name: t.Name, Labels: t.Labels}
	case t.Array:
		elem := typeOf(types, t.Elem, c)
		return row.Type{Kind: row.Array, Name: t.Name, Elem: &elem}
	}
	return row.Type{Kind: row.Opaque, Name: t.Name}
}

func (x *description) name() row.Name { return row.Name{Schema: x.Schema, Table: x.Name} }

// key returns the columns that identify a row in the stream. Every UPDATE and DELETE has their
// values.
func (x *description) key() []string {
	if x.Identity == "i" {
		return x.Index
	}
	if x.Identity == "f" && len(x.Primary) == 0 {
		return x.Unique
	}
	return x.Primary
}

// unfit returns why the table cannot be followed by a key, and what to do about it. It is empty if
// the table can be followed.
func (x *description) unfit() string {
	why := x.unfollowable()
	if why == "" && x.isKeyless() {
		return x.lacksKey()
	}
	return why
}

func (x *description) lacksKey() string {
	return "it has no primary key (or only a deferrable one): ALTER TABLE " + sqltext.QuoteTable(x.name()) + " ADD PRIMARY KEY (…)"
}

// unfollowable is [description.unfit], but accepts a table whose whole rows stand for a key.
func (x *description) unfollowable() string {
	q := sqltext.QuoteTable(x.name())
	switch {
	case x.Partition:
		return "it is a partition: query its root " + x.Root
	case x.Kind != "r" && x.Kind != "p":
		return "it is not a table, and only tables can be replicated"
	case x.Persistence != "p":
		return "temporary and unlogged tables are not in the log: ALTER TABLE " + q + " SET LOGGED"
	case x.Parent && x.Kind == "r":
		return "other tables inherit from it, and their rows come under other names"
	case x.policyProblem() != "":
		return x.policyProblem()
	case !x.Select:
		return "this role may not read it: " + strings.Join(x.missingGrants(), "; ")
	case x.NoUsage:
		return "this role may not use its schema: " + strings.Join(x.missingGrants(), "; ")
	case x.blocksWrites() != "":
		return x.blocksWrites()
	case x.generatedKey() && x.version < 180000:
		return "its key has a generated column, which is not replicated before PostgreSQL 18: ALTER TABLE " + q + " REPLICA IDENTITY USING INDEX … with another unique index"
	case len(x.key()) == 0 && !x.isKeyless():
		return x.lacksKey()
	case x.Filtered:
		return "the publication filters its rows or columns: ALTER PUBLICATION … DROP TABLE " + q + ", and add it again without"
	case x.Lacking != "":
		return "the publication leaves kinds of changes out: " + publishAll(x.Lacking)
	}
	return ""
}

// missingGrants returns the statements that let the role read the table.
func (x *description) missingGrants() (statements []string) {
	if !x.Select {
		statements = append(statements, "GRANT SELECT ON "+sqltext.QuoteTable(x.name())+" TO "+sqltext.Quote(x.Role))
	}
	if x.NoUsage {
		statements = append(statements, "GRANT USAGE ON SCHEMA "+sqltext.Quote(x.Schema)+" TO "+sqltext.Quote(x.Role))
	}
	return statements
}

// layout describes the table as its rows are delivered.
func (x *description) layout() *layout {
	t := &row.Table{Name: x.name()}
	l := &layout{table: t, columns: make([]relationColumn, len(x.Columns)), generated: make([]bool, len(x.Columns))}
	for i, c := range x.Columns {
		notNull := c.NotNull || x.types[c.Type].Type == "d" && x.types[c.Type].NotNull
		typ, value, mod := typeOf(x.types, c.Type, c.Collation), c.Default, c.Mod
		if domain := x.types[c.Type]; domain.Type == "d" {
			value, mod = cmp.Or(value, domain.Default), domain.Mod
		}
		if c.Identity != "" {
			value = "nextval"
		}
		if typ.Kind == row.Numeric {
			value = scaled(value, mod)
		}
		t.Columns = append(t.Columns, row.Column{
			Name: c.Name, Type: typ, NotNull: notNull, Default: value, Computed: c.Generated || c.Identity == "a", Unreadable: c.Denied,
		})
		if typ.Kind == row.Timestamp || typ.Kind == row.TimestampTZ {
			t.Columns[i].TimeStep = row.TimeStepOf(int(mod))
		}
		if typ.Kind == row.Timestamp || typ.Elem != nil && typ.Elem.Kind == row.Timestamp {
			t.Columns[i].UnknownZone = x.types[c.Type].unknownZone
		}
		l.columns[i] = relationColumn{name: c.Name, oid: c.Type, mod: c.Mod}
		l.generated[i] = c.Generated
	}
	for _, k := range x.key() {
		t.Key = append(t.Key, t.Column(k))
	}
	secrets.Mark(t, x.Foreign)
	if x.isKeyless() {
		useWholeRowAsKey(t)
	}
	return l
}

// What moved says when columns have changed, and when rows were written anew.
const (
	altered   = "was altered"
	rewritten = "was rewritten"
)

// moved compares two descriptions of a table. It returns the event that changed rows without a
// change in the stream, or "". last is the description of the newest layout: a reader with that
// layout already knows its columns.
func moved(old, last, now *description) string {
	switch {
	case now == nil:
		return "was dropped"
	case old.OID != now.OID:
		return "was replaced"
	case old.name() != now.name(), old.Named != now.Named: // reads find the table by its name
		return "was renamed"
	case now.Published == "":
		return "was taken out of the publication"
	case now.unfitAfter(old) != "":
		return "can no longer be replicated: " + now.unfitAfter(old)
	case old.Published != now.Published:
		return "was out of the publication for a while"
	case old.RowSecurity != now.RowSecurity:
		return "had its row security changed"
	case !last.layout().equal(now.layout()), !old.kept(now):
		return altered
	case old.rewritten(now):
		return rewritten
	}
	before := map[uint32]node{}
	for _, n := range old.Nodes {
		before[n.OID] = n
	}
	for _, n := range now.Nodes {
		b, known := before[n.OID]
		delete(before, n.OID)
		switch {
		case !known && !n.Created:
			return "has a new partition " + n.Name + " that was a table"
		case !known && n.Leaf && now.ViaRoot && n.moved():
			return "has a new partition " + n.Name + " that was truncated or rewritten"
		case known && b.Attached != n.Attached:
			return "had its partition " + n.Name + " detached for a while"
		case known && n.Leaf && now.ViaRoot && b.File != n.File:
			return "has a partition " + n.Name + " that was truncated or rewritten"
		}
	}
	for _, n := range before {
		return "has lost its partition " + n.Name
	}
	return ""
}

// kept reports whether the columns that have the same name in both descriptions are the same
// columns, with the same order of values. The layout does not show this.
func (x *description) kept(now *description) bool {
	for _, c := range x.Columns {
		i := slices.IndexFunc(now.Columns, func(o column) bool { return o.Name == c.Name })
		if i < 0 {
			continue
		}
		o := now.Columns[i]
		if c.Num != o.Num || c.Coll != nil && o.Coll != nil && *c.Coll != *o.Coll {
			return false
		}
	}
	return true
}

// rewritten reports whether an ALTER TABLE has written all rows anew. Their values may be
// different, and older snapshots find no rows at all. Like TRUNCATE, CLUSTER and VACUUM FULL, this
// gives the table new files. Unlike these, it also gives the table another table for long values.
// If the table has none, a column must have changed.
func (x *description) rewritten(now *description) bool {
	moved := x.File != now.File
	for _, n := range now.Nodes {
		i := slices.IndexFunc(x.Nodes, func(o node) bool { return o.OID == n.OID })
		moved = moved || i >= 0 && x.Nodes[i].File != n.File || i < 0 && n.Leaf && n.moved()
	}
	return moved && (x.Toast != now.Toast ||
		x.Toast == 0 && !slices.EqualFunc(x.Columns, now.Columns, func(a, b column) bool { return a.Version == b.Version }))
}

// Table implements [feed.Database]. If the publication lacks the table, it is added, under a lock
// for which writers of the table have to wait: see cover.
func (d *Database) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	found, _ := ctx.Value(prefetchKey{d}).(map[row.Name]prefetched)
	if p, ok := found[name]; ok {
		return p.table, p.err
	}
	return d.follow(ctx, name, (*description).unfit)
}

// follow adds a table to the feed, unless unfit gives a reason against that.
func (d *Database) follow(ctx context.Context, name row.Name, unfit func(*description) string) (*row.Table, error) {
	for attempt := 0; ; attempt++ {
		x, l, err := d.find(ctx, name, unfit)
		if err != nil {
			return nil, err
		}
		if l != nil {
			return l.table, nil
		}
		if attempt > 2 {
			return nil, fmt.Errorf("%w: %s is repeatedly taken out of publication %s", feed.ErrNoTable, name, d.opts.Publication)
		}
		if err := d.cover(ctx, x); err != nil {
			return nil, err
		}
	}
}

// find describes a table. If the publication covers it, it is in the feed from then on, with the
// layout that is returned.
func (d *Database) find(ctx context.Context, name row.Name, unfit func(*description) string) (*description, *layout, error) {
	if err := d.tables.hold(ctx); err != nil {
		return nil, nil, err
	}
	defer d.tables.release()
	all, err := d.describe(ctx, `n.nspname = $2 AND c.relname = $3`, name.Schema, name.Table)
	if err != nil {
		return nil, nil, err
	}
	if len(all) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", feed.ErrNoTable, name)
	}
	x := all[0]
	if why := unfit(x); why != "" {
		d.unblock(ctx, x)
		return nil, nil, fmt.Errorf("%w: %s: %s", feed.ErrTableUnfit, name, why)
	}
	if x.Published == "" && !d.opts.Inspect {
		return x, nil, nil
	}
	return x, d.tables.put(x), nil
}

func indexOf(columns []relationColumn, name string) int {
	return slices.IndexFunc(columns, func(c relationColumn) bool { return c.name == name })
}

// scaled returns a number in SQL with as many decimals as the type modifier of a numeric asks for.
// It returns any other expression as it is.
func scaled(value string, mod int32) string {
	number, _, _ := strings.Cut(value, "::")
	n, ok := new(big.Rat).SetString(strings.Trim(number, "()'"))
	decimals := int(mod-4) & 0x7ff
	if !ok || mod < 4 || decimals > 1000 { // a negative scale
		return value
	}
	return n.FloatString(decimals)
}
