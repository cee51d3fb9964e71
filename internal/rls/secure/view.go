package secure

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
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

const evaluated = query.Evaluated + "()"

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
		return query.Unread + "()"
	case readers == 0:
		return "FALSE"
	case v.Evaluates(entity) && p.Kind == rlsplan.Evaluated:
		return query.Both(evaluated, p.Condition)
	case v.Evaluates(entity):
		return evaluated
	case readers == v.Roles:
		return p.Condition
	case readers == survey.SignedIn:
		return query.Both("$actor.id IS NOT NULL", p.Condition)
	}
	return query.Both("$actor.id IS NULL", p.Condition)
}

// granted returns the columns of an entity that the role may read. It is nil if they are not
// limited, or if the role gets no rows.
func (v View) granted(entity string) []string { return v.Set.Plan(entity).Columns[v.Roles] }

// Limit returns what the plan with a name adds to a read of its table.
func (v View) Limit(plan string) query.PolicyLimit {
	if !v.applies(plan) {
		return query.PolicyLimit{}
	}
	return query.PolicyLimit{Condition: v.condition(plan), Columns: v.granted(plan), ByDatabase: v.Evaluates(plan), Unplanned: !v.Set.Has(plan)}
}

// Catalog returns a catalog in which some entities are limited by their policies. Its maps are
// shared by all such catalogs of the watcher, and must not be changed.
func (v View) Catalog(w *Watcher, c query.Catalog, entities []rlsplan.Entity) query.Catalog {
	key := catalogKey{view: v, entities: c.Entities, rules: c.Rules, secured: entities}
	l := w.limits.get(key, func() *limits { return newLimits(v, c, entities) })
	c.Entities = l.entities
	c.Granted = l.granted
	c.Policed = l.policed
	c.Updates = v.Updates(entities)
	if v.Set == nil {
		return c
	}
	if v.AsRole {
		c.Role = v.Set.RoleName(v.Roles)
	}
	c.Rules = l.rules
	c.Inner = l.inner
	return c
}

// Definition limits a query by the plan for the table that it is over.
func (v View) Definition(def query.Definition, plan string) query.Definition {
	limit := v.Limit(plan)
	def.Implicit = def.Implicit || def.Columns == nil && limit.Columns != nil
	def.SkipDropped = def.SkipDropped || def.Columns == nil && limit.Columns != nil // a plan may be seconds old
	def.EntityVisible, def.Columns = query.Both(def.EntityVisible, limit.Condition), query.NarrowColumns(def.Columns, limit.Columns)
	return def
}

// Catalog is a catalog of the compiler, with the way to the plans that a write applies to it.
type Catalog struct {
	query.Catalog
	// Source has no watcher unless an engine has made the catalog.
	Source Source
}

// Unplanned returns a catalog for callers that apply no plans. A condition that reads an entity
// with row_security does not compile with it.
func (w *Watcher) Unplanned(declared query.Catalog) Catalog {
	c := Catalog{Catalog: declared, Source: Source{w, declared.Entities}}
	entities := w.Entities()
	if len(entities) == 0 {
		return c
	}
	key := catalogKey{entities: c.Entities, secured: entities}
	c.Entities = w.unplanned.get(key, func() map[string]query.Visibility { return unplannedEntities(key.entities, entities) })
	return c
}

func unplannedEntities(declared map[string]query.Visibility, secured []rlsplan.Entity) map[string]query.Visibility {
	all := maps.Clone(declared)
	for _, e := range secured {
		if visibility, ok := all[e.Name]; ok && e.Imported == "" {
			visibility.Visible = evaluated
			all[e.Name] = visibility
		}
	}
	return all
}

// Source gives a write the plans behind a catalog.
type Source struct {
	*Watcher
	declared map[string]query.Visibility
}

// Same reports whether two sources have the same entities. An engine never changes their map.
func (s Source) Same(other Source) bool {
	return s.Watcher == other.Watcher && sameMap(s.declared, other.declared)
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
	limited := s.Entities()
	isCopied := func(e rlsplan.Entity) bool { return e.Imported != "" }
	if asActor && slices.ContainsFunc(limited, isCopied) {
		limited = slices.DeleteFunc(slices.Clone(limited), isCopied)
	}
	return View{Set: set, Roles: survey.Everyone}.Catalog(s.Watcher, s.Declared(c), limited)
}
