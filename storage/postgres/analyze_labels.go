package postgres

import (
	"slices"
	"strings"
)

// labelsOf finds [sqlinfo.Select.Labels] in parse trees, of which the first is the statement's. It
// finds none in a tree of an unknown form.
func labelsOf(trees string) (positions []int) {
	view := parseTrees(trees).first("QUERY")
	query := view.subquery().subquery()
	if !query.hasExactlyOneRow() {
		return nil
	}
	for i, target := range query.all("TARGETENTRY") {
		if target.isConstant() {
			positions = append(positions, i)
		}
	}
	return positions
}

// treeNode is a node of a parse tree.
type treeNode struct {
	fields   strings.Builder // its kind and its fields, without the children
	children []*treeNode
}

// parseTrees returns a node that has the trees as its children.
func parseTrees(text string) *treeNode {
	open := []*treeNode{{}}
	for i := 0; i < len(text); i++ {
		n := open[len(open)-1]
		switch c := text[i]; {
		case c == '\\': // The next character is part of a name.
			i++
		case c == '{':
			child := &treeNode{}
			n.children = append(n.children, child)
			open = append(open, child)
		case c == '}' && len(open) > 1:
			open = open[:len(open)-1]
		default:
			n.fields.WriteByte(c)
		}
	}
	return open[0]
}

func (n *treeNode) is(kind string) bool { return strings.HasPrefix(n.fields.String(), kind+" ") }

func (n *treeNode) has(fields ...string) bool {
	return !slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(n.fields.String(), " "+field) })
}

func (n *treeNode) all(kind string) []*treeNode {
	return slices.DeleteFunc(slices.Clone(n.children), func(child *treeNode) bool { return !child.is(kind) })
}

// first returns an empty node if no child is of a kind.
func (n *treeNode) first(kind string) *treeNode {
	if found := n.all(kind); len(found) > 0 {
		return found[0]
	}
	return &treeNode{}
}

// subquery returns the first one in the FROM of a query, or an empty node.
func (n *treeNode) subquery() *treeNode {
	for _, child := range n.children {
		if child.has(":rtekind 1 ") {
			return child.first("QUERY")
		}
	}
	return &treeNode{}
}

func (n *treeNode) hasExactlyOneRow() bool {
	isTotal := n.has(":hasAggs true") || n.first("FROMEXPR").has(":fromlist <>", ":quals <>")
	return isTotal && n.has(":groupClause <>", ":havingQual <>", ":setOperations <>", ":hasTargetSRFs false", ":limitOffset <>", ":limitCount <>")
}

// isConstant allows for casts. The analysis has replaced each parameter by a constant.
func (n *treeNode) isConstant() bool {
	kinds := []string{"TARGETENTRY", "CONST", "FUNCEXPR", "COERCEVIAIO", "RELABELTYPE"}
	varies := func(child *treeNode) bool { return !child.isConstant() }
	return slices.ContainsFunc(kinds, n.is) && !slices.ContainsFunc(n.children, varies)
}
