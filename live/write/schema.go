package write

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
)

// schemaVersion returns a text that changes at most maxAge after any migration.
func (w *Write) schemaVersion(ctx context.Context, maxAge *timing.Deadline) string {
	var catalog query.Catalog
	if w.catalog != nil {
		catalog = w.catalog(ctx)
	}
	return plans.Of(&catalog).Schema.Version(ctx, w.db, maxAge.Duration())
}

// schemaQuery returns the query for a fingerprint of the table's definition and triggers. On SQLite
// that is the DDL. On PostgreSQL the query also locks the table against ALTER TABLE until the
// commit.
func (p *plan) schemaQuery() feed.Select {
	t := p.table
	q := feed.Select{Table: &row.Table{
		Name: t.Name, Engine: t.Engine,
		Columns: []row.Column{{Name: "schema", Type: row.Type{Kind: row.Text, Engine: t.Engine}}},
	}}
	if t.Engine == row.SQLite {
		q.SQL = `SELECT group_concat(sql, ';') FROM main.sqlite_schema
			WHERE tbl_name = ?1 COLLATE NOCASE AND (type IN ('table', 'index') OR ` + sqliteOwnTrigger + `)`
		q.Args = []any{t.Table}
		return q
	}
	parts := []string{
		`(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_attribute WHERE attrelid = $1::regclass)`,
		`(SELECT sum(t.xmin::text::int8 + f.xmin::text::int8) FROM pg_catalog.pg_trigger t
			JOIN pg_catalog.pg_proc f ON f.oid = tgfoid WHERE NOT tgisinternal AND tgrelid = ANY (` + tableFamily + `))`,
		`(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass)`,
	}
	if p.finder().hasUniqueKey() {
		parts = append(parts, `(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_index WHERE indrelid = $1::regclass)`)
	}
	if slices.ContainsFunc(t.Columns, hasLabels) {
		parts = append(parts, `(SELECT sum(xmin::text::int8) FROM pg_catalog.pg_enum)`)
	}
	// Under REPEATABLE READ the catalog rows may predate the lock. pg_typeof is always current.
	for _, s := range p.sets {
		if c := t.Columns[s.column]; !c.Unreadable {
			parts = append(parts, "pg_typeof(t."+sqltext.Quote(c.Name)+")")
		}
	}
	name := (&builder{t: t}).table()
	q.SQL = fmt.Sprintf("SELECT ROW(%s)::text FROM (SELECT) AS one LEFT JOIN ONLY %s AS t ON false",
		strings.Join(parts, ", "), name)
	q.Args = []any{name}
	return q
}

// schemaAssertion is the query of the fingerprint as a PostgreSQL statement that fails unless the
// fingerprint is the plan's. The database then skips the rest of the batch, and logs the text.
func (p *plan) schemaAssertion() sqltx.Statement {
	return sqltx.Statement{Exec: true, Select: feed.Select{
		Table: p.fingerprint.Table,
		SQL: "SELECT (CASE (" + p.fingerprint.SQL + ") WHEN $2 THEN '1' " +
			"ELSE 'the table was altered, so Tidewire repeats this write' END)::int",
		Args: []any{p.fingerprint.Args[0], p.schema},
	}}
}

func hasLabels(c row.Column) bool {
	return c.Type.Kind == row.Enum || c.Type.Elem != nil && c.Type.Elem.Kind == row.Enum
}

var onConflictReplace = regexp.MustCompile(
	`(?is)(\bNULL\s+ON\s+)?\bCONFLICT(?:\s|/\*.*?\*/|--[^\n]*)+REPLACE\b`)

// replacesRows reports whether SQLite DDL has a key that resolves conflicts by deleting the other
// row. The same clause after NOT NULL only substitutes the default.
func replacesRows(ddl string) bool {
	return slices.ContainsFunc(onConflictReplace.FindAllStringSubmatch(ddl, -1),
		func(match []string) bool { return match[1] == "" })
}

// catalogError marks a failure to read the catalog as an outage, so that clients keep the write.
func catalogError(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, feed.ErrNoTable) || errors.Is(err, feed.ErrTableUnfit) ||
		errors.Is(err, feed.ErrStatement) {
		return err
	}
	return mutation.Unavailable(err)
}
