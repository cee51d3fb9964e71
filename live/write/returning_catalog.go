package write

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// signer is a database that describes statements outside a transaction.
type signer interface {
	Signature(ctx context.Context, sql string) (sqltx.Signature, error)
}

// tracer builds a [returningSchema], and reads each part of the catalog once for that.
type tracer struct {
	w         *Write
	db        signer
	described *dbschema.Description
	shown     *exposure.Columns
	schema    *returningSchema
	parsed    []*lineage.Statement // for each statement of the write
	relations map[string]lineage.Relation
	triggers  map[row.Name][]row.Row
	results   map[string][]string  // the columns of functions
	searches  map[string]keySearch // by their SQL
	functions map[string]function  // nil until it is needed
	err       error                // the first failure, which makes the schema invalid
}

func (t *tracer) fail(err error) { t.err = cmp.Or(t.err, err) }

// columnsOf describes a statement that the server has made. It returns nil if that is invalid.
func (t *tracer) columnsOf(ctx context.Context, sql string) []sqltx.Column {
	signature, err := t.db.Signature(ctx, sql)
	var raised interface{ SQLState() string }
	isUnsupported := errors.As(err, &raised) && raised.SQLState() == "0A000"
	switch {
	case err == nil:
		return signature.Columns
	case errors.Is(err, feed.ErrStatement), errors.Is(err, feed.ErrAltered), isUnsupported:
	case t.w.db.Engine() == row.SQLite && strings.Contains(err.Error(), "SQL logic error"):
	default:
		t.fail(err)
	}
	return nil
}

func (t *tracer) describeTable(ctx context.Context, name row.Name) (err error) {
	if t.schema.tables[name] == nil {
		t.schema.tables[name], err = t.described.Table(ctx, name)
	}
	return err
}

// keyedRelation implements [lineage.Catalog.Relation].
func (t *tracer) keyedRelation(ctx context.Context, name string) lineage.Relation {
	found := t.relation(ctx, name)
	found.Columns = t.withTypes(found.Columns)
	found.Key = t.keyAmong(found.Columns)
	return found
}

// withTypes completes the columns of an inaccessible relation, which have only names.
func (t *tracer) withTypes(columns []sqltx.Column) []sqltx.Column {
	columns = slices.Clone(columns)
	for i, c := range columns {
		described := t.schema.tables[c.Table]
		if described == nil || c.Type.Kind != row.Null {
			continue
		}
		if at := described.Column(c.Origin); at >= 0 {
			columns[i].Type = described.Columns[at].Type
		}
	}
	return columns
}

// keyAmong assumes the primary key for a table that is not described yet, since describing one
// whose values are never returned might publish it.
func (t *tracer) keyAmong(columns []sqltx.Column) (key []string) {
	for _, c := range columns {
		isKey := c.Key
		if described := t.schema.tables[c.Table]; described != nil {
			isKey = slices.Contains(described.Key, described.Column(c.Origin))
		}
		if isKey {
			key = append(key, c.Origin)
		}
	}
	return key
}

func isKeyOf(table *row.Table, columns []string) bool {
	isMissing := func(i int) bool { return !slices.Contains(columns, table.Columns[i].Name) }
	return len(columns) == len(table.Key) && !slices.ContainsFunc(table.Key, isMissing)
}

func (t *tracer) relation(ctx context.Context, name string) lineage.Relation {
	found, isKnown := t.relations[name]
	if isKnown || t.err != nil {
		return found
	}
	found.Columns = t.columnsOf(ctx, "SELECT * FROM "+name)
	switch {
	case t.w.def.RowSecurity: // The grants of the role decide about a view, as in queries.
	case found.Columns == nil:
		found = t.inaccessibleRelation(ctx, name)
	case t.w.db.Engine() == row.SQLite:
		found.Definition = t.sqliteView(ctx, name, found.Columns[0].Table)
	case found.Columns[0].Origin == "": // It is a keyword such as current_date.
	default:
		found.Definition = t.postgresView(ctx, found.Columns)
	}
	t.relations[name] = found
	return found
}

func (t *tracer) postgresView(ctx context.Context, columns []sqltx.Column) (definition string) {
	const sql = `SELECT pg_catalog.pg_get_viewdef(oid) FROM pg_catalog.pg_class WHERE oid = $1::regclass AND relkind = 'v'`
	name := columns[0].Table
	hasKey := slices.ContainsFunc(columns, func(c sqltx.Column) bool { return c.Key })
	if hasKey || exposure.Views(t.shown, "", name) != nil {
		return ""
	}
	if rows := t.texts(ctx, 1, sql, sqltext.QuoteTable(name)); len(rows) > 0 {
		return rows[0][0].Text()
	}
	return ""
}

