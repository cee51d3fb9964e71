package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// profileSQL selects the [storedProfile] of each table in the array $1.
const profileSQL = `SELECT c.oid, json_build_object('rows', size::int8, 'partitioned', c.relkind = 'p',
	'commonest', (SELECT json_object_agg(attname, greatest(size * most_common_freqs[1], size * null_frac,
		size * (1 - null_frac) / nullif(greatest(n_distinct, -n_distinct * size), 0))::int8) FROM pg_stats WHERE schemaname = n.nspname AND tablename = c.relname),
	'keys', (SELECT json_agg((SELECT json_agg(json_build_object(
			'name', CASE WHEN indcollation[k] IN (attcollation, '"C"'::regcollation) THEN attname END,
			'desc', indoption[k] & 1 > 0, 'nullsFirst', indoption[k] & 2 > 0, 'bytes', indcollation[k] = '"C"'::regcollation,
			'trigram', (SELECT opcname IN ('gin_trgm_ops', 'gist_trgm_ops') FROM pg_opclass WHERE oid = indclass[k]),
			'whole', indpred IS NULL AND pg_index_column_has_property(indexrelid, k + 1, 'orderable')) ORDER BY k)
		FROM generate_series(0, indnkeyatts - 1) k LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum = indkey[k]))
		FROM pg_index WHERE indrelid = c.oid AND indisvalid))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (SELECT greatest(c.reltuples, pg_stat_get_live_tuples(c.oid),
	(SELECT sum(pg_stat_get_live_tuples(relid)) FROM pg_partition_tree(c.oid) WHERE isleaf))) s (size) WHERE c.oid = ANY ($1::oid[])`

// storedProfile is a profile whose indexes have the names of their columns.
type storedProfile struct {
	sqlinfo.Profile
	Keys [][]struct {
		row.OrderKey
		Name    string // empty for an expression, or for a collation that queries cannot use
		Whole   bool   // the index is a B-tree of all rows
		Trigram bool
	}
}

// ProfileTable implements [sqlinfo.Profiler].
func (d *Database) ProfileTable(ctx context.Context, t *row.Table) (*sqlinfo.Profile, error) {
	stored, err := dbschema.OfTable(ctx, dbschema.In(ctx, d), "profile", t.Name, func(names []row.Name) (map[row.Name]*storedProfile, error) {
		return d.profiles(ctx, names)
	})
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, fmt.Errorf("%w: %s", feed.ErrNoTable, t.Name)
	}
	p := stored.Profile
	for _, keys := range stored.Keys {
		var index []row.OrderKey
		for _, key := range keys {
			key.Column = slices.IndexFunc(t.Columns, func(c row.Column) bool { return c.Name == key.Name })
			if key.Trigram {
				p.Trigrams = append(p.Trigrams, key.Column)
				key.Column = -1
			}
			index = append(index, key.OrderKey)
		}
		p.Indexes = append(p.Indexes, index)
		if keys[0].Whole {
			p.WholeIndexes = append(p.WholeIndexes, index)
		}
	}
	return &p, nil
}

// profiles reads the profiles of those tables that exist.
func (d *Database) profiles(ctx context.Context, names []row.Name) (map[row.Name]*storedProfile, error) {
	described, err := d.describeOnce(ctx, names)
	if err != nil {
		return nil, err
	}
	var oids []uint32
	byOID := map[string]*description{}
	for _, x := range described {
		oids = append(oids, x.OID)
		byOID[oidText(x.OID)] = x
	}
	rows, err := d.query(ctx, profileSQL, oidArray(oids))
	if err != nil {
		return nil, err
	}
	profiles := map[row.Name]*storedProfile{}
	for _, r := range rows {
		x := byOID[r[0]]
		p := &storedProfile{Profile: sqlinfo.Profile{FullIdentity: x.fullIdentity()}}
		if err := json.Unmarshal([]byte(r[1]), p); err != nil {
			return nil, err
		}
		profiles[x.name()] = p
	}
	return profiles, nil
}

// fullIdentity is that of [sqlinfo.Profile]. From version 18 on, a full identity makes updates
// fail if any publication omits a generated column.
func (x *description) fullIdentity() string {
	if x.version >= 180000 && x.hasGenerated() || x.Identity == "i" {
		return ""
	}
	var sql []string
	for _, n := range append([]node{{Name: sqltext.QuoteTable(x.name()), Identity: x.Identity}}, x.Nodes...) {
		if n.Identity == "d" {
			sql = append(sql, "ALTER TABLE "+n.Name+" REPLICA IDENTITY FULL")
		}
	}
	return strings.Join(sql, "; ")
}
