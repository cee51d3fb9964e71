package secure

import (
	"maps"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// View is the entities as the policies let some roles see them.
type View struct {
	Set *rlsplan.Set
	// Roles is one role for a query. The rules of a write serve both, and limit no columns.
	Roles survey.Roles
	// AsRole means that the query runs under the role, so that PostgreSQL evaluates all policies.
	// A translation would not do there: it reads the tables behind SECURITY DEFINER functions.
	AsRole bool
}

const evaluated = plans.Evaluated + "()"

// applies reports whether the policies of an entity apply to reads.
func (v View) applies(entity string) bool { return v.Set.Plan(entity).Kind != rlsplan.Copied }

// Evaluates reports whether PostgreSQL decides which rows of an entity are read.
func (v View) Evaluates(entity string) bool {
	p := v.Set.Plan(entity)
	return p.Readers&v.Roles != 0 && (p.Kind == rlsplan.Evaluated || p.Kind == rlsplan.Translated && v.AsRole)
}

// condition returns what the policies of an entity add to its own rule.
func (v View) condition(entity string) string {
	p := v.Set.Plan(entity)
	switch readers := p.Readers & v.Roles; {
	case readers == 0 && v.AsRole:
		return plans.Unread + "()"
	case readers == 0:
		return "FALSE"
	case v.Evaluates(entity) && p.Kind == rlsplan.Evaluated:
		return plans.Both(evaluated, p.Condition)
	case v.Evaluates(entity):
		return evaluated
	case readers == v.Roles:
		return p.Condition
	case readers == survey.SignedIn:
		return plans.Both("$actor.id IS NOT NULL", p.Condition)
	}
	return plans.Both("$actor.id IS NULL", p.Condition)
}

// granted returns the columns of an entity that the role may read. It is nil if they are not
// limited, or if the role gets no rows.
func (v View) granted(entity string) []string { return v.Set.Plan(entity).Columns[v.Roles] }

// Limit returns what the plan with a name adds to a read of its table.
func (v View) Limit(plan string) plans.Limit {
	if !v.applies(plan) {
		return plans.Limit{}
	}
	return plans.Limit{Condition: v.condition(plan), Columns: v.granted(plan), ByDatabase: v.Evaluates(plan), Unplanned: !v.Set.Has(plan)}
}

// Catalog returns a catalog in which some entities are limited by their policies.
func (v View) Catalog(c query.Catalog, entities []rlsplan.Entity) query.Catalog {
	c.Entities = maps.Clone(c.Entities)
	security := plans.Of(&c)
	security.Granted = map[string][]string{}
	security.Policed = nil
	security.Updates = v.Updates(entities)
	for _, secured := range entities {
		name := secured.Name
		e, declared := c.Entities[name]
		if !declared || !v.applies(name) {
			continue
		}
		granted := v.granted(name)
		e.Visible, e.Columns = plans.Both(e.Visible, v.condition(name)), plans.Narrow(e.Columns, granted)
		c.Entities[name] = e
		security.Policed = append(security.Policed, name)
		if granted != nil {
			security.Granted[name] = granted
		}
	}
	if v.Set == nil {
		return c
	}
	if v.AsRole {
		security.Role = v.Set.RoleName(v.Roles)
	}
	rules := map[string]query.Rule{}
	maps.Copy(rules, c.Rules)
	maps.Copy(rules, v.Set.Rules)
	c.Rules = rules
	security.Inner = map[string]plans.Inner{}
	for name, inner := range v.Set.Inner {
		security.Inner[name] = plans.Inner{From: inner.From, Visible: inner.Visible, AppliedBy: v.applying(inner, entities)}
	}
	return c
}

// applying returns the entities whose condition includes the translated policies of a table.
func (v View) applying(inner query.Visibility, entities []rlsplan.Entity) (names []string) {
	table := row.ParseName(row.PostgreSQL, inner.From)
	for _, e := range entities {
		p := v.Set.Plan(e.Name)
		if e.Table == table && p.Kind == rlsplan.Translated && !v.Evaluates(e.Name) && p.Condition == inner.Visible {
			names = append(names, e.Name)
		}
	}
	return names
}

// Definition limits a query by the plan for the table that it is over.
func (v View) Definition(def query.Definition, plan string) query.Definition {
	limit := v.Limit(plan)
	def.SkipDropped = def.SkipDropped || def.Columns == nil && limit.Columns != nil // a plan may be seconds old
	def.EntityVisible, def.Columns = plans.Both(def.EntityVisible, limit.Condition), plans.Narrow(def.Columns, limit.Columns)
	return def
}

// Unplanned returns a catalog for callers that apply no plans. A condition that reads an entity
// with row_security does not compile with it. [Of] finds the watcher in it.
func (w *Watcher) Unplanned(c query.Catalog) query.Catalog {
	plans.Of(&c).Watcher = Source{w, c.Entities}
	entities := w.Entities()
	if len(entities) == 0 {
		return c
	}
	c.Entities = maps.Clone(c.Entities)
	for _, e := range entities {
		if visibility, ok := c.Entities[e.Name]; ok && e.Imported == "" {
			visibility.Visible = evaluated
			c.Entities[e.Name] = visibility
		}
	}
	return c
}

// Source gives a write the plans behind a catalog.
type Source struct {
	*Watcher
	declared map[string]query.Visibility
}

// Of returns the source of a catalog. ok is false if no engine has made it.
func Of(c query.Catalog) (s Source, ok bool) {
	s, ok = plans.Of(&c).Watcher.(Source)
	return s, ok
}

// Same reports whether two sources have the same entities. An engine never changes their map.
func (s Source) Same(other Source) bool {
	return s.Watcher == other.Watcher && reflect.ValueOf(s.declared).UnsafePointer() == reflect.ValueOf(other.declared).UnsafePointer()
}

// Declared returns the catalog as if no entity had row-level security.
func (s Source) Declared(c query.Catalog) query.Catalog {
	c.Entities = s.declared
	return c
}

// ForWrite returns the catalog for the rules of a write, which run as Tidewire. They cannot read an
// entity whose policies PostgreSQL evaluates. If the write itself is asActor, copied rules may read
// each other as they are, since PostgreSQL has the last word.
func (s Source) ForWrite(c query.Catalog, set *rlsplan.Set, asActor bool) query.Catalog {
	limited := slices.DeleteFunc(slices.Clone(s.Entities()), func(e rlsplan.Entity) bool { return e.Imported != "" && asActor })
	return View{Set: set, Roles: survey.Everyone}.Catalog(s.Declared(c), limited)
}
