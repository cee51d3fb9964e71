package live

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

// Shape is what a client must know of an entry to predict which rows it shows, and where. The rows
// of one record are in all entries over its entity, so only these have a shape.
type Shape struct {
	Of      string   `json:"of"`      // the entity
	Key     []string `json:"key"`     // the columns of the primary key
	Columns []string `json:"columns"` // those that rows have
	// Where is nil when every row of the table is shown.
	Where *query.Predicate `json:"where,omitempty"`
	Order *query.Ordering  `json:"order"`
	Limit int              `json:"limit,omitempty"`
	// Page is set for a paginated query, whose Limit is one more than its window.
	Page query.Page `json:"page,omitzero"`
	// Params has the value of each parameter of Where by its name. Those that come from the actor
	// are among them.
	Params json.RawMessage `json:"params,omitempty"`
	// Policy says that the server alone can tell whether a row shows.
	Policy bool `json:"policy,omitempty"`
	// Include describes the members of a row that are related rows or aggregates. Columns has their
	// names too.
	Include map[string]IncludeShape `json:"include,omitempty"`
	// Fingerprint changes with the query's definition. It is sent beside the shape.
	Fingerprint string `json:"-"`
	// Restricted says that the query has access rules other than its entity's, so that its result
	// proves nothing about that of another query.
	Restricted bool `json:"restricted,omitempty"`
}

// IncludeShape is the shape of related rows. Its Where reads the parameters of the query, and the
// columns of the parent row as "parent.name". An aggregate has no Shape.
type IncludeShape struct {
	Kind string `json:"kind"`
	// ID is equal for includes with the same definition, in whichever query.
	ID string `json:"id,omitempty"`
	// Reads names the inputs on which the value depends.
	Reads []string `json:"reads,omitempty"`
	// On maps columns to the parent's columns that they equal. A junction table gives none.
	On map[string]string `json:"on,omitempty"`
	// Through has the entities over the junction table that show both of its columns.
	Through []query.Junction `json:"through,omitempty"`
	// Counted is set for a count that does not go through a junction table.
	Counted *CountedRows `json:"counted,omitempty"`
	*Shape
}

// CountedRows lets a client decide whether a row that it writes is in a count. The fields mean the
// same as in the [IncludeShape] of related rows.
type CountedRows struct {
	Of    string            `json:"of"`
	Key   []string          `json:"key"`
	On    map[string]string `json:"on"`
	Where *query.Predicate  `json:"where,omitempty"`
}

// Shape returns the shape of the entry. ok is false if its query is not over an entity. The caller
// must not change what the shape refers to.
func (en *Entry) Shape() (s Shape, ok bool) {
	served := en.servedShape()
	if served == nil {
		return Shape{}, false
	}
	s = served.Shape
	s.Params = json.RawMessage(en.ident.text)
	return s, true
}

// EncodedShape returns [Entry.Shape] as JSON, or nil if there is none.
func (en *Entry) EncodedShape() (_ json.RawMessage, fingerprint string, err error) {
	served := en.servedShape()
	if served == nil {
		return nil, "", nil
	}
	text, err := served.encode()
	if err != nil {
		return nil, "", err
	}
	return fmt.Appendf(slices.Clip(text[:len(text)-1]), `,"params":%s}`, en.ident.text), served.Fingerprint, nil
}

// servedShape is the shape of all entries of a plan, without their parameters.
type servedShape struct {
	Shape
	declared *query.Query // that its marks refer to
	encode   func() ([]byte, error)
}

// servedShape returns nil if the entry's query is not over an entity.
func (en *Entry) servedShape() *servedShape {
	tp := en.ident.t
	if tp.entity == "" {
		return nil
	}
	en.mu.Lock()
	p := en.plan
	en.mu.Unlock()
	declared := p.q
	if tp.form != nil {
		declared = tp.form.declaredQuery()
	}
	if known := p.served.Load(); known != nil && known.declared == declared {
		return known
	}
	s := ShapeOf(p.q)
	if tp.form != nil { // Its own where and order have the client's choices.
		s.Fingerprint = fingerprintOf(&tp.form.of.def, &s)
	}
	// Only a served shape has marks, so that generated files do not depend on them.
	if s.Where != nil {
		s.Where = p.q.MarkedPredicate(declared, p.q.Definition.Name+" "+s.Fingerprint+" ")
	}
	s.Policy = tp.policy != nil
	served := &servedShape{s, declared, sync.OnceValues(func() ([]byte, error) { return wire.Marshal(s) })}
	p.served.Store(served)
	return served
}

// declaredQuery returns the query that a form narrows. It is nil while that is planned again.
func (f *form) declaredQuery() *query.Query {
	if p := f.of.plan.Load(); p != nil {
		return p.q
	}
	return nil
}

// ShapeOf returns the shape of a query, without parameters.
func ShapeOf(q *query.Query) Shape {
	s := levelOf(q, q.Definition.Include)
	s.Restricted = q.Definition.Visible != "" || q.Definition.Unfiltered
	s.Fingerprint = fingerprintOf(&q.Definition, &s)
	return s
}

// levelOf returns the shape of a query or of an include, given the definitions of its includes.
func levelOf(q *query.Query, includes map[string]query.Include) Shape {
	s := Shape{Of: q.Definition.Entity, Order: q.Ordering(), Limit: q.Definition.Limit, Page: q.Definition.Page}
	if q.LastWindow {
		s.Limit++
	}
	for _, c := range q.Table.Key {
		s.Key = append(s.Key, q.Table.Columns[c].Name)
	}
	for _, c := range q.Columns {
		s.Columns = append(s.Columns, q.Table.Columns[c].Name)
	}
	if where := q.Predicate(); !where.Always() {
		s.Where = where
	}
	for _, n := range q.Nested {
		include := IncludeShape{Kind: n.Kind, Reads: inputsOf(n, includes[n.Name])}
		var on map[string]string
		for _, l := range n.Links {
			on = with(on, n.Query.Table.Columns[l.Child].Name, q.Table.Columns[l.Parent].Name)
		}
		if !n.Aggregate() {
			include.Shape, include.Through = new(levelOf(n.Query, includes[n.Name].Include)), n.Junctions
			include.On = on
		} else if n.Kind == "count" && on != nil {
			rows := levelOf(n.Query, nil)
			include.Counted = &CountedRows{Of: n.Entity, Key: rows.Key, On: on, Where: rows.Where}
		}
		include.ID = includeID(s.Of, includes[n.Name], include.Shape)
		s.Columns, s.Include = append(s.Columns, n.Name), with(s.Include, n.Name, include)
	}
	return s
}
