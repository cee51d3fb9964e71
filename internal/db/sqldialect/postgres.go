package sqldialect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var postgres = Dialect{
	Traits: Traits{
		TypedParams: true, ArrayParams: true, Locales: true, IndexesOrderNulls: true, ConcurrentIndexes: true,
		Trigrams: true, PartialOldRows: true, RowSecurity: true,
	},
	Catalog:         postgresCatalog{},
	Diagnosis:       postgresDiagnosis{},
	GeneratedKey:    "bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
	Binary:          "bytea",
	WriteForms:      postgresWrites,
	Title:           "PostgreSQL",
	KeyAdvice:       "let a sequence generate the key",
	ParamMark:       "$",
	InBytes:         ` COLLATE "C"`,
	AsKey:           `::text COLLATE "default"`, // The cast removes padding, and that collation is deterministic.
	AsLiteral:       `quote_literal(%s::text) COLLATE "C"`,
	MinScale:        "min(scale(%s))",
	ForShare:        " FOR SHARE",
	ForUpdate:       " FOR NO KEY UPDATE",
	ForUpdateNoWait: " FOR NO KEY UPDATE NOWAIT",
	Fence:           " OFFSET 0",
}

var postgresWrites = WriteForms{
	DefaultRow: " DEFAULT VALUES",
	WriteClock: "SELECT (extract(epoch FROM pg_catalog.now()) * 1000000)::bigint",
	Isolation:  "SELECT current_setting('transaction_isolation')",
	GrantForLock: `SELECT pg_catalog.format('GRANT UPDATE ON %s TO %I', $1::text, current_user)
		WHERE NOT pg_catalog.has_any_column_privilege($1::text, 'UPDATE')`,
}

type postgresCatalog struct{}

// about returns a [TextQuery] whose $1 is a relation.
func (postgresCatalog) about(relation row.Name, sql string) feed.Select {
	return TextQuery(row.PostgreSQL, relation, sql, sqltext.QuoteTable(relation))
}

const postgresIndexes = `SELECT json_build_object('Name', i.relname, 'Table', json_build_object('Schema', nspname, 'Table', c.relname),
		'Unique', indisunique, 'Partial', indpred IS NOT NULL, 'Invalid', NOT indisvalid, 'Deferrable', NOT indimmediate,
		'Columns', (SELECT json_agg(json_build_object('Name', attname) ORDER BY position)
			FROM unnest(indkey[0:indnkeyatts - 1]) WITH ORDINALITY AS k (number, position)
			LEFT JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = number))::text
	FROM pg_catalog.pg_index JOIN pg_catalog.pg_class i ON i.oid = indexrelid
	JOIN pg_catalog.pg_class c ON c.oid = indrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace`

func (c postgresCatalog) Indexes(ctx context.Context, s Selector, table row.Name) ([]sqlinfo.Index, error) {
	return selectJSON[sqlinfo.Index](ctx, s, c.about(table, postgresIndexes+" WHERE indrelid = $1::regclass"))
}

func (postgresCatalog) UniqueIndexes(ctx context.Context, s Selector) ([]sqlinfo.Index, error) {
	return selectJSON[sqlinfo.Index](ctx, s, TextQuery(row.PostgreSQL, row.Name{}, postgresIndexes+" WHERE indisunique"))
}

func (c postgresCatalog) Predicate(ctx context.Context, s Selector, x sqlinfo.Index) (Predicate, error) {
	const sql = `SELECT json_build_object('SQL', pg_catalog.pg_get_expr(indpred, indrelid),
			'MayLock', pg_catalog.has_any_column_privilege(indrelid, 'UPDATE'))::text
		FROM pg_catalog.pg_index WHERE indexrelid = to_regclass($1) AND indpred IS NOT NULL`
	found, err := selectJSON[Predicate](ctx, s, c.about(row.Name{Schema: x.Table.Schema, Table: x.Name}, sql))
	if len(found) == 0 {
		return Predicate{}, cmp.Or(err, feed.ErrAltered)
	}
	return found[0], nil
}

