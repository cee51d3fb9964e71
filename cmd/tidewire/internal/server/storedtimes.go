package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// CodeTimeMismatch is the code of the findings of [Declared.TimeMismatches].
const CodeTimeMismatch = "MUTATION_TIME_FORMAT"

// TimeMismatches returns, with its fix, each SQLite column that a mutation would fill with times in
// another format than the stored ones, so that rows would sort wrongly. The schema cannot show
// this: Prisma stores milliseconds in DATETIME DEFAULT CURRENT_TIMESTAMP. A column that cannot be
// read is skipped.
func (d Declared) TimeMismatches(ctx context.Context, db feed.Database) (found []finding.Finding) {
	for _, m := range d.plainWrites() {
		table := d.tables[m.Entity]
		if db == nil || table == nil || !sqldialect.Of(db.Engine()).DynamicTypes {
			continue
		}
		for _, c := range table.Columns {
			written := impliedTimeFormat(m.Mutation, c)
			if written == "" {
				continue
			}
			if stored := storedTimeFormat(ctx, db, table, c); stored != "" && stored != written {
				found = append(found, finding.Warn(CodeTimeMismatch, m.Name,
					fmt.Sprintf("mutation %q: %s.%s holds times as %s, but would get %s", m.Name, table.Table, c.Name, stored, written),
					fmt.Sprintf("set %s: %s", c.Name, stored)))
			}
		}
	}
	return slices.Compact(found)
}

// impliedTimeFormat returns the format that a column gets from a plain $now or from its default, or
// "". ISO 8601 counts as one format, with or without a zone.
func impliedTimeFormat(m config.Mutation, c row.Column) (format string) {
	value, set := m.Insert[c.Name]
	switch {
	case value == timeformat.Auto, m.Update[c.Name] == timeformat.Auto:
		format = timeformat.Of(c)
	case m.Insert != nil && !set:
		format = timeformat.OfDefault(c)
	}
	if format == timeformat.Auto || format == timeformat.Local {
		return timeformat.ISO
	}
	return format
}

// storedTimeFormat returns the format of a value among a table's first rows, or "".
func storedTimeFormat(ctx context.Context, db feed.Database, t *row.Table, c row.Column) (format string) {
	sample := feed.Select{
		Table: &row.Table{Name: t.Name, Engine: t.Engine, Columns: []row.Column{{Name: "v", Type: row.Type{Engine: t.Engine, Kind: row.Dynamic}}}},
		SQL:   `SELECT v FROM (SELECT ` + sqltext.Quote(c.Name) + ` AS v FROM main.` + sqltext.Quote(t.Table) + ` LIMIT 100) WHERE v IS NOT NULL LIMIT 1`,
	}
	rows, _ := sqldialect.Latest{DB: db}.Select(ctx, sample) // Other checks report an outage.
	if len(rows) > 0 {
		format = timeformat.OfValue(rows[0][0])
	}
	return format
}
