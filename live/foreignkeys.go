package live

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// foreignKeysSQL selects a row for each column of each foreign key of some tables: the schema and
// the name of the table, the key's id, the column, the schema, table and column that it refers to,
// whether the key is enforced, and the collations of the unique indexes on that column alone. Its
// argument is a JSON array of pairs of schema and name.
var foreignKeysSQL = map[row.Engine]string{
	// A reference to a partitioned table has a child constraint for each partition.
	row.PostgreSQL: `SELECT n.nspname, c.relname, k.oid, a.attname, fn.nspname, f.relname, fa.attname,
			(k.convalidated AND NOT EXISTS (SELECT 1 FROM pg_trigger g WHERE g.tgconstraint = k.oid AND g.tgenabled = 'D'))::text, ''
		FROM pg_constraint k
		JOIN pg_class c ON c.oid = k.conrelid JOIN pg_namespace n ON n.oid = c.relnamespace
		JOIN pg_class f ON f.oid = k.confrelid JOIN pg_namespace fn ON fn.oid = f.relnamespace
		CROSS JOIN unnest(k.conkey, k.confkey) WITH ORDINALITY AS pair (own, target, position)
		JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = pair.own
		JOIN pg_attribute fa ON fa.attrelid = f.oid AND fa.attnum = pair.target
		WHERE k.contype = 'f' AND k.conparentid = 0 AND k.conrelid = ANY (ARRAY(
			SELECT (SELECT oid FROM pg_class WHERE relname = (w ->> 1)::name AND relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = (w ->> 0)::name))
			FROM json_array_elements($1::json) AS w))
		ORDER BY k.conrelid, k.conname, pair.position`,
	// A reference may spell names in another case, or omit the columns of the primary key.
	row.SQLite: `SELECT w.value ->> 0, w.value ->> 1, CAST(k.id AS TEXT), k."from", w.value ->> 0, f.name, fa.name, 'false',
			coalesce((SELECT group_concat(upper(c.coll)) FROM pragma_index_list(k."table") i, pragma_index_xinfo(i.name) c
				WHERE i."unique" AND NOT i.partial AND c.key AND c.name = fa.name AND (SELECT count(*) FROM pragma_index_info(i.name)) = 1), '')
		FROM json_each(?1) w, pragma_foreign_key_list(w.value ->> 1) k, pragma_table_list(k."table") f, pragma_table_info(k."table") fa
		WHERE coalesce(fa.name = k."to" COLLATE NOCASE, fa.pk = k.seq + 1)
		ORDER BY w.key, k.id, k.seq`,
}

// looseCollations are those of SQLite that take different texts for equal.
var looseCollations = map[string]row.Collation{"NOCASE": row.NoCase, "RTRIM": row.RTrim}

// foreignKeys returns the foreign keys that a table declares. The feed need not cover the table.
// With a context of [feed.Prefetch], those of all its tables are read once.
func foreignKeys(ctx context.Context, db feed.Database, table row.Name) ([]sqlinfo.ForeignKey, error) {
	owner, _ := feed.As[feed.Prefetcher](db)
	keys, err := sqlinfo.OfTable(ctx, owner, "foreign keys", table, func(tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
		return readForeignKeys(ctx, db, tables)
	})
	if err != nil {
		return nil, fmt.Errorf("foreign keys of %s: %w", table, err)
	}
	return keys, nil
}

func readForeignKeys(ctx context.Context, db feed.Database, tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
	var pairs [][2]string
	for _, table := range tables {
		pairs = append(pairs, [2]string{table.Schema, table.Table})
	}
	names, err := json.Marshal(pairs)
	if err != nil {
		return nil, err
	}
	text := row.Column{Type: row.Type{Kind: row.Text, Engine: db.Engine()}}
	read := feed.Select{
		Table: &row.Table{Name: tables[0], Engine: db.Engine(), Columns: slices.Repeat([]row.Column{text}, 9)},
		SQL:   foreignKeysSQL[db.Engine()],
		Args:  []any{string(names)},
	}
	var rows []row.Row
	err = db.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, read)
		return err
	})
	if err != nil {
		return nil, err
	}
	keys := map[row.Name][]sqlinfo.ForeignKey{}
	for i, r := range rows {
		table := row.Name{Schema: r[0].Text(), Table: r[1].Text()}
		if i == 0 || !slices.Equal(r[:3], rows[i-1][:3]) {
			target := row.Name{Schema: r[4].Text(), Table: r[5].Text()}
			keys[table] = append(keys[table], sqlinfo.ForeignKey{Target: target, Enforced: r[7].Text() == "true"})
		}
		key := &keys[table][len(keys[table])-1]
		key.Columns = append(key.Columns, r[3].Text())
		key.Targets = append(key.Targets, r[6].Text())
		for name := range strings.SplitSeq(r[8].Text(), ",") {
			if collation, isLoose := looseCollations[name]; isLoose {
				key.UniqueUnder = append(key.UniqueUnder, collation)
			}
		}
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

// reliesOnForeignKeys reports whether a plan may be wrong once a foreign key is added or dropped.
// An include or a proof can presume that a new row has no children, and a foreign key decides how a
// column that ignores case or padding is joined.
func (p *plan) reliesOnForeignKeys() bool {
	if slices.ContainsFunc(p.q.AllNested(), func(n *query.Nested) bool { return plans.Of(n).Owned }) {
		return true
	}
	if p.proved != nil && slices.ContainsFunc(p.proved.Includes.AllNested(), presumesNoReferences) {
		return true
	}
	if p.catalog == nil || len(p.catalog.foreignKeys) == 0 {
		return false
	}
	return hasLooseColumn(p.q.Table) || slices.ContainsFunc(slices.Collect(maps.Values(p.catalog.tables)), hasLooseColumn)
}

func presumesNoReferences(n *query.Nested) bool {
	proof := plans.Of(n).Proof
	return proof != nil && proof.Grant != nil && proof.Grant.Referenced
}

// hasLooseColumn reports whether a table, which may be nil, takes different texts for equal.
func hasLooseColumn(t *row.Table) bool {
	return t != nil && slices.ContainsFunc(t.Columns, func(c row.Column) bool {
		return c.Type.Collation == row.NoCase || c.Type.Collation == row.RTrim || c.Type.Collation == row.Custom
	})
}
