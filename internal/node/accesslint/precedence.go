package accesslint

import (
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Ungrouped finds the conditions that mix AND and OR without parentheses, and thereby test the
// actor in only some branches. For example, org = $actor.org AND shared OR pinned shows the pinned
// rows of all organizations. The conditions of each subquery are judged by themselves.
func Ungrouped(cfg declared.All) (found []finding.Finding) {
	p := newActorProof(cfg)
	for _, c := range cfg.Conditions() {
		tree, _ := syntax.ParseCondition(c.SQL) // The compiler reports an error.
		roots := []syntax.Expr{tree}
		for _, subquery := range syntax.All[*syntax.Selection](tree) {
			whole := syntax.Logical{Op: "and", Args: []syntax.Expr{subquery.Where}}
			for _, item := range subquery.From {
				whole.Args = append(whole.Args, item.On)
			}
			roots = append(roots, whole)
		}
		if slices.ContainsFunc(roots, p.losesActor) {
			found = append(found, declaration{c.Kind, c.Name}.warn(CodeUngrouped,
				"its "+c.Key+" mixes AND and OR without parentheses, which leaves a branch that does not test the actor",
				"AND binds more tightly than OR: write a AND (b OR c), or (a AND b) OR c if every user may pass by c"))
		}
	}
	return slices.Compact(found)
}

// losesActor reports whether a condition has such an OR outside its subqueries.
func (p actorProof) losesActor(e syntax.Expr) bool {
	joined, isLogical := e.(syntax.Logical)
	if !isLogical || p.expr(e) {
		return false
	}
	mixed := joined.Op == "or" && slices.ContainsFunc(joined.Args, isBareAnd)
	return mixed && p.mentionedInNode(e) || slices.ContainsFunc(joined.Args, p.losesActor)
}

func isBareAnd(e syntax.Expr) bool {
	joined, _ := e.(syntax.Logical)
	return joined.Op == "and" && !joined.Truth && !joined.Parenthesized
}
