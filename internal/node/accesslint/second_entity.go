package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// ReturnedBySecondEntities names each entity that only writes use, and whose responses have a
// column that another entity over its table hides. No query limits the columns of such an entity.
func ReturnedBySecondEntities(cfg declared.All) (found []finding.Finding) {
	writes := cfg.PlainWrites()
	for _, e := range cfg.Entities {
		returnsRows := slices.ContainsFunc(writes, func(m declared.Mutation) bool { return m.Entity == e.Name && !m.Delete })
		if !returnsRows || showsNoRow(e) || len(e.Columns) > 0 || isQueried(cfg, e.Name) {
			continue
		}
		for _, other := range entitiesOver(cfg, tableOf(e)) {
			shown := slices.DeleteFunc(slices.Clone(other.Hide), func(column string) bool { return hasName(e.Hide, column) })
			if len(shown) == 0 {
				continue
			}
			found = append(found, declaration{"entity", e.Name}.warn(CodeSecondEntity,
				fmt.Sprintf("the responses to its writes have %s, which entity %q hides", strings.Join(shown, " and "), other.Name),
				"list the columns that its writers may see in its columns"))
		}
	}
	return found
}

func isQueried(cfg declared.All, entity string) bool {
	return slices.ContainsFunc(cfg.Queries, func(q declared.Query) bool { return q.Entity == entity || includesEntity(q.Include, entity) })
}
