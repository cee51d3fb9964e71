package live

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/query"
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

// inputsOf returns the inputs that an include reads, on any level.
func inputsOf(n *query.Nested) (names []string) {
	for _, p := range n.Query.InputParams() {
		if !strings.HasPrefix(p.Name, "parent.") {
			names = append(names, p.Name)
		}
	}
	for _, inner := range n.Query.Nested {
		names = append(names, inputsOf(inner)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// fingerprintOf names what a query selects. It is the same for all inputs, orders and windows.
func fingerprintOf(q *query.Query, s *Shape) string {
	d := &q.Definition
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
