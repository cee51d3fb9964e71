package accesslint

import (
	"slices"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// requires reports whether every way to meet a condition in normal form includes a test that
// matches. That holds for FALSE, since there is no way to meet it. It does not look inside a NOT.
func requires(e syntax.Expr, matches func(syntax.Test) bool) bool {
	holds := func(arg syntax.Expr) bool { return requires(arg, matches) }
	switch e := e.(type) {
	case syntax.Logical:
		return e.Op == "and" && slices.ContainsFunc(e.Args, holds) || e.Op == "or" && all(e.Args, holds)
	case syntax.Test:
		return isConstant(e, syntax.IsFalse) || matches(e)
	}
	return false
}

// namesIn returns the names of the columns, functions, rules, sets, tables and aliases in a tree.
func namesIn(root any) (names []string) {
	syntax.Inspect(root, func(node any) bool {
		switch n := node.(type) {
		case syntax.Test:
			names = append(names, n.Set)
		case syntax.Operand:
			if n.Kind == syntax.IsColumn {
				names = append(names, n.Table, n.Text)
			}
		case syntax.FromItem:
			names = append(names, n.Name.Text, n.Alias.Text)
		}
		return true
	})
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

func columnsIn(root any) []syntax.Operand {
	return slices.DeleteFunc(syntax.All[syntax.Operand](root), func(o syntax.Operand) bool { return !isColumn(o) })
}

// paramsIn returns the parameters in a tree, each with its $, in the order of the text.
func paramsIn(root any) (params []string) {
	for _, o := range syntax.All[syntax.Operand](root) {
		if o.Kind == syntax.IsParam {
			params = append(params, "$"+o.Text)
		}
	}
	return params
}

func mentionsActor(root any) bool { return slices.ContainsFunc(paramsIn(root), isActor) }

// namesAuthority reports whether a name, a parameter or a literal in a tree in normal form suggests
// ownership or a role.
func namesAuthority(root any) bool {
	suggests := func(o syntax.Operand) bool { return authority.MatchString(o.Text) }
	return slices.ContainsFunc(namesIn(root), authority.MatchString) || slices.ContainsFunc(syntax.All[syntax.Operand](root), suggests)
}
