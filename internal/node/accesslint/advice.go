package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// Advise returns the advice for queries, then that for mutations.
func Advise(cfg declared.All) (all []finding.Finding) {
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

// entitiesOver returns the entities of a table, which is named in lower case without its schema.
func entitiesOver(cfg declared.All, table string) []declared.Entity {
	return slices.DeleteFunc(slices.Clone(cfg.Entities), func(e declared.Entity) bool { return tableOf(e) != table })
}

func hasName(list []string, name string) bool {
	return slices.ContainsFunc(list, func(item string) bool { return strings.EqualFold(item, name) })
}
