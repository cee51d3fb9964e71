package sqldialect

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Location is a table or a view of the application.
type Location struct {
	row.Name
	Kind string // "view" for a view
	// HasPolicies means that row-level security may hide its rows because of other tables.
	HasPolicies bool
}

// Locate takes a name without a schema for the relation on Tidewire's own search path. The
// application may have another path, so a relation with the same name and columns counts too. If
// none is on the path, all with that name count.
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
		'HasPolicies', secured)::text
	FROM named WHERE columns = ALL (SELECT columns FROM named WHERE visible)
	ORDER BY NOT visible, nspname LIMIT 2`
	return selectJSON[Location](ctx, s, TextQuery(row.PostgreSQL, name, sql, name.Schema, name.Table))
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
