package documents

import (
	"context"
	"strconv"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write"
)

// ownTable is a table of Tidewire's in the application's database. Its first write creates it.
type ownTable struct {
	service *Service
	name    string
	// readable selects a row if the table exists, and the role may read it.
	readable string
	// preparation runs before the table is created.
	preparation []string
}

func (s *Service) ownTable(purpose string) ownTable {
	name := "tidewire_" + purpose
	if s.cfg.Database.Engine() == row.SQLite {
		return ownTable{service: s, name: "_" + name, readable: "SELECT name FROM sqlite_schema WHERE name = '_" + name + "'"}
	}
	return ownTable{
		service: s, name: "tidewire_meta." + name,
		readable: `SELECT relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
			WHERE nspname = 'tidewire_meta' AND relname = '` + name + `'
			AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')`,
		// IF NOT EXISTS would need the right to create a schema even where that one exists.
		preparation: []string{"DO $$ BEGIN IF to_regnamespace('tidewire_meta') IS NULL THEN CREATE SCHEMA tidewire_meta; END IF; END $$"},
	}
}

func (t ownTable) create(ctx context.Context, tx write.Tx, columns string) error {
	for _, sql := range append(t.preparation, "CREATE TABLE IF NOT EXISTS "+t.name+" ("+columns+")") {
		if _, err := tx.Run(ctx, sql, nil); err != nil {
			return err
		}
	}
	return nil
}

// read runs a statement whose columns have some kinds. It returns no rows without the table.
func (t ownTable) read(ctx context.Context, kinds []row.Kind, sql string, args ...any) ([]row.Row, error) {
	if found, err := t.service.read(ctx, feed.Select{Table: t.result(row.Text), SQL: t.readable}); len(found) == 0 {
		return nil, err
	}
	return t.service.read(ctx, feed.Select{Table: t.result(kinds...), SQL: sql, Args: args})
}

func (t ownTable) result(kinds ...row.Kind) *row.Table {
	result := &row.Table{Engine: t.service.cfg.Database.Engine()}
	for i, kind := range kinds {
		result.Columns = append(result.Columns, row.Column{Name: strconv.Itoa(i), Type: row.Type{Kind: kind, Engine: result.Engine}})
	}
	return result
}