// inaccessibleRelation finds one in a schema that the server reaches only through views.
func (t *tracer) inaccessibleRelation(ctx context.Context, written string) (found lineage.Relation) {
	const sql = `SELECT attname::text, CASE WHEN attnum = 1 AND c.relkind = 'v' THEN pg_catalog.pg_get_viewdef(c.oid) ELSE '' END,
			(SELECT nspname::text FROM pg_catalog.pg_namespace WHERE oid = root.relnamespace), root.relname::text
		FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
			JOIN pg_catalog.pg_class root ON root.oid = coalesce(pg_catalog.pg_partition_root(c.oid)::oid, c.oid)
			JOIN pg_catalog.pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
		WHERE nspname = ($1::text::json ->> 0)::name AND c.relname = ($1::text::json ->> 1)::name
		ORDER BY attnum`
	parts := sqltext.Significant(written, sqltext.PostgreSQL)
	if t.w.db.Engine() != row.PostgreSQL || len(parts) != 3 {
		return found
	}
	name, _ := json.Marshal([]string{parts[0].Text, parts[2].Text}) // Strings always have an encoding.
	for _, r := range t.texts(ctx, 4, sql, string(name)) {
		root := row.Name{Schema: r[2].Text(), Table: r[3].Text()}
		found.Columns = append(found.Columns, sqltx.Column{Column: row.Column{Name: r[0].Text()}, Table: root, Origin: r[0].Text()})
		found.Definition = cmp.Or(found.Definition, r[1].Text())
	}
	return found
}

func (t *tracer) sqliteView(ctx context.Context, written string, origin row.Name) (definition string) {
	const sql = `SELECT sql FROM main.sqlite_schema WHERE type = 'view' AND name = ?1 COLLATE NOCASE`
	parts := sqltext.Significant(written, sqltext.SQLite)
	name := parts[len(parts)-1].Text
	if strings.EqualFold(name, origin.Table) {
		return ""
	}
	for _, r := range t.texts(ctx, 1, sql, name) {
		for _, token := range sqltext.Significant(r[0].Text(), sqltext.SQLite) {
			if token.Is("as") {
				return r[0].Text()[token.End():]
			}
		}
	}
	return ""
}

// texts runs a query whose columns are text.
func (t *tracer) texts(ctx context.Context, width int, sql, arg string) (rows []row.Row) {
	engine := t.w.db.Engine()
	result := &row.Table{Engine: engine, Columns: slices.Repeat([]row.Column{{Type: row.Type{Kind: row.Text, Engine: engine}}}, width)}
	t.fail(t.w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: []any{arg}})
		return err
	}))
	return rows
}

// beforeUpdateTriggers selects the language, the source and the arguments of each trigger that can
// replace an updated row. A rewrite rule counts as one in an unknown language.
const beforeUpdateTriggers = `SELECT lanname::text, prosrc, pg_catalog.encode(tgargs, 'escape')
	FROM pg_catalog.pg_trigger JOIN pg_catalog.pg_proc f ON f.oid = tgfoid JOIN pg_catalog.pg_language l ON l.oid = prolang
	WHERE tgrelid = ANY (` + sqldialect.PostgresFamily + `) AND tgenabled <> 'D' AND tgtype & 3 = 3
		AND (tgtype & 16 <> 0 OR tgrelid <> $1::regclass AND tgtype & 4 <> 0)
	UNION ALL SELECT '', '', '' FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass AND ev_type = '2' AND is_instead`

// databaseMaySet reports whether an UPDATE may return another value than it gives a column.
func (t *tracer) databaseMaySet(ctx context.Context, c sqltx.Column) bool {
	table := t.schema.tables[c.Table]
	if i := table.Column(c.Origin); i < 0 || table.Columns[i].Computed {
		return true
	}
	if table.Engine == row.SQLite { // Its triggers cannot replace the row.
		return false
	}
	if _, isKnown := t.triggers[c.Table]; !isKnown {
		t.triggers[c.Table] = t.texts(ctx, 3, beforeUpdateTriggers, sqltext.QuoteTable(c.Table))
	}
	return slices.ContainsFunc(t.triggers[c.Table], func(trigger row.Row) bool {
		switch language, source, args := trigger[0].Text(), trigger[1].Text(), trigger[2].Text(); language {
		case "plpgsql":
			return lineage.TriggerMaySet(source, c.Origin)
		case "c", "internal": // moddatetime and tsvector_update_trigger are told their columns.
			return slices.Contains(strings.Split(args, `\000`), c.Origin)
		}
		return true
	})
}
