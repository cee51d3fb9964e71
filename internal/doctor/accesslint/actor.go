package accesslint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
)

// actorSearch finds out whether declarations are selective: they depend on who the actor is, or
// admit nobody. It follows named rules, sets and entities. A test that only asks whether the actor
// is signed in is not selective.
type actorSearch struct {
	cfg   config.Config
	known map[string]bool // the result for each condition
}

func newActorSearch(cfg config.Config) actorSearch { return actorSearch{cfg, map[string]bool{}} }

// inConditions reports whether any of the conditions is selective.
func (s actorSearch) inConditions(conditions ...string) bool {
	return slices.ContainsFunc(conditions, func(sql string) bool {
		if _, entered := s.known[sql]; !entered {
			s.known[sql] = false                  // A cycle, which the compiler rejects, ends here.
			tree, _ := syntax.ParseCondition(sql) // The compiler reports an error.
			admitsNobody := spell(tree).requires(func(condition) bool { return false })
			s.known[sql] = admitsNobody || s.inNode(tree)
		}
		return s.known[sql]
	})
}

// inNode reports whether any part of a syntax tree is selective.
func (s actorSearch) inNode(root any) (found bool) {
	syntax.Inspect(root, func(node any) bool {
		if found {
			return false
		}
		switch n := node.(type) {
		case syntax.Test:
			if n.Op == "null" && n.Left.Kind == syntax.IsParam && "$"+n.Left.Text == actorID {
				return false
			}
			called := calledRule(s.cfg.Rules, n)
			found = called >= 0 && s.inConditions(s.cfg.Rules[called].Where) || n.Op == "set" && s.inSet(n.Set)
		case syntax.Operand:
			found = n.Kind == syntax.IsParam && isActor("$"+n.Text)
		case syntax.FromItem:
			e := s.cfg.EntityNamed(n.Name.Text)
			found = n.Visible && s.inEntity(e) || n.Writable && s.inConditions(cmp.Or(e.Update, e.Write), e.UpdateCheck)
		}
		return true
	})
	return found
}

// inEveryBranch reports whether each way to meet a condition has a selective test.
func (s actorSearch) inEveryBranch(e syntax.Expr) bool {
	joined, isLogical := syntax.Normalize(e, false).(syntax.Logical)
	switch {
	case !isLogical:
		return s.inNode(e)
	case joined.Op == "and":
		return slices.ContainsFunc(joined.Args, s.inEveryBranch)
	}
	return !slices.ContainsFunc(joined.Args, func(arg syntax.Expr) bool { return !s.inEveryBranch(arg) })
}

// inEntity reports whether an entity shows its rows selectively. PostgreSQL's policies are trusted.
func (s actorSearch) inEntity(e config.Entity) bool {
	return e.RowSecurity || e.ImportedPolicies != "" || isSelectiveCEL(e.Policy) || s.inConditions(e.Visible)
}

func (s actorSearch) inSet(name string) bool {
	return slices.ContainsFunc(s.cfg.Sets, func(set config.Set) bool {
		if !strings.EqualFold(set.Name, name) {
			return false
		}
		statement := statementOf(set.SQL)
		filters := func(e config.Entity) bool { return statement.mentions(tableOf(e)) && s.inEntity(e) }
		return slices.ContainsFunc(statement, isActor) || !set.Unfiltered && slices.ContainsFunc(s.cfg.Entities, filters)
	})
}

// isSelectiveCEL reports whether a guard or a policy keeps some signed-in users out.
func isSelectiveCEL(expression string) bool {
	if word := strings.TrimSpace(expression); word == "" || word == config.ByApp || word == "false" {
		return word != ""
	}
	return celrules.ReadsActor(expression)
}
