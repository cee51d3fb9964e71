package write

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// Needs says what it takes to find the write's rows in each view that the caller wants.
// Other checks report what fails to compile.
func (w *Write) Needs(
	ctx context.Context, shown *exposure.Columns, wants func(*exposure.View) bool,
) (all []exposure.Need) {
	for _, name := range w.returnedScopes(ctx, shown) {
		for _, v := range exposure.Views(shown, name.entity, name.table) {
			if v.Query == nil || isPlain(v) || !wants(v) {
				continue
			}
			declared, _, err := w.newDecider(v, query.AdmissionForm{UsesOtherRules: true}).declared(ctx)
			if err != nil {
				continue
			}
			admission := declared.compiled.Admission
			all = append(all, exposure.Need{View: v, Lookups: admission.Lookups, AssumedSecrets: admission.AssumedSecrets})
		}
	}
	return all
}

// returnsRows reports whether the responses of a part of a write have rows of its entity.
func (w *Write) returnsRows() bool {
	return w.steps == nil && w.def.SQL == nil && !w.def.Delete && w.def.Where == ""
}

func (w *Write) returnedScopes(ctx context.Context, shown *exposure.Columns) (names []scopeName) {
	for _, part := range append(w.parts(), w) {
		if part.returnsRows() {
			names = append(names, scopeName{entity: part.entity.Name})
		}
	}
	columns, _ := w.ReturningColumns(ctx, shown) // See [Write.Needs].
	for _, c := range columns {
		if c.Origin != "" && !c.Key {
			names = append(names, scopeName{table: c.Table})
		}
	}
	return slices.Compact(names)
}
