package write

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// origins says where the values of a stored row come from, apart from the statement that writes it.
type origins struct {
	columns []sqldialect.Default // in the order of the table
	// triggers are the triggers and rewrite rules that may change the row before it is checked.
	triggers []sqldialect.Trigger
	// hasTriggers also counts those that change it only afterwards.
	hasTriggers bool
	// perStatement means that a trigger or a rewrite rule fires even if the write changes no row.
	perStatement bool
}

// readOrigins reads the catalog. The plan's fingerprint covers all that it reads.
func (w *Write) readOrigins(ctx context.Context, db sqldialect.Selector, p *plan) (*origins, error) {
	columns, err := p.dialect().Defaults(ctx, db, p.table)
	if err != nil {
		return nil, err
	}
	o := &origins{columns: columns}
	updates := w.def.Update != nil
	triggers, err := p.dialect().Triggers(ctx, db, p.table.Identity())
	for _, t := range triggers {
		fires := updates && t.OnUpdate || !updates && t.OnInsert
		if t.Disabled || !fires {
			continue
		}
		o.hasTriggers = true
		o.perStatement = o.perStatement || t.PerStatement
		if t.ReplacesRow || t.UpdatesTable && w.checksAfterTriggers(p) {
			o.triggers = append(o.triggers, t)
		}
	}
	return o, err
}

// currentOrigins reads the origins outside a transaction.
func (w *Write) currentOrigins(ctx context.Context, p *plan) (o *origins, err error) {
	err = w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		o, err = w.readOrigins(ctx, s, p)
		return err
	})
	return o, err
}

// checksAfterTriggers reports whether an AFTER trigger can make a row acceptable. Rules with
// subqueries must already hold for the row that the statement returns.
func (w *Write) checksAfterTriggers(p *plan) bool {
	return p.allows == nil || w.entity.Policy != nil
}
