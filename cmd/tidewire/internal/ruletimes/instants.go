package ruletimes

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// CodeZone is that of a column whose time zone only the operator can know.
const CodeZone = "RULE_TIME_ZONE"

// checkInstants returns the warnings for a column that is compared with a plain $now.
func checkInstants(ctx context.Context, db feed.Database, c timeformat.Comparison) (found []finding.Finding) {
	column, err := columnOf(ctx, db, c)
	reader := timeformat.ReaderOf(column)
	if err != nil || reader == nil || !reader.Texts {
		return nil
	}
	values, err := sample(ctx, db, c.Table, c.Column)
	if err != nil {
		return nil
	}
	name := c.Table.Table + "." + c.Column
	unreadable := func(v row.Value) bool {
		_, ok := reader.Instant(v)
		return !ok && !v.IsNull()
	}
	if slices.ContainsFunc(values, unreadable) {
		found = append(found, finding.Warn(Code, name,
			name+" holds values that are no times, but is compared with $now, so their rows grant nothing",
			"convert them to ISO 8601, to Unix times in a numeric column, or to NULL"))
	}
	// SQLite's own form, with a space, is in UTC. This one often comes from a datetime-local input.
	if c.Format != timeformat.Local && slices.Contains(formsOf(values, false), zoneless) {
		found = append(found, finding.Warn(CodeZone, name,
			name+" holds "+string(zoneless)+", which $now takes for UTC, so access can begin or end at the wrong time",
			"write $now.local in the rule if the values are in UTC, or store them with their offset"))
	}
	return found
}

func columnOf(ctx context.Context, db feed.Database, c timeformat.Comparison) (row.Column, error) {
	t, err := db.Table(ctx, c.Table)
	if err != nil {
		return row.Column{}, err
	}
	if i := t.Column(c.Column); i >= 0 {
		return t.Columns[i], nil
	}
	return row.Column{}, feed.ErrAltered
}

// CheckZones asks for the zone of each PostgreSQL timestamp that is compared with a plain $now,
// unless the database runs in UTC. It is for configurations that do not name the zone.
func CheckZones(ctx context.Context, db feed.Database, comparisons []timeformat.Comparison) (found []finding.Finding) {
	for _, c := range comparisons {
		column, err := columnOf(ctx, db, c)
		if err != nil || c.Explicit || column.Type.Kind != row.Timestamp {
			continue
		}
		if zone := localZone(ctx, db); zone != "" {
			name := c.Table.Table + "." + c.Column
			found = append(found, finding.Warn(CodeZone, name,
				name+" has no time zone, so $now takes it for the time in "+zone+"; if it holds UTC, access begins and ends at the wrong time",
				"set postgres.timestamps to utc if such columns hold UTC, as with Prisma, Drizzle and Rails, or else to local"))
		}
	}
	return found
}

// localZone returns the database's time zone if that is known to differ from UTC in some season.
func localZone(ctx context.Context, db feed.Database) (zone string) {
	const sql = `SELECT current_setting('TimeZone') FROM generate_series(now(), now() + interval '1 year', '1 month') AS at
		WHERE extract(timezone FROM at) <> 0 LIMIT 1`
	// Other checks report an outage.
	rows, _ := sqldialect.Latest{DB: db}.Select(ctx, sqldialect.TextQuery(db.Engine(), row.Name{}, sql))
	if len(rows) > 0 {
		zone = rows[0][0].Text()
	}
	return zone
}
