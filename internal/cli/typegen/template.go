package typegen

import (
	"encoding/json"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
)

// template lets a client work out the shape that the server would send for an input.
type template struct {
	Fingerprint string `json:"fingerprint"`
	// Defaults has the optional inputs. One without a default is null.
	Defaults map[string]json.RawMessage `json:"defaults,omitempty"`
	Orders   map[string]*query.Ordering `json:"orders,omitempty"`
	// Filter has the query's own columns that a filter may test. It is nil without that key.
	Filter map[string]any `json:"filter,omitzero"`
	// Sort has the ascending order for each name that a sort may use.
	Sort map[string]query.OfferedSort `json:"sort,omitempty"`
	// Shape is nil if the definition has it as an option of its own.
	Shape *live.Shape `json:"shape,omitempty"`
}

// templateOf returns nil for a query that only the server may answer, because a row that the user
// sees elsewhere may be hidden in it.
func templateOf(q *query.Query, c declared.Query, hasShape bool) *template {
	shape := live.ShapeOf(q)
	if shape.Restricted || c.Policy != "" || c.Guard != "public" && c.Guard != "authenticated" {
		return nil
	}
	t := &template{Fingerprint: shape.Fingerprint, Defaults: map[string]json.RawMessage{}, Orders: q.Orderings()}
	for _, p := range q.InputParams() {
		if p.Optional {
			t.Defaults[p.Name] = q.Definition.Input[p.Name].Default
		}
	}
	t.Filter = ownFilterColumns(q)
	t.Sort = q.Sorts()
	if !hasShape {
		t.Shape = &shape
	}
	return t
}
