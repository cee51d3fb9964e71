package typegen

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/query"
)

// includeFields returns the members that includes add to a row type.
func (t *typeModel) includeFields(includes []*query.Nested) (members []string) {
	for _, n := range includes {
		typ := t.cellType(n.Type)
		if q := n.Query; !n.Aggregate() {
			typ = objectOf(append(t.fields(q.Table, q.Columns, t.optimistic(n.Entity)), t.includeFields(q.Nested)...))
		} else if n.Kind != "count" {
			typ = t.wide.widen(typ, q.Table.Name, q.Table.Columns[n.Column].Name)
		}
		if n.Kind == "many" {
			typ = t.listOf(typ)
		}
		members = append(members, "readonly "+t.field(n.Name, typ, false, n.Kind != "many" && n.Kind != "count"))
	}
	return members
}

// needsMore reports whether a condition needs more than a row and the inputs. The conditions of
// includes may: they only choose among rows that the client has.
func needsMore(n *query.PredicateNode, inputs map[string]any) bool {
	missing := func(v query.PredicateValue) bool {
		_, given := inputs[v.Param]
		return v.Param != "" && !given
	}
	return missing(query.PredicateValue{Param: cmp.Or(n.Param, n.List)}) || slices.ContainsFunc(n.Values, missing) ||
		slices.ContainsFunc(n.Args, func(arg *query.PredicateNode) bool { return needsMore(arg, inputs) })
}
