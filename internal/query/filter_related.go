package query

import (
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// relatedCall names the test of some and none in the condition of a filter. Its arguments are the
// subquery as a string, and whether the join implies the rule of that subquery's entity. A plain
// EXISTS could state neither that, nor which row is called parent.
const relatedCall = "_tidewire_related"

// relatedRows are the rows of an include that some and none test.
type relatedRows struct {
	filterable
	// before and after enclose further conditions in the test that the parent has such a row.
	before, after string
	inherited     bool // see [relatedCall]
}

// relatedRowsOf writes the test for an include. With a junction it has two levels, each of which
// reads only the one around it, so that PostgreSQL can turn both into joins.
func (c *compiler) relatedRowsOf(n *Nested) *relatedRows {
	inc := c.q.Definition.Include[n.Name]
	m := throughSyntax.FindStringSubmatch(inc.Through)
	if m == nil {
		return &relatedRows{before: "EXISTS (SELECT 1 " + c.relatedFrom(n), after: ")", inherited: n.Inherited}
	}
	parent, related := tableColumn{c.q.Table, n.junctionLink.Parent}, tableColumn{n.Query.Table, n.junctionLink.Child}
	toParent := c.equalJoin(n.junctionParent, parent, "j."+m[2], "parent."+sqltext.Quote(parent.column().Name))
	toRelated := c.equalJoin(related, n.junctionRelated, qualified(related.table, related.index), "j."+m[3])
	before := fmt.Sprintf("EXISTS (SELECT 1 FROM %s j WHERE %s AND EXISTS (SELECT 1 FROM VISIBLE %s %s WHERE %s",
		m[1], toParent, sqltext.Quote(n.Entity), aliasOf(related.table), toRelated)
	if strings.TrimSpace(inc.Where) != "" {
		before += " AND (" + inc.Where + ")"
	}
	return &relatedRows{before: before, after: "))", inherited: n.junctionInherited}
}

// exists returns the test that one of the rows meets some conditions.
func (r *relatedRows) exists(conditions []string) string {
	subquery := strings.Join(append([]string{r.before}, conditions...), " AND ") + r.after
	return fmt.Sprintf("%s('%s', %t)", relatedCall, strings.ReplaceAll(subquery, "'", "''"), r.inherited)
}

// related compiles the call of [relatedCall].
func (c *compiler) related(o syntax.Operand, not bool) *node {
	args := o.Call.Args
	if c.part != "where" || c.depth > 0 || len(args) != 2 {
		c.fail(o.Pos, "%s belongs in the filter of a client", o.Text)
	}
	e, err := syntax.ParseScaled(args[0].Text, generatedScale)
	test, _ := e.(syntax.Test)
	if err != nil || len(test.Selects) != 1 {
		c.fail(o.Pos, "%s needs a subquery", o.Text)
	}
	// An inherited rule is left out, because it would keep actors from sharing the result.
	test.Selects[0].From[0].Inherited = args[1].Kind == syntax.IsTrue
	c.q.testsRelated = true
	outer := c.scope
	c.scope = &scope{aliases: []string{"parent"}, sources: outer.sources}
	defer func() { c.scope = outer }()
	c.inRelated = true
	defer func() { c.inRelated = false }()
	return c.node(test, not)
}
