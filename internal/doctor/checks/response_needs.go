package checks

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/advise"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// responseNeeds names the indexes and entities without which responses are slow or lack columns.
func (x *examination) responseNeeds(ctx context.Context, advisor *advise.Advisor) {
	examined := map[*exposure.View]bool{}
	for _, m := range x.declared.Mutations {
		if m.Write == nil {
			continue
		}
		wants := func(v *exposure.View) bool { return !examined[v] && x.mayAddColumns(v, m.Mutation) }
		for _, need := range m.Write.Needs(ctx, x.node.Exposure(), wants) {
			examined[need.View] = true
			x.responseNeed(ctx, advisor, need)
		}
	}
}

func (x *examination) mayAddColumns(v *exposure.View, m declared.Mutation) bool {
	columns := v.Columns
	if columns == nil {
		columns = []string{"*"} // Only a query that lists no columns shows this one.
	}
	return v.Entity == "" || slices.ContainsFunc(columns, func(column string) bool {
		return !accesslint.AlwaysReturned(x.cfg.Declared(), m, v.Entity, column, nil)
	})
}

func (x *examination) responseNeed(ctx context.Context, advisor *advise.Advisor, need exposure.Need) {
	name := need.View.Query.Definition.Name
	found, _ := advisor.CheckFurther(ctx, need.Lookups) // The check of the query reports a failure.
	x.advise(name, found)
	for _, column := range need.AssumedSecrets {
		fix := fmt.Sprintf("declare an entity that shows %s, or one that hides it if it is a secret", column)
		if slices.Contains(x.advised, fix) {
			continue
		}
		x.advised = append(x.advised, fix)
		x.warn(accesslint.CodeAssumedSecret, name,
			fmt.Sprintf("query %q: %s counts as a secret, so responses of mutations may lack this query's columns, and server-wins may conflict", name, column), fix)
	}
}
