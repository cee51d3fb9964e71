package server

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/node/declared"
)

var timeLikeName = regexp.MustCompile(`(_at|At|_on|[Tt]ime|[Dd]ate|[Cc]reated|[Uu]pdated)$`)

// MixedTimes returns, with its fix, each SQLite column that mutations fill with the current time
// and that already holds times in several formats. It reads whole tables, so startup does not call
// it. A column that cannot be read is skipped.
func (d Declared) MixedTimes(ctx context.Context, db feed.Database) (found []finding.Finding) {
	if db == nil || !sqldialect.Of(db.Engine()).DynamicTypes {
		return nil
	}
	seen := map[row.Name][]string{}
	plain := d.plainWrites()
	for _, e := range d.Entities {
		t := TableOf(ctx, db, e)
		if t == nil {
			continue
		}
		for _, c := range t.Columns {
			stamped := slices.ContainsFunc(plain, func(m DeclaredMutation) bool {
				return m.Entity == e.Name && writesNow(m.Mutation, c) || sqlWritesNow(m.SQL, t, c)
			})
			if !stamped || slices.Contains(seen[t.Name], c.Name) {
				continue
			}
			seen[t.Name] = append(seen[t.Name], c.Name)
			if formats := storedTimeFormats(ctx, db, t, c); len(formats) > 1 {
				found = append(found, finding.Warn("TIME_FORMATS_MIXED", t.Table+"."+c.Name,
					fmt.Sprintf("%s.%s mixes times as %s, which sort wrongly", t.Table, c.Name, strings.Join(formats, " and ")),
					"convert the rows to one format, and name it in mutations"))
			}
		}
	}
	return found
}

func writesNow(m declared.Mutation, c row.Column) bool {
	inserted, _ := m.Insert[c.Name].(string)
	updated, _ := m.Update[c.Name].(string)
	return slices.Contains(timeformat.All, inserted) || slices.Contains(timeformat.All, updated) ||
		m.Insert != nil && timeformat.OfDefault(c) != ""
}

// sqlWritesNow reports whether a statement has $now and names a table with one of its time columns.
func sqlWritesNow(statements []string, t *row.Table, c row.Column) bool {
	if timeformat.OfDefault(c) == "" && timeformat.Of(c) != timeformat.SQL && !timeLikeName.MatchString(c.Name) {
		return false
	}
	return slices.ContainsFunc(statements, func(sql string) bool {
		tokens, _ := sqltext.Lex(sql, sqltext.SQLite)
		names := func(name string) bool {
			return slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return strings.EqualFold(t.Text, name) })
		}
		return names(t.Table) && names(c.Name) &&
			slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.Param && timeformat.IsNow(t.Text) })
	})
}

// storedTimeFormats returns the formats of all values of a column. The groups are those that
// [timeformat.OfValue] tells apart.
func storedTimeFormats(ctx context.Context, db feed.Database, t *row.Table, c row.Column) (formats []string) {
	samples := feed.Select{
		Table: &row.Table{Name: t.Name, Engine: t.Engine, Columns: []row.Column{{Name: "v", Type: row.Type{Engine: t.Engine, Kind: row.Dynamic}}}},
		SQL: `SELECT max(v) FROM (SELECT ` + sqltext.Quote(c.Name) + ` AS v FROM main.` + sqltext.Quote(t.Table) + `)
			WHERE typeof(v) = 'integer' OR v GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*'
			GROUP BY CASE typeof(v) WHEN 'integer' THEN v >= 1e11 ELSE substr(v, 11, 1) END LIMIT 16`,
	}
	rows, _ := sqldialect.Latest{DB: db}.Select(ctx, samples) // Other checks report an outage.
	for _, r := range rows {
		if format := timeformat.OfValue(r[0]); format != "" {
			formats = append(formats, format)
		}
	}
	slices.Sort(formats)
	return formats
}
