package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Survey describes the tables that the user can see, for the tidewire command, and changes nothing.
// The second argument, a role of PostgreSQL, is ignored. progress is called after each table.
func (d *Database) Survey(ctx context.Context, _ string, progress func(done, total int)) (*survey.Database, error) {
	found := &survey.Database{Engine: row.MySQL}
	listed, err := texts(ctx, d.pool, `SELECT table_name, table_type, table_comment FROM information_schema.tables
		WHERE table_schema = database() AND NOT `+isOwnTable+` ORDER BY CAST(table_name AS BINARY)`)
	if err != nil {
		return nil, fmt.Errorf("mysql: survey: %w", err)
	}
	for i, line := range listed {
		t := &survey.Table{Name: row.Name{Schema: schema, Table: line[0]}, Comment: line[2]}
		if line[1] == "VIEW" { // Describing it would take the privilege SHOW VIEW.
			t.Problem = "it is a view, which needs PostgreSQL or SQLite"
		} else if err := d.surveyTable(ctx, t); err != nil {
			return nil, fmt.Errorf("mysql: survey of %s: %w", t.Table, err)
		}
		found.Tables = append(found.Tables, t)
		progress(i+1, len(listed))
	}
	if err := d.surveyForeignKeys(ctx, found); err != nil {
		return nil, fmt.Errorf("mysql: survey: %w", err)
	}
	return found, nil
}

// surveyTable fills in a table, or its Problem if live queries cannot use it.
func (d *Database) surveyTable(ctx context.Context, t *survey.Table) error {
	described, err := d.describe(ctx, t.Table)
	if errors.Is(err, feed.ErrTableUnfit) || errors.Is(err, feed.ErrNoTable) {
		t.Problem = strings.TrimPrefix(err.Error(), feed.ErrTableUnfit.Error()+": ")
		return nil
	}
	if err != nil {
		return err
	}
	t.Def = described.Table
	declared, err := texts(ctx, d.pool, `SELECT column_name, column_type FROM information_schema.columns
		WHERE table_schema = database() AND table_name = ?`, t.Table)
	if err != nil {
		return err
	}
	t.Columns = map[string]survey.Column{}
	for _, column := range declared {
		t.Columns[column[0]] = survey.Column{Type: column[1]}
	}
	indexes, err := d.orderedIndexes(ctx, t.Def)
	if err != nil {
		return err
	}
	for _, keys := range indexes {
		names := make([]string, len(keys))
		for i, key := range keys {
			if key.Column >= 0 {
				names[i] = t.Def.Columns[key.Column].Name
			}
		}
		t.Indexes = append(t.Indexes, names)
	}
	missing, err := d.lacking(ctx, t.Table, []string{"INSERT", "UPDATE", "DELETE"})
	t.MayInsert = !slices.Contains(missing, "INSERT")
	t.MayUpdate = !slices.Contains(missing, "UPDATE")
	t.MayDelete = !slices.Contains(missing, "DELETE")
	return err
}

func (d *Database) surveyForeignKeys(ctx context.Context, found *survey.Database) error {
	usable := slices.DeleteFunc(slices.Clone(found.Tables), func(t *survey.Table) bool { return t.Def == nil })
	var names []row.Name
	for _, t := range usable {
		names = append(names, t.Name)
	}
	var keys map[row.Name][]sqlinfo.ForeignKey
	err := d.borrow(ctx, lanes.Read, func(c *conn) (err error) {
		keys, err = sqldialect.Of(row.MySQL).ForeignKeys(ctx, c, names)
		return err
	})
	for _, t := range usable {
		for _, key := range keys[t.Name] {
			t.ForeignKeys = append(t.ForeignKeys, survey.ForeignKey{Name: key.Target, Columns: key.Columns, Targets: key.Targets})
		}
	}
	return err
}

// SchemaVersion returns a text that changes with the application's schema.
func (d *Database) SchemaVersion(ctx context.Context) (string, error) {
	return d.CatalogVersion(ctx)
}
