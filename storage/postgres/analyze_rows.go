package postgres

import (
	"regexp"
	"strings"
)

// rowMaker matches a function, XMLTABLE or VALUES in FROM, and a set-returning function in a list.
var rowMaker = regexp.MustCompile(` :rtekind [345] | :hasTargetSRFs true `)

// makesRows finds [sqlinfo.Select.MakesRows] in parse trees.
func makesRows(trees string) bool {
	if rowMaker.MatchString(trees) {
		return true
	}
	open := []*treeNode{{}}
	for i := 0; i < len(trees); i++ {
		n := open[len(open)-1]
		switch c := trees[i]; {
		case c == '\\': // The next character is part of a name.
			i++
		case c == '{':
			open = append(open, &treeNode{})
		case c == '}' && len(open) > 1:
			if n.is("QUERY") && n.makesOneRow() {
				return true
			}
			open = open[:len(open)-1]
			open[len(open)-1].add(n)
		default:
			n.text.WriteByte(c)
		}
	}
	return false
}

// treeNode is a node of a parse tree.
type treeNode struct {
	text       strings.Builder // its own fields, and for a query those of its join tree
	overTotals bool            // it selects from a query that has a row even if all tables are empty
}

func (n *treeNode) is(kind string) bool { return strings.HasPrefix(n.text.String(), kind+" ") }

func (n *treeNode) has(field string) bool { return strings.Contains(n.text.String(), " "+field) }

func (n *treeNode) lacksFrom() bool { return n.has(":fromlist <>") && n.has(":setOperations <>") }

func (n *treeNode) add(child *treeNode) {
	if child.is("FROMEXPR") {
		n.text.WriteString(child.text.String())
	}
	isTotal := child.lacksFrom() || child.has(":hasAggs true") && child.has(":groupClause <>")
	if isTotal || child.overTotals && !child.is("SUBLINK") {
		n.overTotals = true
	}
}

// makesOneRow reports whether a query has a row of constants, or a single row under a condition.
func (n *treeNode) makesOneRow() bool {
	filters := !n.has(":quals <>")
	switch {
	case n.has(":groupClause <>") && !n.has(":havingQual <>"):
		return true
	case n.lacksFrom():
		return filters || !n.has(":hasSubLinks true")
	}
	return filters && n.overTotals
}
