package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// FilteredDenyLists names each set in which an entity hides rows that would deny access. That is
// right for the authors whom a user has muted, and wrong for bans that only moderators see. The two
// look alike, so the set has to say which is meant.
func FilteredDenyLists(cfg declared.All) (found []finding.Finding) {
	uses := usesOf(cfg)
	for _, set := range cfg.Sets {
		if set.Unfiltered {
			continue
		}
		for _, r := range statementReads(statementOf(set.SQL)) {
			deniesAccess := uses[use{"set", strings.ToLower(set.Name), !r.negated}]
			if entity := implicitFilter(cfg, set, r.name); deniesAccess && entity != "" {
				found = append(found, declaration{"set", set.Name}.warn(CodeDenyList,
					fmt.Sprintf("its rows of %s deny access, but it does not say whether those that entity %q hides from the user count", r.name, entity),
					denyListFix(cfg.EntityNamed(entity))))
			}
		}
	}
	return slices.Compact(found)
}

func denyListFix(filter declared.Entity) string {
	fix := "set unfiltered: true on the set so that all rows count"
	if !showsNoRow(filter) {
		fix += fmt.Sprintf(", or add %s to its entities if only visible rows should", filter.Name)
	}
	if filter.RowSecurity {
		fix += "; then run doctor, because a query whose policies PostgreSQL evaluates cannot read hidden rows"
	}
	return fix
}

func showsNoRow(e declared.Entity) bool { return isConstant(normalForm(e.Visible), syntax.IsFalse) }

// use is a test of a set or a named rule in an access rule. If it is negated, it denies access.
type use struct {
	kind    string // set or rule
	name    string // in lower case
	negated bool
}

func usesOf(cfg declared.All) map[use]bool {
	uses := map[use]bool{}
	entered := map[int]bool{}
	f := &readFinder{cfg: cfg, followed: map[string]bool{}}
	f.onTest = func(t syntax.Test, negated bool) {
		if t.Op == "set" {
			uses[use{"set", strings.ToLower(t.Set), negated}] = true
		}
		i := calledRule(cfg.Rules, t)
		if i < 0 {
			return
		}
		uses[use{"rule", strings.ToLower(cfg.Rules[i].Name), negated}] = true
		// The finder itself follows only the negated calls of rules.
		if !negated && !entered[i] {
			entered[i] = true
			f.rule(cfg.Rules[i].Where, false)
		}
	}
	for _, rule := range accessRules(cfg) {
		f.rule(rule, false)
	}
	return uses
}

func accessRules(cfg declared.All) (rules []string) {
	for _, e := range cfg.Entities {
		rules = append(rules, rulesOf(e)...)
	}
	for _, q := range cfg.Queries {
		rules = append(rules, q.Visible)
	}
	for _, m := range cfg.Mutations {
		rules = append(rules, m.Require)
	}
	for _, g := range cfg.RowGuards {
		rules = append(rules, g.Row.Write)
	}
	return rules
}

// implicitFilter returns the entity that hides rows of a table from a set which does not name it,
// or "" if there is none.
func implicitFilter(cfg declared.All, set declared.Set, table string) (entity string) {
	for _, e := range entitiesOver(cfg, table) {
		showsAll := !e.RowSecurity && !restricts(e.Visible)
		if showsAll || hasName(set.Entities, e.Name) {
			return ""
		}
		// As in the compiler, an entity that shows no row applies only if there is no other.
		if entity == "" || !showsNoRow(e) {
			entity = e.Name
		}
	}
	return entity
}
