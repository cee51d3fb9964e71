package live

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// declarations is what an engine has been told: its queries, entities, rules and sets. It resolves
// them against the database's catalog and policies, and knows no entry. Its methods may be used
// concurrently.
type declarations struct {
	schema dbschema.Cache

	// Set by newDeclarations, then read-only.
	db         feed.Database
	log        *slog.Logger
	policies   *secure.Watcher
	forQueries service

	placeholders sync.Map // of derived queries: *row.Table by row.Name
	warnings     warnings

	// mu guards below. It is the engine's mu, so that no entry is added for a template that
	// [Engine.Redeclare] has just replaced.
	mu        *sync.Mutex
	templates map[string]*template // the queries that clients can name
	// hidden has the queries of row checks by name, and byRule has the same by rule. They are
	// declared on first use, so one that is outdated is simply dropped.
	hidden     map[string]*template
	byRule     map[rowcheck.Rule]*template
	entities   entities
	names      query.Catalog // its maps are replaced, never changed
	generation uint64        // counts the calls of Redeclare and the changes of policies
}

func newDeclarations(o Options, mu *sync.Mutex, policies *secure.Watcher, forQueries service) *declarations {
	return &declarations{
		db:         o.Database,
		log:        o.Logger,
		policies:   policies,
		forQueries: forQueries,
		warnings:   warnings{wake: make(chan struct{}, 1)},
		mu:         mu,
		templates:  map[string]*template{},
		hidden:     map[string]*template{},
		byRule:     map[rowcheck.Rule]*template{},
		entities:   entities{byName: map[string]Entity{}, tables: map[string]string{}},
		names:      query.Catalog{Schema: o.SubquerySchema},
	}
}

// query returns a query that clients can name, or nil.
func (d *declarations) query(name string) *template {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.templates[name]
}

// namedLocked returns the template of a name, which may be hidden, or nil.
func (d *declarations) namedLocked(name string) *template {
	return cmp.Or(d.templates[name], d.hidden[name])
}

// allLocked yields all templates, the hidden ones too.
func (d *declarations) allLocked(yield func(*template) bool) {
	for _, byName := range [...]map[string]*template{d.templates, d.hidden} {
		for _, tp := range byName {
			if !yield(tp) {
				return
			}
		}
	}
}

// inForceLocked reports whether a template, or the one that it is a window of, is in force.
func (d *declarations) inForceLocked(tp *template) bool {
	now := d.namedLocked(tp.def.Name)
	return now != nil && now.generation == tp.generation
}

// takeOverLocked replaces all declarations, but keeps the templates of unchanged queries.
func (d *declarations) takeOverLocked(from *declarations, unchanged func(query string) bool) {
	d.generation++
	clear(d.hidden)
	clear(d.byRule)
	for _, tp := range from.templates {
		tp.generation = d.generation
		tp.service = d.forQueries // Its entries count toward this engine's limit.
	}
	for name, tp := range d.templates {
		if unchanged != nil && from.templates[name] != nil && unchanged(name) {
			from.templates[name] = tp
		}
	}
	d.templates, d.entities, d.names = from.templates, from.entities, from.names
	d.policies.TakeOver(from.policies)
	var used []string
	for _, tp := range d.templates {
		used = append(used, tp.use.entities...)
	}
	d.policies.Retain(used)
	d.warnings.rouse()
}

// replaceReadersLocked replaces the templates that use the plans of some entities.
func (d *declarations) replaceReadersLocked(entities []string) {
	outdated := func(tp *template) bool {
		return slices.ContainsFunc(tp.use.entities, func(entity string) bool { return slices.Contains(entities, entity) })
	}
	d.generation++
	for name, tp := range d.templates {
		if outdated(tp) {
			next := d.newTemplate(tp.def, tp.policy, tp.def.Entity, tp.service)
			next.generation = d.generation
			next.cost = tp.cost
			next.served = tp.served
			next.joins = tp.joins
			d.templates[name] = next
		}
	}
	for rule, tp := range d.byRule {
		if outdated(tp) {
			delete(d.hidden, tp.def.Name)
			delete(d.byRule, rule)
		}
	}
}
