package reach

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// testsActor reports whether every way to meet a condition ties the row to the user. It follows
// named rules and VISIBLE parents. These conditions do:
//
//	owner = $actor.id OR team_id IN (SELECT team_id FROM members WHERE user_id = $actor.id)
//	NOT archived AND org = $actor.org
//
// These do not, because users who have nothing to do with a row can meet them:
//
//	shared OR owner = $actor.id
//	$actor.id IS NOT NULL
//	author NOT IN (SELECT blocked FROM blocks WHERE user_id = $actor.id)
func (s Scope) testsActor(condition string) bool {
	return (&actorProof{Scope: s, known: map[string]bool{}}).condition(condition)
}

// actorProof is one call of [Scope.testsActor].
type actorProof struct {
	Scope
	known map[string]bool // the result for each condition that it has entered
	bound []string        // the arguments of the present named rule that are computed from the user
}

// condition judges the text of a rule, with those of its arguments that are computed from the user.
func (p *actorProof) condition(text string, bound ...string) bool {
	key := strings.Join(bound, ",") + ":" + text
	if _, entered := p.known[key]; !entered {
		p.known[key] = false // A cycle, which the compiler rejects, ends here.
		tree, err := syntax.ParseCondition(text)
		inner := &actorProof{Scope: p.Scope, known: p.known, bound: bound}
		// The compiler has the better message for a condition that does not parse.
		p.known[key] = isGiven(text) && (err != nil || inner.expr(tree))
	}
	return p.known[key]
}

// call judges the call of a named rule.
func (p *actorProof) call(rule query.Rule, operands []syntax.Operand) bool {
	var bound []string
	for i := range min(len(operands), len(rule.Args)) {
		if p.operand(operands[i]) {
			bound = append(bound, rule.Args[i])
		}
	}
	return p.condition(rule.Where, bound...)
}

func (p *actorProof) expr(e syntax.Expr) bool {
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		if e.Op == "and" {
			return slices.ContainsFunc(e.Args, p.expr)
		}
		return all(e.Args, p.expr)
	case syntax.Test:
		return p.test(e)
	}
	return false
}

func (p *actorProof) test(t syntax.Test) bool {
	operands := append([]syntax.Operand{t.Left}, t.Args...)
	rule, isRule := p.Rules[t.Left.Text]
	switch {
	case isRule && t.Left.Call != nil:
		return !t.Not && p.call(rule, t.Left.Call.Args)
	case t.Op == "" && t.Left.Kind == syntax.IsFalse:
		return true // It admits nobody.
	case t.Op == "null":
		return t.Not && p.isLookup(t.Left)
	case t.Op == "distinct":
		return t.Not && slices.ContainsFunc(operands, p.operand)
	case t.Not || t.Op == "<>":
		// A lookup is NULL for a stranger, who then fails every comparison.
		return slices.ContainsFunc(operands, p.isLookup)
	case slices.ContainsFunc(operands, p.operand):
		return true
	case t.Op == "set":
		return setReadsActor(p.Sets[t.Set].SQL)
	}
	return len(t.Selects) > 0 && all(t.Selects, p.selection)
}

// operand reports whether a value is computed from the user.
func (p *actorProof) operand(o syntax.Operand) bool {
	if o.Call == nil {
		return o.Kind == syntax.IsParam && (isBoundToActor(o.Text) || slices.Contains(p.bound, o.Text))
	}
	return p.isLookup(o) || slices.ContainsFunc(o.Call.Args, p.operand)
}

// isLookup reports whether a value is a scalar subquery over rows of the user.
func (p *actorProof) isLookup(o syntax.Operand) bool {
	return o.Call != nil && o.Call.Scalar != nil && o.Call.Scalar.Aggregate != "count" && p.selection(o.Call.Scalar)
}

func (p *actorProof) selection(s *syntax.Selection) bool {
	return p.expr(s.Where) || slices.ContainsFunc(s.From, func(item syntax.FromItem) bool {
		return p.expr(item.On) || item.Visible && p.entity(item)
	})
}

// entity reports whether a subquery gets only the user's rows of an entity. PostgreSQL's policies
// may show rows to all users, so they count only for WRITABLE.
func (p *actorProof) entity(item syntax.FromItem) bool {
	e, declared := p.Entity(item.Name.Text)
	if !declared || p.condition(e.Visible) {
		return true
	}
	return item.Writable && (hasDatabaseRules(e) || p.condition(cmp.Or(e.Update, e.Write)))
}

// isBoundToActor reports whether a parameter is an attribute of the user, or a column of a row that
// an earlier step of the user's mutation was allowed to write.
func isBoundToActor(param string) bool {
	return strings.HasPrefix(param, "actor.") || strings.HasPrefix(param, "step.")
}

// setReadsActor reports whether the statement of a set, which has no syntax tree, names the user.
func setReadsActor(sql string) bool {
	tokens, _ := sqltext.Lex(sql, sqltext.PostgreSQL) // The compiler reports an error.
	return slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.Param && isBoundToActor(t.Text) })
}

// mentionsActor reports whether a condition may give different users different rows.
func (s Scope) mentionsActor(condition string) bool {
	return slices.ContainsFunc(s.withCalledRules([]string{condition}), func(tree syntax.Expr) bool {
		return slices.ContainsFunc(syntax.All[syntax.Operand](tree), func(o syntax.Operand) bool { return o.Kind == syntax.IsParam && isBoundToActor(o.Text) }) ||
			slices.ContainsFunc(syntax.All[syntax.FromItem](tree), func(item syntax.FromItem) bool { return item.Visible }) ||
			slices.ContainsFunc(syntax.All[syntax.Test](tree), func(t syntax.Test) bool { return t.Op == "set" })
	})
}

// withCalledRules parses conditions, and all the named rules that they reach.
func (s Scope) withCalledRules(conditions []string) (trees []syntax.Expr) {
	conditions = slices.Clone(conditions)
	for i := 0; i < len(conditions); i++ {
		tree, _ := syntax.ParseCondition(conditions[i]) // The compiler reports an error.
		trees = append(trees, tree)
		for _, o := range syntax.All[syntax.Operand](tree) {
			if rule, declared := s.Rules[o.Text]; declared && o.Call != nil && !slices.Contains(conditions, rule.Where) {
				conditions = append(conditions, rule.Where)
			}
		}
	}
	return trees
}

func all[T any](items []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !holds(item) })
}
