package write

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
)

// prepareSteps prepares the writes of all steps, and checks the references between them.
func (w *Write) prepareSteps(ctx context.Context) error {
	for _, s := range w.steps {
		for _, part := range s.writes() {
			if err := part.Prepare(ctx); err != nil {
				return err
			}
		}
		for _, ref := range s.references {
			if err := ref.check(); err != nil {
				return s.writes()[0].errorf("%w: $%s: %w", query.ErrDefinition, ref.param(), err)
			}
		}
	}
	for _, m := range w.matchers() {
		if _, err := m.prepare(ctx); err != nil {
			return m.write.errorf("%w", err)
		}
	}
	return nil
}

func (r reference) check() error {
	p := r.step.writes()[0].plan.Load()
	if p == nil { // The table was just altered, so the write will be prepared again.
		return nil
	}
	switch i := p.table.Column(r.column); {
	case i < 0:
		return fmt.Errorf("table %s has no column %q", p.table.Name, r.column)
	case p.table.Columns[i].Unreadable:
		return fmt.Errorf("the database does not let Tidewire read that column: GRANT SELECT on it")
	case r.step.Delete && !slices.Contains(p.table.Key, i):
		return fmt.Errorf("%s has deleted the row, so only its key is known", r.step.label())
	}
	return nil
}

// errorf returns an error that names the write.
func (w *Write) errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if w.inSteps {
		return query.Errorf("mutation", w.name, "%s: %w", w.step.label(), err)
	}
	return query.Errorf("mutation", w.name, "%w", err)
}

// updatesForUpsert reports whether the write is the half of an upsert for an existing record.
func (w *Write) updatesForUpsert() bool {
	return w.step != nil && w.step.Upsert != nil && w.def.Update != nil
}

// keeps reports whether the write leaves alone a column of its values, which only an insert sets.
func (w *Write) keeps(p *plan, name string) bool {
	column := p.table.Column(name)
	isKey := slices.Contains(p.finder().key, column) || slices.Contains(p.table.Key, column)
	return w.updatesForUpsert() && (isKey || slices.Contains(w.step.InsertOnly, name))
}

// compileKey decides by which columns the write finds its record, and where their values come from.
func (w *Write) compileKey(ctx context.Context, p *plan) error {
	t := p.table
	if w.def.Where != "" {
		p.keyByFound()
		return nil
	}
	p.key = t.Key
	if w.updatesForUpsert() && len(w.step.On) > 0 {
		if err := w.useUniqueKey(ctx, p); err != nil {
			return err
		}
	}
	for _, i := range p.key {
		p.keys = append(p.keys, t.Columns[i].Name)
	}
	if w.step == nil || w.def.Insert != nil {
		return nil
	}
	values := w.step.Key
	if w.updatesForUpsert() {
		values = w.step.Upsert
	}
	given := map[int]any{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		given[t.Column(name)] = values[name]
		if !w.updatesForUpsert() && !slices.Contains(t.Key, t.Column(name)) {
			return misdeclared("key has %q, but the primary key of %s is %s", name, t.Name, strings.Join(p.keys, ", "))
		}
	}
	for n, i := range p.key {
		v, ok := given[i]
		from, err := sourceOf(v, w.inSteps)
		switch {
		case !ok && w.updatesForUpsert():
			return misdeclared("the upsert does not set %s of the primary key: set it, or name a unique key in on", p.keys[n])
		case !ok:
			return misdeclared("key lacks %s of the primary key", p.keys[n])
		case err != nil:
			return misdeclared("column %s: %v", p.keys[n], err)
		case from.template != nil:
			return misdeclared("column %s finds the row, so a parameter must be its whole value", p.keys[n])
		case from.now != "" || isNew(from.param):
			return misdeclared("column %s finds the row, so it cannot be %v, which is new each time: for an upsert, name a unique key in on", p.keys[n], v)
		}
		p.keySources = append(p.keySources, from)
		p.keys[n] = keyPrefix + p.keys[n]
	}
	if p.predicate != "" {
		p.byIndex = &plan{table: t, key: p.key, keys: p.keys, keySources: p.keySources, partialIndex: p.partialIndex}
		p.keyByFound()
	}
	return nil
}

func misdeclared(format string, args ...any) error {
	return fmt.Errorf("%w: %s", query.ErrDefinition, fmt.Sprintf(format, args...))
}

// useUniqueKey makes the columns of On the key. Unless they are unique, one check of the rules
// could allow the update of several rows.
func (w *Write) useUniqueKey(ctx context.Context, p *plan) error {
	t := p.table
	var on []int
	for _, name := range w.step.On {
		on = appendNew(on, t.Column(name))
	}
	slices.Sort(on)
	if slices.Equal(on, slices.Sorted(slices.Values(t.Key))) {
		return nil
	}
	indexes, err := p.dialect().Indexes(ctx, sqldialect.Latest{DB: w.db}, t.Identity())
	if err != nil {
		return catalogError(ctx, err)
	}
	p.key = on
	indexes = slices.DeleteFunc(indexes, func(x sqlinfo.Index) bool { return !x.IsUpsertKey(t, on) })
	if slices.ContainsFunc(indexes, sqlinfo.Index.IsWhole) {
		return nil
	}
	return w.usePartialKey(ctx, p, indexes)
}

// hasUniqueKey reports whether the write finds its record by other columns than the primary key.
func (p *plan) hasUniqueKey() bool { return !slices.Equal(p.key, p.table.Key) }
