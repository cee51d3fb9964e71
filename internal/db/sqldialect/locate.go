package sqldialect

import (
	"context"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Location is a table or a view of the application.
type Location struct {
	row.Name
	Kind string // "view" for a view
	// HasPolicies means that row-level security may hide its rows because of other tables.
	HasPolicies bool
	Columns     []string // only on PostgreSQL
}

// MaxLocations bounds the result of [Catalog.Locate].
const MaxLocations = 5

// Session has what gives other names than those of tables their meaning in a statement.
type Session struct {
	// Database is the name of the current one on MySQL.
	Database string
	// Functions are the application's own on PostgreSQL, unless they are immutable.
	Functions []string
}

func (postgresCatalog) Session(ctx context.Context, s Selector) (Session, error) {
	const sql = `SELECT json_build_object('Functions', json_agg(DISTINCT proname))::text
		FROM pg_catalog.pg_proc p WHERE oid >= 16384 AND provolatile <> 'i' AND NOT EXISTS (
			SELECT FROM pg_catalog.pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')`
	return selectSession(ctx, s, TextQuery(row.PostgreSQL, row.Name{}, sql))
}

func (sqliteCatalog) Session(context.Context, Selector) (Session, error) { return Session{}, nil }

func (mysqlCatalog) Session(ctx context.Context, s Selector) (Session, error) {
	const sql = `SELECT CAST(json_object('Database', database()) AS CHAR)`
	return selectSession(ctx, s, TextQuery(row.MySQL, row.Name{}, sql))
}

func selectSession(ctx context.Context, s Selector, q feed.Select) (Session, error) {
	found, err := selectJSON[Session](ctx, s, q)
	if len(found) == 0 {
		return Session{}, err
	}
	return found[0], nil
}

// Locate returns the relation on Tidewire's own search path first. The application may have another
// path, so the others with that name follow.
func (postgresCatalog) Locate(ctx context.Context, s Selector, name row.Name) ([]Location, error) {
	const sql = `WITH named AS (
		SELECT nspname, relname, pg_catalog.pg_table_is_visible(c.oid) AS visible,
			CASE WHEN relkind IN ('v', 'm') THEN 'view' END AS kind,
			relrowsecurity AND EXISTS (SELECT FROM pg_catalog.pg_policy WHERE polrelid = c.oid) AS secured,
			ARRAY(SELECT attname FROM pg_catalog.pg_attribute
				WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY 1) AS columns
		FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
		WHERE relname = $2 AND $1 IN ('', nspname::text) AND relkind IN ('r', 'p', 'v', 'm', 'f')
			AND nspname !~ '^(pg_|information_schema$)')
	SELECT json_build_object('Schema', nspname, 'Table', relname, 'Kind', kind,
		'HasPolicies', secured, 'Columns', columns)::text
	FROM named ORDER BY NOT visible, nspname LIMIT `
	limited := sql + strconv.Itoa(MaxLocations)
	return selectJSON[Location](ctx, s, TextQuery(row.PostgreSQL, name, limited, name.Schema, name.Table))
}

func (sqliteCatalog) Locate(ctx context.Context, s Selector, name row.Name) ([]Location, error) {
	const sql = `SELECT json_object('Schema', 'main', 'Table', name, 'Kind', type)
		FROM main.sqlite_schema
		WHERE type IN ('table', 'view') AND lower(?1) IN ('', 'main') AND name = ?2 COLLATE NOCASE`
	return selectJSON[Location](ctx, s, TextQuery(row.SQLite, row.Name{}, sql, name.Schema, name.Table))
}

// Locate finds only the tables of the URL's database.
func (mysqlCatalog) Locate(ctx context.Context, s Selector, name row.Name) ([]Location, error) {
	const sql = `SELECT CAST(json_object('Schema', 'public', 'Table', table_name,
			'Kind', lower(table_type)) AS CHAR)
		FROM information_schema.tables
		WHERE table_schema = database() AND table_name = $2 AND $1 IN ('', 'public', database())`
	return selectJSON[Location](ctx, s, TextQuery(row.MySQL, row.Name{}, sql, name.Schema, name.Table))
}
