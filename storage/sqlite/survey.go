package sqlite

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Survey describes all tables for the tidewire command, and changes nothing. SQLite has no roles,
// so the second argument is ignored. progress is called after each table.
func (d *Database) Survey(ctx context.Context, _ string, progress func(done, total int)) (*survey.Database, error) {
	out := &survey.Database{Engine: row.SQLite}
	err := d.read(ctx, func(r *feedReader) error {
		names, err := r.all(`SELECT name FROM pragma_table_list WHERE schema = 'main' AND type <> 'shadow'
			AND name NOT GLOB 'sqlite_*' AND name NOT GLOB ? ORDER BY name`, prefix+"*")
		for i, name := range names {
			t := &survey.Table{Name: row.Name{Schema: "main", Table: name[0].Text()}, MayInsert: true, MayUpdate: true, MayDelete: true}
			if err := r.survey(t); ctx.Err() != nil {
				return ctx.Err()
			} else if err != nil {
				t.Problem = strings.Replace(err.Error(), fmt.Sprintf("sqlite: %v: %s", feed.ErrTableUnfit, t.Table), "it", 1)
			}
			out.Tables = append(out.Tables, t)
			progress(i+1, len(names))
		}
		return err
	})
	return out, err
}

var timeColumn = regexp.MustCompile(`(?i)created|updated|inserted|modified|joined`)

func (c *conn) survey(t *survey.Table) error {
	s, err := c.describe(t.Table)
	if err != nil {
		return err
	}
	if err := c.nullKey(s); err != nil {
		return err
	}
	t.Columns = map[string]survey.Column{}
	for _, column := range s.table.Columns {
		found := survey.Column{Type: column.Type.Name}
		if timeColumn.MatchString(column.Name) && !column.Computed {
			sample, err := c.all(fmt.Sprintf(`SELECT v FROM (SELECT %s AS v FROM main.%s LIMIT 100) WHERE v IS NOT NULL LIMIT 1`, sqltext.Quote(column.Name), sqltext.Quote(t.Table)))
			if err == nil && len(sample) > 0 {
				found.Sample = sample[0][0]
			}
		}
		t.Columns[column.Name] = found
	}
	// A reference may spell names in another case, or omit the columns of the primary key.
	keys, err := c.all(`SELECT f.seq, l.name, f."from", i.name
		FROM pragma_foreign_key_list(?) f, pragma_table_list(f."table") l, pragma_table_info(f."table") i
		WHERE coalesce(i.name = f."to" COLLATE NOCASE, i.pk = f.seq + 1) ORDER BY f.id DESC, f.seq`, t.Table)
	if err != nil {
		return err
	}
	for _, k := range keys {
		if k[0].Int() == 0 || t.ForeignKeys == nil {
			t.ForeignKeys = append(t.ForeignKeys, survey.ForeignKey{Name: row.Name{Schema: "main", Table: k[1].Text()}})
		}
		key := &t.ForeignKeys[len(t.ForeignKeys)-1]
		key.Columns, key.Targets = append(key.Columns, k[2].Text()), append(key.Targets, k[3].Text())
	}
	if t.Indexes, err = c.indexColumns(t.Table); err != nil {
		return err
	}
	t.Def = s.table
	return nil
}

// indexColumns returns the [survey.Table.Indexes] of a table. A rowid key has no index.
func (c *conn) indexColumns(table string) (indexes [][]string, err error) {
	columns, err := c.all(`SELECT i.seqno, coalesce(i.name, '') FROM pragma_index_list(?) l, pragma_index_info(l.name) i
		WHERE NOT l.partial ORDER BY l.name, i.seqno`, table)
	for _, column := range columns {
		if column[0].Int() == 0 {
			indexes = append(indexes, nil)
		}
		last := len(indexes) - 1
		indexes[last] = append(indexes[last], column[1].Text())
	}
	return indexes, err
}

// SchemaVersion returns a text that changes with the application's schema.
func (d *Database) SchemaVersion(ctx context.Context) (string, error) {
	sum := sha256.New()
	err := d.read(ctx, func(r *feedReader) error {
		all, err := r.all(`SELECT sql FROM main.sqlite_schema WHERE name NOT GLOB ? AND name NOT GLOB 'sqlite_*' ORDER BY name`, prefix+"*")
		for _, sql := range all {
			sum.Write([]byte(sql[0].Text()))
		}
		return err
	})
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}
