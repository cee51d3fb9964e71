package server

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/reach"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
)

// This file has the checks of declarations that need no database. Every command makes them before
// it declares anything, so that all reject the same files with the same words.

// checkFile returns the mistakes in the names of a configuration, or else its missing rules.
func checkFile(cfg config.Config, catalog query.Catalog) []error {
	if errs := slices.Concat(checkConditions(cfg, catalog), checkReferences(cfg, catalog)); len(errs) > 0 {
		return errs
	}
	return missingRules(cfg, catalog)
}

// checkConditions checks the syntax and the names of every condition.
func checkConditions(cfg config.Config, catalog query.Catalog) (errs []error) {
	for _, c := range cfg.Conditions() {
		place := query.InAccessRule
		switch {
		case strings.TrimSpace(c.SQL) == "":
			continue
		case c.Kind == "rule":
			place = query.InNamedRule
		case c.ReadsInputs():
			place = query.InRequest
		}
		if err := catalog.CheckNames(c.Key, c.SQL, place, c.Args); err != nil {
			errs = append(errs, config.Errorf("%s: %s", cfg.Find(c.Kind, c.Name), reason(err, c.Name)))
		}
	}
	return errs
}

// checkReferences checks the entities that includes and mutations name, and the size of includes.
func checkReferences(cfg config.Config, catalog query.Catalog) (errs []error) {
	isUnknown := func(entity string) bool {
		_, declared := catalog.Entities[entity]
		return entity != "" && !declared
	}
	for i, q := range cfg.Queries {
		if slices.ContainsFunc(cfg.Queries[:i], func(earlier config.Query) bool { return earlier.Name == q.Name }) {
			errs = append(errs, config.Errorf("queries[%d] %q: declared twice", i, q.Name))
		}
		for n, include := range q.AllIncludes() {
			path := strings.Join(include.Path, ".")
			if n == sqlinfo.MaxIncludes || len(include.Path) > sqlinfo.MaxIncludeDepth {
				errs = append(errs, config.Errorf("queries[%d] %q: include %s: a query has at most %d includes, on %d levels",
					i, q.Name, path, sqlinfo.MaxIncludes, sqlinfo.MaxIncludeDepth))
				break
			}
			if isUnknown(include.Entity()) {
				errs = append(errs, config.Errorf("queries[%d] %q: include %s: there is no entity %q", i, q.Name, path, include.Entity()))
			}
		}
	}
	for i, m := range cfg.Mutations {
		plain := m.PlainWrites()
		if n := slices.IndexFunc(plain, func(w config.Mutation) bool { return isUnknown(w.Entity) }); n >= 0 {
			errs = append(errs, config.Errorf("mutations[%d] %q: there is no entity %q", i, m.Name, plain[n].Entity))
		}
	}
	return errs
}

// missingRules returns an error for each declaration that lacks a rule. The node makes the same
// checks, but it cannot look into a guard, and does not know the lines of the file.
func missingRules(cfg config.Config, catalog query.Catalog) (errs []error) {
	scope := reach.Scope{Entity: entityRules(cfg), Rules: catalog.Rules, Sets: catalog.Sets}
	reported := map[string]bool{} // the entities
	note := func(err error, kind, name string) {
		lacking, isOfEntity := errors.AsType[*reach.EntityError](err)
		switch {
		case err == nil:
		case !isOfEntity:
			errs = append(errs, config.Errorf("%s: %s", cfg.Find(kind, name), reason(err, name)))
		case !reported[lacking.Entity]:
			reported[lacking.Entity] = true
			errs = append(errs, config.Errorf("%s: %s", cfg.Find("entity", lacking.Entity), lacking.Problem))
		}
	}
	for _, q := range cfg.Queries {
		def := q.Definition()
		def.Entity = q.Entity
		note(scope.Query(def, q.Policy != "", audienceOf(q.Guard)), "query", q.Name)
	}
	for _, m := range cfg.Mutations {
		checked := reach.Mutation{Name: m.Name, Audience: audienceOf(m.Guard), Require: m.Require}
		if m.Call == "" {
			checked.Write = m.Definition()
		}
		note(scope.Mutation(checked), "mutation", m.Name)
	}
	for _, g := range cfg.RowGuards() {
		note(scope.RowGuard(g.Pattern, g.Row.Entity, g.Row.Write, audienceOf(g.Guard)), "pattern", g.Pattern)
	}
	return errs
}

// entityRules returns a function that finds the rules of an entity. Its policy is a placeholder.
func entityRules(cfg config.Config) func(name string) (live.Entity, bool) {
	byName := map[string]live.Entity{}
	for _, e := range cfg.Entities {
		entity := entityOf(e)
		if e.Policy != "" {
			entity.Policy = func(json.RawMessage, live.PolicyRow) (bool, error) { return false, nil }
		}
		byName[e.Name] = entity
	}
	return func(name string) (live.Entity, bool) {
		e, declared := byName[name]
		return e, declared
	}
}

func audienceOf(guard string) reach.Audience {
	switch word := strings.TrimSpace(guard); {
	case word == "public":
		return reach.Everybody
	case word == "false":
		return reach.Nobody
	case word == config.ByApp, celrules.ReadsActor(word):
		return reach.Chosen
	}
	return reach.SignedIn
}
