package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// IgnoresActor gives a hint for each entity whose rule is the same for all users, such as
// deleted_at IS NULL, if a query shows its rows to all of them. The rule "TRUE" states the intent.
func IgnoresActor(cfg declared.All) (found []finding.Finding) {
	p := newActorProof(cfg)
	for _, e := range cfg.Entities {
		if e.Policy == "" && !restricts(e.Visible) || p.mentionedInEntity(e) || p.skippedBy(e).Name != "" {
			continue
		}
		i := slices.IndexFunc(cfg.Queries, func(q declared.Query) bool { return q.Entity == e.Name && p.admitsAll(q) })
		if i >= 0 {
			found = append(found, declaration{"entity", e.Name}.warn(CodeIgnoresActor,
				fmt.Sprintf("its rule ignores the actor, so query %q shows every signed-in user the same rows of %s", cfg.Queries[i].Name, e.From),
				"unless that is intended, add a test such as user_id = $actor.id or project_id IN VISIBLE project").As(finding.Hint))
		}
	}
	return found
}

// ShowsEveryRow reports whether an entity has no rule for reading, or only "TRUE".
func ShowsEveryRow(e declared.Entity) bool {
	return !restricts(e.Visible) && e.Policy == "" && !e.RowSecurity && e.ImportedPolicies == ""
}

// admitsAll reports whether a query treats all signed-in users alike, and does not say so.
func (p actorProof) admitsAll(q declared.Query) bool {
	return !isPublic(q.Guard) && !isSelective(p.cfg, q.Guard) && !isSelective(p.cfg, q.Policy) && !p.mentionedIn(q.Visible, q.Where)
}

func isPublic(guard string) bool {
	return slices.Contains([]string{"public", "true"}, strings.TrimSpace(guard))
}
