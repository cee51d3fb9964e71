package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// A client gets a row from team IN $teams by sending a list with only that row's team. So a guard
// that reads such a list is asked about that one. No column can stand for a list in other tests,
// which is why the list must have no other use.

// noteList takes a test of where that is not within a negation or a subquery.
func (c *compiler) noteList(t syntax.Test) {
	if t.Op != "in" || t.Not || !t.List || !isPlainColumn(t.Left) {
		return
	}
	if i := findColumn(c.q.Table, t.Left); i >= 0 && c.canStandFor(i, t.Args[0].Text) {
		c.admission.lists[t.Args[0].Text] = i
	}
}

// giveList adds a required input to those of the guard if it is such a list, and reports whether it
// is. parts are all compiled conditions.
func (c *compiler) giveList(name string, parts []*node) bool {
	a := c.admission
	column, isList := a.lists[name]
	uses := slices.DeleteFunc(c.q.operandsOf(conjunction(parts)).inputs, func(input string) bool { return input != name })
	if !isList || len(uses) != 1 {
		return false
	}
	a.GuardInput[name] = column
	a.GuardLists = append(a.GuardLists, name)
	return true
}
