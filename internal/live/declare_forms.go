package live

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// form is the variant of a query for one filter without its values, one sort and one page window.
// Clients make up forms as fast as they can click, so unlike other variants:
//
//   - A form is compiled against the catalog of its declared query, and never asks the database.
//   - It ends with its last entry, so the limit of entries also bounds the forms.
//   - After a migration its entries end with [ErrRedeclared], and their holders acquire new ones.
type form struct {
	of     *template // the declared query, or its variant for a standing
	window query.Window
	// users counts its entries and the calls of Acquire. The engine's mu guards it.
	users int
}

// hasForms reports whether clients may filter or sort a query.
func (tp *template) hasForms() bool { return len(tp.def.Filter)+len(tp.def.Sort) > 0 }

// formOf is [Engine.windowOf] for a query that has forms. p is its plan. The standing comes first,
// because a role can use only the columns that it has been granted.
func (e *Engine) formOf(ctx context.Context, p *plan, input, actor json.RawMessage) (*template, json.RawMessage, error) {
	st, err := e.declared.standingOf(ctx, p, input, actor)
	if err == nil && st != (standing{}) {
		p, err = e.compile(ctx, e.declared.variantOf(p.t, variant{standing: st}))
	}
	if err != nil {
		return nil, nil, err
	}
	window, input, err := p.q.Window(input)
	if errors.Is(err, row.ErrSyntax) && e.isReplanned(ctx, p) {
		return nil, nil, errReplanned
	}
	if err != nil || window == (query.Window{}) {
		return p.t, input, err
	}
	return e.declared.holdForm(p.t, window), input, nil
}

// holdForm returns the template of a form, which it makes if there is none. The caller later calls
// [Engine.releaseForm].
func (d *declarations) holdForm(of *template, window query.Window) *template {
	d.mu.Lock()
	defer d.mu.Unlock()
	tp := of.forms[window]
	if tp == nil {
		tp = d.newVariant(of, variant{window, of.standing})
		tp.form = &form{of: of, window: window}
		if of.forms == nil {
			of.forms = map[query.Window]*template{}
		}
		of.forms[window] = tp
	}
	tp.form.users++
	return tp
}

// releaseForm ends a form with its last user. It ignores other templates.
func (e *Engine) releaseForm(tp *template) {
	f := tp.form
	if f == nil {
		return
	}
	e.mu.Lock()
	f.users--
	ends := f.users == 0
	if ends {
		delete(f.of.forms, f.window)
	}
	e.mu.Unlock()
	if p := tp.plan.Load(); ends && p != nil {
		p.table.mu.Lock()
		delete(p.table.plans, tp)
		p.table.yield()
	}
}

// compileForm makes the plan of a form. It compiles without the table's lock, which would hold up
// the changes for everybody.
func compileForm(tp *template) (*plan, error) {
	declared := tp.form.of.plan.Load()
	if declared == nil {
		return nil, errReplanned
	}
	catalog := *declared.catalog
	catalog.def = catalog.def.In(tp.form.window)
	catalog.Catalog.Declared = declared.q
	t := declared.table
	p, err := makePlan(tp, t, declared.described, &catalog)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.yield()
	if t.plans[declared.t] != declared {
		return nil, errReplanned
	}
	tp.catalog.Store(&catalog)
	t.addPlanLocked(p)
	return p, nil
}
