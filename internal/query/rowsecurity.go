package query

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// The engine turns row-level security into conditions of entities before it compiles a query. Where
// PostgreSQL evaluates the policies, that condition is a call of [Evaluated]. To memory it is
// TRUE. In a statement it tests the current role, so that a reader which has not switched to the
// role gets no rows.

// entity returns a declared entity, and notes that the query reads it.
func (c *compiler) entity(name string) (Visibility, bool) {
	if inner, ok := c.catalog.Inner[name]; ok {
		return Visibility{From: inner.From, Visible: inner.Visible}, true
	}
	entity, known := c.catalog.Entities[name]
	if uses := c.catalog.Uses; uses != nil && known {
		uses(name)
	}
	return entity, known
}

// evaluatedByDatabase compiles the call of [Evaluated] in the condition of an entity.
func (c *compiler) evaluatedByDatabase(o syntax.Operand) *node {
	if c.catalog.Role == "" || len(c.scope.sources) != 1 {
		c.fail(o.Pos, "PostgreSQL evaluates the policies of this entity, so only a live query can read it")
	}
	s := c.scope.sources[0]
	s.evaluated = true
	if s.index == 0 && !c.catalog.WholeRows { // the role may lack the other columns
		c.q.sparse = true
	}
	n := conjunction(nil)
	n.role = c.catalog.Role
	return n
}

// unreadByRole compiles the call of [Unread]. PostgreSQL checks privileges even under a
// condition that is false, so the statement must not name the table.
func (c *compiler) unreadByRole(o syntax.Operand) *node {
	if len(c.scope.sources) != 1 {
		c.fail(o.Pos, "%s belongs in the condition of an entity", o.Text)
	}
	s := c.scope.sources[0]
	s.unread = true
	s.withheld = slices.Contains(c.catalog.Withheld, s.table.Identity())
	n := c.leaf(opConst)
	n.arg.value = row.BoolValue(false)
	return n
}

// noRowsOf writes a subquery that has the columns of a table.
func (w *writer) noRowsOf(t *row.Table) {
	name := t.Identity()
	w.text("(SELECT * FROM pg_catalog.unnest(NULL::", sqltext.QuoteTable(name), "[]))")
}

func (w *writer) roleTest(role string) {
	w.text("CURRENT_USER = ", sqltext.Literal(role))
}

// checkGranted rejects the use of columns that the actor's role may not select, as PostgreSQL does.
func (c *compiler) checkGranted(t *row.Table, used func(column int) bool) error {
	granted, limited := c.catalog.Granted[c.q.Definition.Entity]
	for i, column := range t.Columns {
		if limited && used(i) && !slices.Contains(granted, column.Name) {
			return fmt.Errorf("the actor's role may not read %s.%s: do not use the column, or grant SELECT on it", t.Name, column.Name)
		}
	}
	return nil
}

// sortsOrJoinsBy reports whether an order or an include reads a column.
func (q *Query) sortsOrJoinsBy(column int) bool {
	return slices.ContainsFunc(q.order, func(k row.OrderKey) bool { return k.Column == column }) ||
		slices.ContainsFunc(q.Nested, func(n *Nested) bool { return slices.Contains(n.Parent, column) })
}

// Source is one mention of a stored table in a statement.
type Source struct {
	Table *row.Table
	// Own means that the statement returns its rows.
	Own bool
	// Evaluated means that PostgreSQL evaluates its policies.
	Evaluated bool
	// Negated means that fewer rows of it could make the statement select more.
	Negated bool
}

// Sources returns the stored tables that the query's own statement reads.
func (q *Query) Sources() (all []Source) {
	for _, s := range q.sources {
		if s.derived == nil && s.table.Schema != "" {
			all = append(all, Source{Table: s.table, Own: s.index == 0, Evaluated: s.evaluated, Negated: s.negated && !s.unread})
		}
	}
	return all
}

// AsRole reports whether the query's own statement has to run under the role of the actor.
func (q *Query) AsRole() bool {
	isEvaluated := func(s Source) bool { return s.Evaluated }
	return q.WholeAsRole || q.compiled && slices.ContainsFunc(q.Sources(), isEvaluated)
}

// negate notes that the tables of the following subqueries are negated, until the result is called.
func (c *compiler) negate() (end func()) {
	c.negations++
	return func() { c.negations-- }
}
