package secure

import (
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// limits is what the policies of a view make of a catalog. It has an element for each entity, and
// every compiled query and write keeps it, so they all share one. It is immutable.
type limits struct {
	entities map[string]query.Visibility
	rules    map[string]query.Rule
	inner    map[string]query.InnerPolicy
	granted  map[string][]string
	policed  []string
}

func newLimits(v View, c query.Catalog, secured []rlsplan.Entity) *limits {
	l := &limits{entities: maps.Clone(c.Entities), granted: map[string][]string{}}
	for _, entity := range secured {
		name := entity.Name
		e, declared := l.entities[name]
		if !declared || !v.applies(name) {
			continue
		}
		granted := v.granted(name)
		e.Visible = query.Both(e.Visible, v.condition(name))
		l.entities[name] = e.Narrow(granted)
		l.policed = append(l.policed, name)
		if granted != nil {
			l.granted[name] = granted
		}
	}
	if v.Set == nil {
		return l
	}
	l.rules = map[string]query.Rule{}
	maps.Copy(l.rules, c.Rules)
	maps.Copy(l.rules, v.Set.Rules)
	l.inner = innerOf(v, secured)
	return l
}

// innerOf returns the translated policies of the tables that conditions read. Each names the
// entities whose own condition includes it.
func innerOf(v View, secured []rlsplan.Entity) map[string]query.InnerPolicy {
	type translation struct {
		table     row.Name
		condition string
	}
	appliedBy := map[translation][]string{}
	for _, e := range secured {
		if p := v.Set.Plan(e.Name); p.Kind == rlsplan.Translated && !v.Evaluates(e.Name) {
			t := translation{e.Table, p.Condition}
			appliedBy[t] = append(appliedBy[t], e.Name)
		}
	}
	all := map[string]query.InnerPolicy{}
	for name, inner := range v.Set.Inner {
		t := translation{row.ParseName(row.PostgreSQL, inner.From), inner.Visible}
		all[name] = query.InnerPolicy{From: inner.From, Visible: inner.Visible, AppliedBy: appliedBy[t]}
	}
	return all
}

// maxSharedCatalogs is enough for all views of one set of plans with the most allowed roles.
const maxSharedCatalogs = 64

// catalogKey is what the parts of a catalog are computed from. An engine replaces its maps and
// never changes them, so they are compared by identity.
type catalogKey struct {
	view     View
	entities map[string]query.Visibility
	rules    map[string]query.Rule
	secured  []rlsplan.Entity
}

func (k catalogKey) equal(o catalogKey) bool {
	return k.view == o.view && sameMap(k.entities, o.entities) && sameMap(k.rules, o.rules) && slices.Equal(k.secured, o.secured)
}

func sameMap[V any](a, b map[string]V) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
}

// catalogCache keeps the values that were computed last. It is safe for concurrent use, and its
// zero value is empty.
type catalogCache[V any] struct {
	mu      sync.Mutex        // guards below
	entries []catalogEntry[V] // the newest is first
}

type catalogEntry[V any] struct {
	key   catalogKey
	value func() V
}

// get returns the value for a key. compute is called only if there is none.
func (c *catalogCache[V]) get(key catalogKey, compute func() V) V {
	c.mu.Lock()
	i := slices.IndexFunc(c.entries, func(e catalogEntry[V]) bool { return e.key.equal(key) })
	if i < 0 {
		kept := c.entries[:min(len(c.entries), maxSharedCatalogs-1)]
		c.entries = slices.Insert(kept, 0, catalogEntry[V]{key, sync.OnceValue(compute)})
		i = 0
	}
	value := c.entries[i].value
	c.mu.Unlock()
	return value()
}

func (c *catalogCache[V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}
