package query

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// ActorParams returns the sorted names of the attributes that the query reads, such as actor.id.
// Unlike [Query.Params], it includes those in comparisons without a column.
func (q *Query) ActorParams() []string {
	names := q.Params()
	for _, t := range q.tests {
		for _, side := range []syntax.Operand{t.left, t.right} {
			if side.Kind == syntax.IsParam {
				names = append(names, side.Text)
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, actorPrefix) })
	for i, name := range names {
		names[i] = strings.TrimSuffix(name, `."`+claims.AsText+`"`)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
