package live

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/query"
)

// digestOf names some values. Generated files hold these names, so the callers list their values
// one by one: a new field of a struct must not change them.
func digestOf(values ...any) string {
	text, _ := json.Marshal(values) // They are texts, numbers and valid JSON.
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:6])
}

// includeIDs returns the identifiers of a shape's includes, by member.
func includeIDs(s *Shape) map[string]string {
	ids := map[string]string{}
	for name, include := range s.Include {
		ids[name] = include.ID
	}
	return ids
}

// includeID is equal for includes that give a record of the parent entity the same value.
func includeID(parent string, inc query.Include, rows *Shape) string {
	kind, entity, column := inc.Target()
	values := []any{parent, kind, entity, column, inc.By, inc.Through, inc.Where, inc.Order, inc.Limit}
	if len(inc.On) > 0 {
		values = append(values, inc.On)
	}
	if rows != nil {
		values = append(values, rows.Columns, includeIDs(rows))
	}
	return digestOf(values...)
}

// inputsOf returns the inputs that an include may read, on any level. Its query also lists those
// that only the root reads, because the two share their parameters.
func inputsOf(n *query.Nested, inc query.Include) (names []string) {
	where := n.Query.Predicate().Where
	for _, p := range n.Query.InputParams() {
		// A predicate omits the parameters of expressions and subqueries, so the text counts too. A
		// false match, as in a literal, only keeps a client from reusing the value.
		isRead := hasParam(where, p.Name) || strings.Contains(inc.Where, "$"+p.Name)
		if isRead && !strings.HasPrefix(p.Name, "parent.") {
			names = append(names, p.Name)
		}
	}
	for _, inner := range n.Query.Nested {
		names = append(names, inputsOf(inner, inc.Include[inner.Name])...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func hasParam(n *query.PredicateNode, param string) bool {
	return n.Param == param || n.List == param ||
		slices.ContainsFunc(n.Values, func(v query.PredicateValue) bool { return v.Param == param }) ||
		slices.ContainsFunc(n.Args, func(arg *query.PredicateNode) bool { return hasParam(arg, param) })
}

// fingerprintOf names what a query selects. It is the same for all inputs, filters, orders and
// windows.
func fingerprintOf(d *query.Definition, s *Shape) string {
	defaults := map[string]string{}
	for name, p := range d.Input {
		defaults[name] = string(p.Default)
	}
	values := []any{s.Order.Engine, s.Of, slices.Sorted(slices.Values(s.Columns)), includeIDs(s), d.Where, defaults, s.Restricted}
	if len(d.Orders) > 0 {
		return digestOf(append(values, d.Orders)...)
	}
	return digestOf(append(values, d.Order)...)
}
