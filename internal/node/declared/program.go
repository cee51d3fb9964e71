package declared

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
)

// This file describes the declarations of a Go program. It keeps what decides about access. A
// function becomes [ByApp], since nothing more is known of it.

// OfEntity describes an entity.
func OfEntity(e live.Entity) Entity {
	described := Entity{
		Name: e.Name, From: e.From, Visible: e.Visible, Columns: e.Columns, Writable: e.Writable,
		Write: e.Write, Insert: e.Insert, Update: e.Update, Delete: e.Delete, UpdateCheck: e.UpdateCheck,
		RowSecurity: e.RowSecurity, ImportedPolicies: e.ImportedPolicies, Unfiltered: e.Unfiltered,
		Accept: e.Accept,
	}
	if e.Policy != nil {
		described.Policy = ByApp
	}
	return described
}

// OfQuery describes a query, without its guard and its policy.
func OfQuery(d query.Definition) Query {
	q := Query{
		Name: d.Name, Entity: d.Entity, From: d.From, Where: d.Where, Visible: d.Visible, Columns: d.Columns,
		Include: ofIncludes(d.Include), Group: d.Group, Values: d.Values,
		SQL: d.SQL, Entities: d.Entities, Unfiltered: d.Unfiltered, RowSecurity: d.RowSecurity,
	}
	for _, name := range slices.Sorted(maps.Keys(d.Input)) {
		p := d.Input[name]
		mayBeNull := p.Optional && p.Default == nil
		q.Input = append(q.Input, Param{Name: name, Type: p.Type, List: p.List, Optional: mayBeNull, Max: p.Max})
	}
	return q
}

func ofIncludes(all map[string]query.Include) map[string]Include {
	described := map[string]Include{}
	for name, inc := range all {
		described[name] = Include{
			One: inc.One, Many: inc.Many, Count: inc.Count, Sum: inc.Sum, Min: inc.Min, Max: inc.Max, By: inc.By,
			Through: inc.Through, Where: inc.Where, Columns: inc.Columns, Include: ofIncludes(inc.Include),
		}
	}
	return described
}

// OfWrite describes a mutation, without its name, its guard and its require. w is nil if a function
// does the write.
func OfWrite(w *write.Definition) Mutation {
	if w == nil {
		return Mutation{Call: ByApp}
	}
	m := Mutation{
		Entity: w.Entity, Insert: w.Insert, Upsert: w.Upsert, On: w.On, InsertOnly: w.InsertOnly, Update: w.Update,
		Increment: w.Increment, Decrement: w.Decrement, Delete: w.Delete, Where: w.Where, MayHide: w.MayHide,
		SQL: w.SQL, RowSecurity: w.RowSecurity, Unfiltered: w.Unfiltered,
	}
	for _, s := range w.Steps {
		m.Steps = append(m.Steps, Step{
			Name: s.Name, Entity: s.Entity, Each: s.Each, Key: s.Key, Insert: s.Insert, Upsert: s.Upsert,
			On: s.On, InsertOnly: s.InsertOnly, Update: s.Update, Increment: s.Increment, Delete: s.Delete,
			Decrement: s.Decrement, Where: s.Where, MayHide: s.MayHide, MayMiss: s.MayMiss,
		})
	}
	return m
}