// postgresForeignKeys omits the child constraint that each partition of a target has.
const postgresForeignKeys = `SELECT json_build_object('From', w, 'Target', json_build_object('Schema', fn.nspname, 'Table', f.relname),
		'Columns', pairs.own, 'Targets', pairs.target,
		'Enforced', k.convalidated AND NOT EXISTS (SELECT 1 FROM pg_trigger g WHERE g.tgconstraint = k.oid AND g.tgenabled = 'D'))::text
	FROM pg_constraint k
	JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
	JOIN pg_class f ON f.oid = k.confrelid JOIN pg_namespace fn ON fn.oid = f.relnamespace,
	json_build_object('Schema', n.nspname, 'Table', c.relname) AS w,
	LATERAL (SELECT json_agg(a.attname ORDER BY position), json_agg(fa.attname ORDER BY position)
		FROM unnest(k.conkey, k.confkey) WITH ORDINALITY AS pair (own, target, position)
		JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = pair.own
		JOIN pg_attribute fa ON fa.attrelid = f.oid AND fa.attnum = pair.target) AS pairs (own, target)
	WHERE k.contype = 'f' AND k.conparentid = 0 AND k.conrelid = ANY (ARRAY(
		SELECT (SELECT oid FROM pg_class WHERE relname = (t ->> 'Table')::name
			AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = (t ->> 'Schema')::name))
		FROM json_array_elements($1::json) AS t))
	ORDER BY k.conrelid, k.conname`

func (postgresCatalog) ForeignKeys(ctx context.Context, s Selector, tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
	return selectForeignKeys(ctx, s, row.PostgreSQL, postgresForeignKeys, tables)
}

// PostgresFamily selects the table $1 with its partitions and children. Unlike pg_partition_tree,
// it does not lock them.
const PostgresFamily = `ARRAY(WITH RECURSIVE family (oid) AS (SELECT $1::regclass::oid
	UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN family ON inhparent = family.oid) SELECT oid FROM family)`

// postgresTriggers reads these bits of tgtype: 1 is FOR EACH ROW, 2 BEFORE, 4 INSERT and 16 UPDATE.
// An update that moves a row to another partition also fires the insert triggers there.
const postgresTriggers = `SELECT description FROM (
	SELECT tgname, json_build_object('Name', tgname, 'Disabled', tgenabled = 'D',
		'OnInsert', tgtype & 4 <> 0, 'OnUpdate', tgtype & 16 <> 0 OR NOT own AND tgtype & 4 <> 0,
		'PerStatement', own AND tgtype & 1 = 0, 'ReplacesRow', tgtype & 3 = 3,
		'FillsInserts', tgtype & 7 = 7 AND (own OR relispartition), 'Source', prosrc,
		'Readable', own AND tgtype & 3 = 3
			AND (lanname = 'plpgsql' OR lanname = 'internal' AND starts_with(prosrc, 'tsvector_update_trigger')))::text
	FROM pg_catalog.pg_trigger JOIN pg_catalog.pg_class c ON c.oid = tgrelid
	JOIN pg_catalog.pg_proc f ON f.oid = tgfoid JOIN pg_catalog.pg_language l ON l.oid = prolang,
	LATERAL (SELECT tgrelid = $1::regclass) AS o (own)
	WHERE tgrelid = ANY (` + PostgresFamily + `) AND NOT tgisinternal
	UNION ALL SELECT rulename, json_build_object('Name', rulename,
		'OnInsert', ev_type = '3', 'OnUpdate', ev_type = '2', 'PerStatement', true, 'ReplacesRow', true)::text
	FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass) AS t (name, description) ORDER BY name`

func (c postgresCatalog) Triggers(ctx context.Context, s Selector, table row.Name) ([]Trigger, error) {
	triggers, err := selectJSON[Trigger](ctx, s, c.about(table, postgresTriggers))
	for i, t := range triggers {
		triggers[i].UpdatesTable = mayUpdate(t.Source, table.Table)
	}
	return triggers, err
}

