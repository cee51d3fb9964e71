package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// outlineOf returns the outline of a guard or a policy in CEL, in lower case. It has each AND and
// each OR in parentheses, and any other operation as ? before its operands.
func outlineOf(cfg declared.All, expression string) (outline []string) {
	if cfg.Outline == nil || expression == "" {
		return nil
	}
	for _, part := range cfg.Outline(expression) {
		outline = append(outline, strings.ToLower(part))
	}
	return outline
}

// treeOfOutline returns a condition with the AND and OR of an outline. Each other operation becomes
// a call with its claims and names, so ( ? $actor.role "admin" or open ) becomes
//
//	?($actor.role, admin) OR ?(open)
func treeOfOutline(outline []string) syntax.Expr {
	if slices.Equal(outline, []string{"false"}) {
		return syntax.Test{Left: syntax.Operand{Kind: syntax.IsFalse}}
	}
	for _, op := range []string{"or", "and"} {
		if i := operatorIndex(outline, op); i > 0 {
			left, right := outline[1:i], outline[i+1:len(outline)-1]
			return syntax.Logical{Op: op, Args: []syntax.Expr{treeOfOutline(left), treeOfOutline(right)}}
		}
	}
	operation := syntax.Call{Name: "?"}
	for _, part := range outline {
		o := syntax.Operand{Kind: syntax.IsColumn, Text: strings.Trim(part, `"`)}
		if isActor(part) {
			o = syntax.Operand{Kind: syntax.IsParam, Text: part[1:]}
		}
		operation.Args = append(operation.Args, o)
	}
	return syntax.Test{Left: syntax.Computed(0, operation)}
}

// operatorIndex returns the index of op directly within the parentheses around an outline, or -1.
func operatorIndex(outline []string, op string) int {
	depth := 0
	for i, part := range outline {
		switch {
		case part == "(":
			depth++
		case part == ")":
			depth--
		case depth == 0:
			return -1
		case depth == 1 && part == op && i < len(outline)-1:
			return i
		}
	}
	return -1
}
