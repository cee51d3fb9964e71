package accesslint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Unfiltered finds the entities that admit every user through a subquery over a table whose own
// entity depends on the actor, as with project_id IN (SELECT id FROM projects). Under row-level
// security such a subquery would apply the rule of projects, but here it reads all rows.
func Unfiltered(cfg declared.All) (found []finding.Finding) {
	p := newActorProof(cfg)
	for _, e := range cfg.Entities {
		if skipped := p.skippedBy(e); skipped.Name != "" {
			found = append(found, declaration{"entity", e.Name}.warn(CodeUnfiltered,
				fmt.Sprintf("its visible reads all rows of %s, also those that entity %q hides, and so admits every user", skipped.From, skipped.Name),
				fmt.Sprintf("write IN VISIBLE %s, or FROM VISIBLE %[1]s in the subquery", skipped.Name)))
		}
	}
	for _, c := range cfg.Conditions() {
		if table := p.wholeTableIn(c); table != "" {
			found = append(found, declaration{c.Kind, c.Name}.warn(CodeUnfiltered,
				fmt.Sprintf("its %s does not test the actor, and its subquery reads all rows of %s, so it admits every user", c.Key, table),
				"give the subquery a condition such as WHERE user_id = $actor.id"))
		}
	}
	return found
}

// wholeTableIn returns a table that a condition reads in a subquery without WHERE, if that
// condition has to keep users apart and does not test the user. Otherwise it returns "".
func (p actorProof) wholeTableIn(c declared.Condition) string {
	e := p.cfg.EntityNamed(c.Name)
	// Any other write rule only narrows visible.
	standsAlone := c.Kind == "entity" && (c.Key == "visible" || c.Key == "insert" || !p.entity(e))
	if standsAlone && (p.trusts(e) || c.Key == "visible" && p.skippedBy(e).Name != "") {
		return ""
	}
	if !standsAlone && (c.Kind != "query" || c.Key != "visible") || p.condition(c.SQL) {
		return ""
	}
	tree, _ := syntax.ParseCondition(c.SQL) // The compiler reports an error.
	for _, subquery := range p.openSubqueries(tree, nil) {
		isFiltered := func(item syntax.FromItem) bool { return item.Visible }
		if subquery.Where == nil && !slices.ContainsFunc(subquery.From, isFiltered) {
			return subquery.From[0].Name.Text
		}
	}
	return ""
}

// skippedBy returns an entity whose rule the visible of another one skips, or the zero value.
func (p actorProof) skippedBy(e declared.Entity) declared.Entity {
	if p.trusts(e) {
		return declared.Entity{}
	}
	tree, _ := syntax.ParseCondition(e.Visible) // The compiler reports an error.
	for _, subquery := range p.openSubqueries(tree, nil) {
		for _, item := range subquery.From {
			for _, other := range entitiesOver(p.cfg, strings.ToLower(item.Name.Text)) {
				rule, _ := syntax.ParseCondition(other.Visible)
				// Where an entity shows some rows to everybody, a subquery may select just those.
				mayBePublic := subquery.Where != nil && !p.expr(rule)
				if !item.Visible && tableOf(other) != tableOf(e) && p.mentionedInNode(rule) && !mayBePublic {
					return other
				}
			}
		}
	}
	return declared.Entity{}
}

// openSubqueries returns the subqueries whose rows can meet a condition for any actor. entered has
// the named rules on the way to the condition.
func (p actorProof) openSubqueries(e syntax.Expr, entered []int) (found []*syntax.Selection) {
	if p.expr(e) {
		return nil
	}
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		for _, arg := range e.Args {
			found = append(found, p.openSubqueries(arg, entered)...)
		}
	case syntax.Test:
		if e.Not {
			return nil
		}
		if called := calledRule(p.cfg.Rules, e); called >= 0 && !slices.Contains(entered, called) {
			tree, _ := syntax.ParseCondition(p.cfg.Rules[called].Where)
			return p.openSubqueries(tree, append(entered, called))
		}
		return e.Selects
	}
	return found
}