// mayUpdate reports whether the source of a PostgreSQL function updates a table or runs dynamic
// SQL. The catalog has no compiled form to ask. A wrong false rejects a row that the function would
// have repaired, and never allows one.
func mayUpdate(source, table string) bool {
	tokens := sqltext.Significant(source, sqltext.PostgreSQL)
	for i, t := range tokens {
		if t.Is("execute") {
			return true
		}
		if !t.Is("update") {
			continue
		}
		target := tokens[i+1 : min(i+5, len(tokens))] // at most ONLY schema . table
		if slices.ContainsFunc(target, func(t sqltext.Token) bool { return t.Names(table) }) {
			return true
		}
	}
	return false
}

// postgresDefaults finds the functions of an expression in its parse tree, because pg_depend omits
// the built-in ones.
const postgresDefaults = `SELECT json_build_object('Column', a.attname, 'Generated', a.attgenerated <> '', 'Varies', varies,
		'Partitions', EXISTS (SELECT FROM pg_catalog.pg_partitioned_table WHERE partrelid = a.attrelid AND a.attnum = ANY (partattrs)),
		'SQL', CASE WHEN NOT varies THEN pg_get_expr(e.tree, a.attrelid) END,
		'Cast', CASE WHEN has_schema_privilege(t.typnamespace, 'USAGE') THEN format_type(a.atttypid, a.atttypmod) END)::text
	FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
	LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum,
	LATERAL (SELECT coalesce(d.adbin, t.typdefaultbin)) AS e (tree),
	LATERAL (SELECT a.attidentity <> '' OR e.tree IS NOT NULL AND NOT has_schema_privilege(t.typnamespace, 'USAGE') OR EXISTS (
		SELECT FROM regexp_matches(e.tree::text, ':(?:op)?funcid (\d+)', 'g') AS m
		JOIN pg_catalog.pg_proc f ON f.oid = m[1]::oid
		WHERE f.provolatile = 'v' OR NOT has_schema_privilege(f.pronamespace, 'USAGE'))) AS v (varies)
	WHERE a.attrelid = $1::regclass AND a.attnum > 0 AND NOT a.attisdropped`

func (c postgresCatalog) Defaults(ctx context.Context, s Selector, t *row.Table) ([]Default, error) {
	found, err := selectJSON[struct {
		Column string
		Default
	}](ctx, s, c.about(t.Identity(), postgresDefaults))
	defaults := make([]Default, len(t.Columns))
	for _, d := range found {
		if i := t.Column(d.Column); i >= 0 {
			defaults[i] = d.Default
		}
	}
	return defaults, err
}

func (postgresCatalog) Sketch(context.Context, Selector, string) (*row.Table, error) {
	return nil, errors.ErrUnsupported
}

func (postgresCatalog) ReusesKeys(context.Context, Selector, *row.Table) (bool, error) {
	return false, nil
}

// Fingerprint returns a query that also locks the table against ALTER TABLE until the commit.
func (c postgresCatalog) Fingerprint(t *row.Table, covered FingerprintParts) feed.Select {
	parts := []string{
		`(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_attribute WHERE attrelid = $1::regclass)`,
		`(SELECT sum(t.xmin::text::int8 + f.xmin::text::int8) FROM pg_catalog.pg_trigger t
			JOIN pg_catalog.pg_proc f ON f.oid = tgfoid WHERE NOT tgisinternal AND tgrelid = ANY (` + PostgresFamily + `))`,
		`(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass)`,
	}
	if covered.Indexes {
		parts = append(parts, `(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_index WHERE indrelid = $1::regclass)`)
	}
	if slices.ContainsFunc(t.Columns, hasLabels) {
		parts = append(parts, `(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_enum)`)
	}
	// Under REPEATABLE READ the catalog rows may predate the lock. pg_typeof is always current.
	for _, i := range covered.Written {
		if column := t.Columns[i]; !column.Unreadable {
			parts = append(parts, "pg_typeof(t."+sqltext.Quote(column.Name)+")")
		}
	}
	return c.about(t.Identity(), fmt.Sprintf("SELECT ROW(%s)::text FROM (SELECT) AS one LEFT JOIN ONLY %s AS t ON false",
		strings.Join(parts, ", "), sqltext.QuoteTable(t.Identity())))
}

func hasLabels(c row.Column) bool {
	return c.Type.Kind == row.Enum || c.Type.Elem != nil && c.Type.Elem.Kind == row.Enum
}

func (postgresCatalog) ReplacesRows(string) bool { return false }
