package live

import (
	"errors"
	"maps"
	"slices"
)

// ErrRedeclared ends the entries of a query that [Engine.Redeclare] has replaced or removed.
var ErrRedeclared = errors.New("live: the query was redeclared")

// Redeclare takes the declarations of an engine that has never run, in one step. A query keeps its
// entries if unchanged, which may be nil, reports true. The caller then calls end, which fails the
// other entries, and so calls [Options.Failed].
func (e *Engine) Redeclare(from *Engine, unchanged func(query string) bool) (end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.generation++
	// Row checks are declared again when they are next used, over the new entities.
	clear(e.rowChecks.byRule)
	maps.DeleteFunc(from.templates, func(_ string, tp *template) bool { return tp.isRowCheck() })
	for _, tp := range from.templates {
		tp.generation = e.generation
	}
	for name, tp := range e.templates {
		if unchanged != nil && from.templates[name] != nil && unchanged(name) {
			from.templates[name] = tp
		}
	}
	e.templates, e.entities, e.names = from.templates, from.entities, from.names
	e.policies.TakeOver(from.policies)
	var used []string
	for _, tp := range e.templates {
		used = append(used, tp.use.entities...)
	}
	e.policies.Retain(used)
	e.warnings.rouse()
	return e.endUndeclaredLocked()
}

// endUndeclaredLocked returns the function that ends the entries of replaced queries.
func (e *Engine) endUndeclaredLocked() (end func()) {
	entries := slices.DeleteFunc(slices.Collect(maps.Values(e.entries)), func(en *Entry) bool { return e.declaredLocked(en.ident.t) })
	return func() {
		for _, en := range entries {
			e.fail(en, ErrRedeclared)
		}
		e.dropUndeclaredPlans()
	}
}

// declaredLocked reports whether a template, or the one that it is a window of, is in force.
func (e *Engine) declaredLocked(tp *template) bool {
	now := e.templates[tp.def.Name]
	return now != nil && now.generation == tp.generation
}

func (e *Engine) dropUndeclaredPlans() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range e.tables {
		t.mu.Lock()
		for tp := range t.plans {
			if !e.declaredLocked(tp) {
				tp.refuse(ErrRedeclared)
				delete(t.plans, tp)
			}
		}
		t.mu.Unlock()
	}
}
