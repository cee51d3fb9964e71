package live

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// foreignKeysSQL selects a row for each column of each foreign key of a table: the key's id, the
// column, the schema, table and column that it refers to, and whether the key is enforced.
var foreignKeysSQL = map[row.Engine]string{
	// A reference to a partitioned table has a child constraint for each partition.
	row.PostgreSQL: `SELECT k.oid, a.attname, fn.nspname, f.relname, fa.attname,
			(k.convalidated AND NOT EXISTS (SELECT 1 FROM pg_trigger g WHERE g.tgconstraint = k.oid AND g.tgenabled = 'D'))::text
		FROM pg_constraint k
		JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
		JOIN pg_class f ON f.oid = k.confrelid JOIN pg_namespace fn ON fn.oid = f.relnamespace
		CROSS JOIN unnest(k.conkey, k.confkey) WITH ORDINALITY AS pair (own, target, position)
		JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = pair.own
		JOIN pg_attribute fa ON fa.attrelid = f.oid AND fa.attnum = pair.target
		WHERE k.contype = 'f' AND k.conparentid = 0 AND n.nspname = $1 AND c.relname = $2
		ORDER BY k.conname, pair.position`,
	// A reference may spell names in another case, or omit the columns of the primary key.
	row.SQLite: `SELECT CAST(k.id AS TEXT), k."from", ?1, f.name, fa.name, 'false'
		FROM pragma_foreign_key_list(?2) k, pragma_table_list(k."table") f, pragma_table_info(k."table") fa
		WHERE coalesce(fa.name = k."to" COLLATE NOCASE, fa.pk = k.seq + 1)
		ORDER BY k.id, k.seq`,
}

// foreignKeys reads the foreign keys that a table declares. The feed need not cover the table.
func foreignKeys(ctx context.Context, db feed.Database, table row.Name) ([]sqlinfo.ForeignKey, error) {
	text := row.Column{Type: row.Type{Kind: row.Text, Engine: db.Engine()}}
	read := feed.Select{
		Table: &row.Table{Name: table, Engine: db.Engine(), Columns: []row.Column{text, text, text, text, text, text}},
		SQL:   foreignKeysSQL[db.Engine()],
		Args:  []any{table.Schema, table.Table},
	}
	var rows []row.Row
	err := db.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, read)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("foreign keys of %s: %w", table, err)
	}
	var keys []sqlinfo.ForeignKey
	for i, r := range rows {
		if i == 0 || r[0] != rows[i-1][0] {
			target := row.Name{Schema: r[2].Text(), Table: r[3].Text()}
			keys = append(keys, sqlinfo.ForeignKey{Target: target, Enforced: r[5].Text() == "true"})
		}
		key := &keys[len(keys)-1]
		key.Columns = append(key.Columns, r[1].Text())
		key.Targets = append(key.Targets, r[4].Text())
	}
	return keys, nil
}

// recordForeignKeys makes the catalog keep the database's answers. After stop it gives only those.
// shared has the answers for earlier templates of the same pass.
func (r *resolved) recordForeignKeys(shared map[row.Name][]sqlinfo.ForeignKey, unavailable *error) (stop func()) {
	ask := r.ForeignKeys
	if ask == nil {
		return func() {}
	}
	stopped := false
	r.ForeignKeys = func(table row.Name) ([]sqlinfo.ForeignKey, error) {
		if keys, recorded := r.foreignKeys[table]; recorded {
			return keys, nil
		}
		if stopped {
			return nil, feed.ErrAltered
		}
		if _, asked := shared[table]; !asked {
			keys, err := ask(table)
			if err != nil {
				*unavailable = err
				return nil, err
			}
			shared[table] = keys
		}
		r.foreignKeys[table] = shared[table]
		return shared[table], nil
	}
	return func() { stopped = true }
}
