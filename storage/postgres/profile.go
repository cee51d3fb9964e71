package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

const profileSQL = `SELECT json_build_object('rows', size::int8, 'partitioned', c.relkind = 'p',
	'commonest', (SELECT json_object_agg(attname, (size * coalesce(most_common_freqs[1], 0))::int8) FROM pg_stats WHERE schemaname = $2 AND tablename = c.relname),
	'indexes', (SELECT json_agg((SELECT json_agg(json_build_object(
			'column', CASE WHEN indcollation[k] IN (attcollation, '"C"'::regcollation) THEN coalesce(array_position($3::name[], attname), 0) - 1 ELSE -1 END,
			'desc', indoption[k] & 1 > 0, 'nullsFirst', indoption[k] & 2 > 0, 'bytes', indcollation[k] = '"C"'::regcollation) ORDER BY k)
		FROM generate_series(0, indnkeyatts - 1) k LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum = indkey[k]))
		FROM pg_index WHERE indrelid = c.oid AND indisvalid))
FROM pg_class c, LATERAL (SELECT greatest(c.reltuples, pg_stat_get_live_tuples(c.oid),
	(SELECT sum(pg_stat_get_live_tuples(relid)) FROM pg_partition_tree(c.oid) WHERE isleaf))) s (size) WHERE c.oid = $1`

// ProfileTable implements [sqlinfo.Profiler].
func (d *Database) ProfileTable(ctx context.Context, t *row.Table) (*sqlinfo.Profile, error) {
	all, err := d.describe(ctx, `n.nspname = $2 AND c.relname = $3`, t.Schema, t.Table)
	var rows [][]string
	if err == nil && len(all) > 0 {
		var names [][]byte
		for _, c := range t.Columns {
			names = append(names, []byte(c.Name))
		}
		rows, err = d.query(ctx, profileSQL, oidText(all[0].OID), t.Schema, string(textArray(names)))
	}
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("%w: %s", feed.ErrNoTable, t.Name)
	}
	p := &sqlinfo.Profile{FullIdentity: all[0].fullIdentity()}
	return p, json.Unmarshal([]byte(rows[0][0]), p)
}

// fullIdentity is that of [sqlinfo.Profile]. From version 18 on, a full identity makes updates
// fail if any publication omits a generated column.
func (x *description) fullIdentity() string {
	if x.version >= 180000 && x.hasGenerated() || x.Identity == "i" {
		return ""
	}
	var sql []string
	for _, n := range append([]node{{Name: quoteName(x.name()), Identity: x.Identity}}, x.Nodes...) {
		if n.Identity == "d" {
			sql = append(sql, "ALTER TABLE "+n.Name+" REPLICA IDENTITY FULL")
		}
	}
	return strings.Join(sql, "; ")
}
