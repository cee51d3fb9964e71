package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/finding"
)

// Advise returns the advice for queries, then that for mutations.
func Advise(cfg config.Config) (all []finding.Finding) {
	for _, q := range cfg.Queries {
		p := &prober{cfg: cfg, subject: declaration{"query", q.Name}, open: openGuard.MatchString(q.Guard)}
		p.query(q)
		all = append(all, p.found...)
	}
	for _, m := range plainWrites(cfg) {
		all = append(all, probingWrite(cfg, m)...)
	}
	return append(all, ReturnedBySecondEntities(cfg)...)
}

// entityNamed returns the zero value if there is no such entity.
func entityNamed(cfg config.Config, name string) config.Entity {
	if i := slices.IndexFunc(cfg.Entities, func(e config.Entity) bool { return strings.EqualFold(e.Name, name) }); i >= 0 {
		return cfg.Entities[i]
	}
	return config.Entity{}
}

// entitiesOver returns the entities of a table, which is named in lower case without its schema.
func entitiesOver(cfg config.Config, table string) []config.Entity {
	return slices.DeleteFunc(slices.Clone(cfg.Entities), func(e config.Entity) bool { return tableOf(e) != table })
}

// includedEntity returns the name of the entity that an include reads. An aggregate names it
// together with a column.
func includedEntity(include config.Include) string {
	name, _, _ := strings.Cut(cmp.Or(include.One, include.Many, include.Count, include.Sum, include.Min, include.Max), ".")
	return name
}

func hasName(list []string, name string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return strings.EqualFold(item, name) })
}

// AmbiguousIncludes is for a command without a database. With one, the foreign keys decide.
func AmbiguousIncludes(cfg config.Config) (found []finding.Finding) {
	for _, q := range cfg.Queries {
		found = append(found, ambiguousIncludes(cfg, declaration{"query", q.Name}, q.Entity, q.Include)...)
	}
	return found
}

// ambiguousIncludes finds each one include whose short by could name a column of either side. An
// include of the same table always has the column on both, and means the parent's.
func ambiguousIncludes(cfg config.Config, subject declaration, entity string, includes map[string]config.Include) (found []finding.Finding) {
	parent := entityNamed(cfg, entity)
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		include := includes[name]
		related := entityNamed(cfg, include.One)
		column, _ := include.By.(string)
		has := func(e config.Entity) bool { return hasName(slices.Concat(e.Columns, e.Hide, e.Writable), column) }
		if has(parent) && has(related) && !strings.EqualFold(parent.From, related.From) {
			found = append(found, subject.warn(CodeInclude,
				fmt.Sprintf("include %q: both %q and %q have the column %s, so by can be read in two ways", name, parent.Name, related.Name, column),
				"declare a foreign key, which then decides, or name both columns: by: {RELATED_COLUMN: PARENT_COLUMN}"))
		}
		found = append(found, ambiguousIncludes(cfg, subject, includedEntity(include), include.Include)...)
	}
	return found
}
