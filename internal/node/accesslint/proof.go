package accesslint

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// actorProof is the one analysis of whether a condition tests the user: whether every way to meet
// it ties the row to the user. It follows named rules, sets and VISIBLE parents. These conditions
// test the user:
//
//	owner = $actor.id OR team_id IN (SELECT team_id FROM members WHERE user_id = $actor.id)
//	NOT archived AND org = $actor.org
//
// These only mention the user, because users who have nothing to do with a row can meet them:
//
//	shared OR owner = $actor.id
//	author NOT IN (SELECT blocked FROM blocks WHERE user_id = $actor.id)
type actorProof struct {
	cfg       declared.All
	proved    map[string]bool // the result for each condition that it has entered
	mentioned map[string]bool // the same for [actorProof.mentionedIn]
	bound     []string        // the arguments of the present named rule that come from the user
}

func newActorProof(cfg declared.All) actorProof {
	return actorProof{cfg: cfg, proved: map[string]bool{}, mentioned: map[string]bool{}}
}

// condition judges the text of a rule, with those of its arguments that are computed from the user.
func (p actorProof) condition(text string, bound ...string) bool {
	key := strings.Join(bound, ",") + ":" + text
	if _, entered := p.proved[key]; !entered {
		p.proved[key] = false // A cycle, which the compiler rejects, ends here.
		p.bound = bound
		p.proved[key] = p.expr(parse(text))
	}
	return p.proved[key]
}

// call judges the call of a named rule.
func (p actorProof) call(rule declared.Rule, operands []syntax.Operand) bool {
	var bound []string
	for i := range min(len(operands), len(rule.Args)) {
		if p.operand(operands[i]) {
			bound = append(bound, rule.Args[i])
		}
	}
	return p.condition(rule.Where, bound...)
}

func (p actorProof) expr(e syntax.Expr) bool {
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

func (p actorProof) test(t syntax.Test) bool {
	operands := append([]syntax.Operand{t.Left}, t.Args...)
	switch called := calledRule(p.cfg.Rules, t); {
	case called >= 0:
		return !t.Not && p.call(p.cfg.Rules[called], t.Left.Call.Args)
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
		return p.set(t.Set, p.entity)
	}
	return len(t.Selects) > 0 && all(t.Selects, p.selection)
}

// operand reports whether a value is computed from the user.
func (p actorProof) operand(o syntax.Operand) bool {
	if o.Call == nil {
		return o.Kind == syntax.IsParam && (isActor("$"+o.Text) || slices.Contains(p.bound, o.Text))
	}
	return p.isLookup(o) || slices.ContainsFunc(o.Call.Args, p.operand)
}

// isLookup reports whether a value is a scalar subquery over rows of the user.
func (p actorProof) isLookup(o syntax.Operand) bool {
	return o.Call != nil && o.Call.Scalar != nil && o.Call.Scalar.Aggregate != "count" && p.selection(o.Call.Scalar)
}

func (p actorProof) selection(s *syntax.Selection) bool {
	return p.expr(s.Where) || slices.ContainsFunc(s.From, func(item syntax.FromItem) bool {
		e := p.cfg.EntityNamed(item.Name.Text)
		return p.expr(item.On) || item.Visible && p.entity(e) || item.Writable && p.condition(cmp.Or(e.Update, e.Write))
	})
}

// entity reports whether an entity shows each user only rows of that user.
func (p actorProof) entity(e declared.Entity) bool { return p.trusts(e) || p.condition(e.Visible) }

// trusts reports whether an entity has a rule that is not in SQL, and is taken to test the user.
func (p actorProof) trusts(e declared.Entity) bool {
	return hasDatabaseRules(e) || isSelective(p.cfg, e.Policy)
}

// set reports whether the statement of a set, which has no syntax tree, names the user or reads a
// table through an entity that filters it.
func (p actorProof) set(name string, filters func(declared.Entity) bool) bool {
	return slices.ContainsFunc(p.cfg.Sets, func(set declared.Set) bool {
		if !strings.EqualFold(set.Name, name) {
			return false
		}
		statement := statementOf(set.SQL)
		isRead := func(e declared.Entity) bool {
			return slices.ContainsFunc(statement, func(t sqltext.Token) bool { return t.Names(tableOf(e)) }) && filters(e)
		}
		return slices.ContainsFunc(statement, isActorToken) || !set.Unfiltered && slices.ContainsFunc(p.cfg.Entities, isRead)
	})
}

// mentionedIn reports whether any of the conditions may give different users different rows, or
// admits nobody. Asking whether the user is signed in does not count.
func (p actorProof) mentionedIn(conditions ...string) bool {
	return slices.ContainsFunc(conditions, func(text string) bool {
		if _, entered := p.mentioned[text]; !entered {
			p.mentioned[text] = false // A cycle, which the compiler rejects, ends here.
			p.mentioned[text] = p.condition(text) || p.mentionedInNode(parse(text))
		}
		return p.mentioned[text]
	})
}

func (p actorProof) mentionedInEntity(e declared.Entity) bool {
	return p.trusts(e) || p.mentionedIn(e.Visible)
}

func (p actorProof) mentionedInNode(root any) (found bool) {
	syntax.Inspect(root, func(node any) bool {
		if found {
			return false
		}
		switch n := node.(type) {
		case syntax.Test:
			if n.Op == "null" && isActorID(n.Left) {
				return false
			}
			called := calledRule(p.cfg.Rules, n)
			found = called >= 0 && p.mentionedIn(p.cfg.Rules[called].Where) || n.Op == "set" && p.set(n.Set, p.mentionedInEntity)
		case syntax.Operand:
			found = n.Kind == syntax.IsParam && isActor("$"+n.Text)
		case syntax.FromItem:
			e := p.cfg.EntityNamed(n.Name.Text)
			found = n.Visible && p.mentionedInEntity(e) || n.Writable && p.mentionedIn(cmp.Or(e.Update, e.Write), e.UpdateCheck)
		}
		return true
	})
	return found
}

// grantsOf returns the normal form of a condition, with TRUE for each test that only keeps some
// users out, such as a block list. Every stranger passes such a test, so the names in it must not
// excuse a rule.
func (p actorProof) grantsOf(text string) syntax.Expr {
	return rewriter{}.condition(p.withoutBlocks(parse(text)))
}

func (p actorProof) withoutBlocks(e syntax.Expr) syntax.Expr {
	e = syntax.Normalize(e, false)
	switch e := e.(type) {
	case syntax.Logical:
		for i, arg := range e.Args { // Normalize has copied them.
			e.Args[i] = p.withoutBlocks(arg)
		}
	case syntax.Test:
		if (e.Not || e.Op == "<>") && p.mentionedInNode(e) && !p.test(e) {
			return syntax.Test{Left: syntax.Operand{Kind: syntax.IsTrue, Text: "true"}}
		}
	}
	return e
}

// isSelective reports whether a guard or a policy asks more than whether the user is signed in.
func isSelective(cfg declared.All, expression string) bool {
	if word := strings.TrimSpace(expression); word == declared.ByApp || word == "false" {
		return true
	}
	outline := outlineOf(cfg, expression)
	for i, part := range outline {
		testsSignIn := part == actorID && i+1 < len(outline) && outline[i+1] == `""`
		if part == "actor" || isActor(part) && !testsSignIn {
			return true
		}
	}
	return false
}

// parse returns nil for a condition that does not parse, which the compiler reports.
func parse(text string) syntax.Expr {
	tree, _ := syntax.ParseCondition(text)
	return tree
}

func all[T any](items []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !holds(item) })
}
