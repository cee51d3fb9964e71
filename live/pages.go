package live

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/live/query"
)

// variant is what makes a query compile differently for some of its results.
type variant struct {
	window   query.Window
	standing standing
}

// windowOf returns the template for the order and the page window that an input chooses and for the
// role of an actor, and the rest of the input. Each variant is compiled once.
func (e *Engine) windowOf(ctx context.Context, tp *template, input, actor json.RawMessage) (*template, json.RawMessage, error) {
	p, err := e.compile(ctx, tp)
	if err != nil {
		return nil, nil, err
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
		tp.windows[w] = d.newTemplate(tp.def.In(w.window), tp.policy, tp.def.Entity, tp.service)
		tp.windows[w].standing, tp.windows[w].use = w.standing, tp.use
		tp.windows[w].checkedKey = tp.checkedKey
		tp.windows[w].guardEvery = tp.guardEvery
		tp.windows[w].generation, tp.windows[w].cost = tp.generation, tp.cost
	}
	return tp.windows[w]
}

// checkPage rejects a page without an entity: clients learn the columns of a cursor from the shape.
func checkPage(def query.Definition, entity string) error {
	if def.Page != (query.Page{}) && entity == "" {
		return fmt.Errorf("%w: query %q: page needs an entity", query.ErrDefinition, def.Name)
	}
	return nil
}
