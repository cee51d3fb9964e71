package live

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

func (c *rowChecks) Audience(ctx context.Context, entity string) (rowcheck.Audience, error) {
	p, err := c.plan(ctx, rowcheck.Rule{Entity: entity})
	if err != nil {
		return rowcheck.Audience{}, err
	}
	table := p.q.Table
	a := rowcheck.Audience{Table: table.Identity(), Key: p.t.checkedKey, Partial: p.t.policy != nil || p.q.Role != ""}
	for _, column := range p.q.RuleColumns() {
		if slices.Contains(table.Key, column) {
			a.Partial = true
		} else {
			a.Columns = append(a.Columns, table.Columns[column].Name)
		}
	}
	for _, inner := range p.q.InnerTables() {
		a.Related = append(a.Related, inner.Identity())
	}
	return a, nil
}

func (c *rowChecks) Spell(typ row.Type, value row.Value) string { return spell(typ, value) }

func (c *rowChecks) ReadRow(ctx context.Context, entity string, key rowcheck.Key) (*row.Table, row.Row, error) {
	return c.readColumns(ctx, entity, key, func(_ *row.Table, column row.Column) bool { return !column.Unreadable })
}

func (c *rowChecks) ReadShown(ctx context.Context, entity string, key rowcheck.Key, actor json.RawMessage, wanted func(column string) bool) (*row.Table, row.Row, error) {
	visibility, known := c.Catalog(ctx).Entities[entity]
	if declared, _ := c.Entity(entity); declared.RowSecurity {
		all, err := c.policies.Plans(ctx)
		if err != nil {
			return nil, nil, err
		}
		set, refused := all.For(actor)
		if refused != nil {
			return nil, nil, refused
		}
		granted := set.Plan(entity).Columns[rlsplan.RoleOf(sqlrole.Anonymous(actor))]
		visibility = visibility.Narrow(granted)
	}
	return c.readColumns(ctx, entity, key, func(table *row.Table, column row.Column) bool {
		return known && wanted(column.Name) && !column.Unreadable && slices.Contains(visibility.Shown(table), column.Name)
	})
}

// readColumns returns no row if no column is selected.
func (c *rowChecks) readColumns(ctx context.Context, entity string, key rowcheck.Key, selects func(*row.Table, row.Column) bool) (*row.Table, row.Row, error) {
	p, err := c.plan(ctx, rowcheck.Rule{Entity: entity})
	if err != nil {
		return nil, nil, err
	}
	table := p.q.Table
	keyed := make(row.Row, len(table.Columns))
	if !slices.ContainsFunc(table.Columns, func(column row.Column) bool { return selects(table, column) }) {
		return table, nil, nil
	}
	var selected row.Mask
	for i, column := range table.Columns {
		if selects(table, column) {
			selected = selected.With(i)
		}
	}
	for _, i := range table.Key {
		text, _ := key.Column(table.Columns[i].Name)
		keyed[i], err = parseKey(table.Columns[i].Type, text)
		if err != nil {
			return nil, nil, err
		}
	}
	sql, args := p.q.ByKeys([]row.Row{keyed}, selected)
	matches := func(r row.Row) bool { return table.KeyOf(r) == table.KeyOf(keyed) }
	var found []row.Row
	err = c.opts.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true}), func(s feed.Snapshot) (err error) {
		found, err = s.Select(ctx, feed.Select{Table: table, SQL: sql, Args: args, Match: matches})
		return err
	})
	if err != nil || len(found) == 0 {
		return table, nil, err
	}
	return table, found[0], nil
}
