package checks

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// uniqueKeys has, for each table, the columns of each unique index that covers all rows. An
// expression has an empty name.
type uniqueKeys map[row.Name][][]string

var uniqueKeysSQL = map[row.Engine]string{
	row.PostgreSQL: `SELECT nspname::text, relname::text, (SELECT json_agg(attname) FROM unnest(indkey[0:indnkeyatts - 1]) AS k
			LEFT JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = k)::text
		FROM pg_catalog.pg_index JOIN pg_catalog.pg_class c ON c.oid = indrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
		WHERE indisunique AND indisvalid AND indpred IS NULL`,
	row.SQLite: `SELECT '', t.name, (SELECT json_group_array(name) FROM pragma_index_info(l.name))
		FROM sqlite_schema AS t, pragma_index_list(t.name) AS l WHERE t.type = 'table' AND l."unique" AND NOT l.partial`,
}

// readUniqueKeys takes one statement for all tables. After an error it returns no keys.
func readUniqueKeys(ctx context.Context, db feed.Database) uniqueKeys {
	engine := db.Engine()
	text := row.Column{Type: row.Type{Kind: row.Text, Engine: engine}}
	result := &row.Table{Engine: engine, Columns: []row.Column{text, text, text}}
	var rows []row.Row
	err := db.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, feed.Select{Table: result, SQL: uniqueKeysSQL[engine]})
		return err
	})
	if err != nil {
		return nil
	}
	keys := uniqueKeys{}
	for _, r := range rows {
		var columns []string
		if json.Unmarshal([]byte(r[2].Text()), &columns) == nil {
			table := comparableName(engine, row.Name{Schema: r[0].Text(), Table: r[1].Text()})
			keys[table] = append(keys[table], columns)
		}
	}
	return keys
}

// identify reports whether some columns include all of a unique key.
func (u uniqueKeys) identify(t *row.Table, columns []int) bool {
	isMissing := func(name string) bool { return !slices.Contains(columns, t.Column(name)) }
	return slices.ContainsFunc(u[comparableName(t.Engine, t.Identity())], func(key []string) bool {
		return !slices.ContainsFunc(key, isMissing)
	})
}
