package server

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/config"
)

// This file has the checks of declarations that need no database. Every command makes them before
// it declares anything, so that all reject the same files with the same words.

// checkFile returns the mistakes in the names of a configuration.
func checkFile(all declared.All) []error {
	if at, err := all.CheckNames(); err != nil { // dev adds its previews after the file has been loaded.
		return []error{placed(at, err)}
	}
	names := query.Catalog{Entities: map[string]query.Visibility{}, Rules: map[string]query.Rule{}, Sets: map[string]query.Set{}}
	for _, e := range all.Entities {
		names.Entities[e.Name] = query.Visibility{}
	}
	for _, r := range all.Rules {
		names.Rules[r.Name] = r.Definition()
	}
	for _, s := range all.Sets {
		names.Sets[s.Name] = s.Definition()
	}
	return slices.Concat(checkConditions(all, names), checkReferences(all, names))
}

// checkConditions checks the syntax and the names of every condition.
func checkConditions(all declared.All, catalog query.Catalog) (errs []error) {
	for _, c := range all.Conditions() {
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
			errs = append(errs, placed(all.Find(c.Kind, c.Name), err))
		}
	}
	return errs
}

// checkReferences checks the entities that includes and mutations name, and the size of includes.
func checkReferences(all declared.All, catalog query.Catalog) (errs []error) {
	isUnknown := func(entity string) bool {
		_, known := catalog.Entities[entity]
		return entity != "" && !known
	}
	for i, q := range all.Queries {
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
	for i, m := range all.Mutations {
		plain := m.PlainWrites()
		if n := slices.IndexFunc(plain, func(w declared.Mutation) bool { return isUnknown(w.Entity) }); n >= 0 {
			errs = append(errs, config.Errorf("mutations[%d] %q: there is no entity %q", i, m.Name, plain[n].Entity))
		}
	}
	return errs
}
