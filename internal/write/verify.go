package write

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// Verify calls [Write.Prepare] and has the database check the statements that change rows, without
// running them. If the database rejects one, the error wraps [feed.ErrStatement]. It also
// fails if the write needs a client role that Tidewire may not switch to.
func (w *Write) Verify(ctx context.Context) error {
	if err := w.Prepare(ctx); err != nil {
		return err
	}
	for _, part := range w.parts() {
		if err := part.Verify(ctx); err != nil {
			return err
		}
	}
	db, ok := feed.As[checker](w.db)
	p := w.plan.Load()
	if !ok || p == nil { // Prepare checks the statements of Definition.SQL
		return nil
	}
	if err := w.verifyRole(p); err != nil {
		return err
	}
	if w.entity.RowSecurity { // Tidewire's own privileges say nothing about those of the role
		return w.verifyRequired(ctx, p)
	}
	columns := make([]int, len(p.sets))
	for i, s := range p.sets {
		columns[i] = s.column
	}
	values, old := make([]row.Value, len(columns)), make(row.Row, len(p.table.Columns))
	var s *builder
	switch {
	case w.def.Insert != nil:
		s = p.insertSQL(columns, values)
	case w.def.Update != nil && len(columns) == 0: // An upsert may set only its key.
		return nil
	case w.def.Update != nil:
		s = p.updateSQL(columns, values, old)
	default:
		s = p.deleteSQL(old)
	}
	if _, err := db.CheckSQL(ctx, s.String()); err != nil {
		return w.errorf("%w", err)
	}
	return w.verifyRequired(ctx, p)
}

// Warnings calls [Write.Prepare] and returns the risks of a valid declaration, each with its fix.
func (w *Write) Warnings(ctx context.Context) ([]string, error) {
	if err := w.Prepare(ctx); err != nil {
		return nil, err
	}
	if w.steps != nil {
		return w.ofParts(func(part *Write) ([]string, error) { return part.Warnings(ctx) })
	}
	p := w.plan.Load()
	if p == nil {
		return nil, nil
	}
	short, err := w.shortUUIDWarnings(ctx, p)
	if err != nil {
		return nil, err
	}
	out := append(w.lintValues(p), short...)
	late, err := w.lateCheckWarnings(ctx, p)
	out = append(out, late...)
	if err != nil || !p.dialect().DynamicTypes || !w.def.Delete {
		return out, err
	}
	reuses, err := p.dialect().ReusesKeys(ctx, sqldialect.Latest{DB: w.db}, p.table)
	if reuses {
		out = append(out, p.table.Table+" reuses the ids of deleted rows, so a delayed write can "+
			"change the wrong row: declare its key INTEGER PRIMARY KEY AUTOINCREMENT")
	}
	return out, err
}
