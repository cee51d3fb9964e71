package live

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/query"
)

func (c *rowChecks) Basis(ctx context.Context, entity string) (rowcheck.Basis, error) {
	p, err := c.plan(ctx, rowcheck.Rule{Entity: entity})
	if err != nil {
		return rowcheck.Basis{}, err
	}
	table := p.q.Table
	b := rowcheck.Basis{Table: table, Writable: c.declared.writableBeside(entity)}
	for _, column := range p.q.RuleColumns() {
		b.Columns = append(b.Columns, table.Columns[column].Name)
	}
	if declared, _ := c.Entity(entity); declared.Policy != nil {
		b.Columns = append(b.Columns, declared.PolicyColumns...)
		b.IsIncomplete = declared.PolicyColumns == nil
	}
	granting := p.q.GrantingTables()
	if p.delegation != nil && slices.Contains(p.delegation.entities, entity) {
		own := p.catalog.secured.view.Set.Plan(entity).Own.Columns
		b.Columns = append(b.Columns, own...)
		b.IsIncomplete = b.IsIncomplete || own == nil
		for _, w := range p.catalog.secured.depends {
			granting = append(granting, query.GrantingTable{Table: w.table, Reads: w.columns})
		}
	}
	isUnread := func(key int) bool { return !slices.Contains(b.Columns, table.Columns[key].Name) }
	if !b.IsIncomplete && slices.ContainsFunc(table.Key, isUnread) {
		return b, nil // No other row can name this one.
	}
	b.Memberships, err = c.membershipsOf(ctx, table, granting)
	b.IsIncomplete = b.IsIncomplete || len(granting) > 0 && len(b.Memberships) == 0
	return b, err
}

// membershipsOf returns the granting tables that name a row. Where the rule does not show by which
// columns, as in a function or a named set, their foreign keys do.
func (c *rowChecks) membershipsOf(ctx context.Context, table *row.Table, granting []query.GrantingTable) (all []rowcheck.Membership, _ error) {
	described := c.declared.schema.Describe(ctx, c.opts.Database, time.Now())
	for _, g := range granting {
		if g.Key == nil {
			var err error
			g.Key, err = referenceTo(ctx, described, table, g.Table)
			if err != nil {
				return nil, err
			}
		}
		m := rowcheck.Membership{Table: g.Table, Key: g.Key}
		for i, column := range g.Table.Columns {
			if g.Reads.Has(i) && !column.Unreadable && !slices.Contains(g.Key, i) {
				m.Columns = append(m.Columns, i)
			}
		}
		isUnreadable := func(i int) bool { return i < 0 || g.Table.Columns[i].Unreadable }
		if m.Key != nil && !slices.ContainsFunc(m.Key, isUnreadable) {
			all = append(all, m)
		}
	}
	return all, nil
}

// referenceTo returns the columns of another table that refer to the key of a target, or nil.
func referenceTo(ctx context.Context, described *dbschema.Description, target, from *row.Table) ([]int, error) {
	if from.Identity() == target.Identity() {
		return nil, nil
	}
	keys, err := described.ForeignKeys(ctx, from.Identity())
	for _, key := range keys {
		var columns []int
		for _, k := range target.Key {
			if i := slices.Index(key.Targets, target.Columns[k].Name); i >= 0 {
				columns = append(columns, from.Column(key.Columns[i]))
			}
		}
		if key.Target == target.Identity() && len(columns) == len(target.Key) {
			return columns, nil
		}
	}
	return nil, err
}
