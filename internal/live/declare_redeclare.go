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
	e.declared.takeOverLocked(from.declared, unchanged)
	return e.endUninForceLocked()
}

// endUninForceLocked returns the function that ends the entries of replaced queries.
func (e *Engine) endUninForceLocked() (end func()) {
	entries := slices.DeleteFunc(slices.Collect(maps.Values(e.entries)), func(en *Entry) bool { return e.declared.inForceLocked(en.ident.t) })
	return func() {
		for _, en := range entries {
			e.fail(en, ErrRedeclared)
		}
		e.dropUndeclaredPlans()
	}
}

func (e *Engine) dropUndeclaredPlans() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, t := range e.tables {
		t.mu.Lock()
		for tp := range t.plans {
			if !e.declared.inForceLocked(tp) {
				tp.refuse(ErrRedeclared)
				delete(t.plans, tp)
			}
		}
		t.mu.Unlock()
	}
}
