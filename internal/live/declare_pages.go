package live

import (
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/query"
)

// variant is what makes a query compile differently for some of its results.
type variant struct {
	window   query.Window
	standing standing
}

// windowOf returns the template for the order and the page window that an input chooses and for the
// role of an actor, and the rest of the input. Each variant is compiled once. The caller later
// passes the template to [Engine.releaseForm].
func (e *Engine) windowOf(ctx context.Context, tp *template, input, actor json.RawMessage) (*template, json.RawMessage, error) {
	p, err := e.compile(ctx, tp)
	if err != nil {
		return nil, nil, err
	}
	if tp.hasForms() {
		return e.formOf(ctx, p, input, actor)
	}
	var w variant
	w.window, input, err = p.q.Window(input)
	if err != nil {
		return nil, nil, err
	}
	w.standing, err = e.declared.standingOf(ctx, p, input, actor)
	if err != nil || w == (variant{}) {
		return tp, input, err
	}
	return e.declared.variantOf(tp, w), input, nil
}

// variantOf returns a variant of a template, which it makes if there is none.
func (d *declarations) variantOf(tp *template, w variant) *template {
	d.mu.Lock()
	defer d.mu.Unlock()
	if tp.windows == nil {
		tp.windows = map[variant]*template{}
	}
	if tp.windows[w] == nil {
		tp.windows[w] = d.newVariant(tp, w)
	}
	return tp.windows[w]
}

func (d *declarations) newVariant(of *template, w variant) *template {
	tp := d.newTemplate(of.def.In(w.window), of.policy, of.def.Entity, of.service)
	tp.standing = w.standing
	tp.use = of.use
	tp.checkedKey = of.checkedKey
	tp.guardEvery = of.guardEvery
	tp.generation = of.generation
	tp.cost = of.cost
	tp.served = of.served
	tp.joins = of.joins
	return tp
}

// checkWindows rejects a page, a filter or a sort without an entity. Clients learn the columns of a
// cursor from the shape, and only an entity says which columns they may learn about.
func checkWindows(def query.Definition, entity string) error {
	if len(def.Filter)+len(def.Sort) > 0 && entity == "" {
		return query.Invalidf("query", def.Name, "filter and sort need an entity, in place of from or sql")
	}
	if def.Page != (query.Page{}) && entity == "" {
		return query.Invalidf("query", def.Name, "page needs an entity")
	}
	return nil
}
