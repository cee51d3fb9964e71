package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/candidates"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// The declaration of an input can keep a client from sending a stored value: no int equals a price
// of 1.5, and no text of at most 8 bytes equals a longer code. Such an input is constrained, so a
// search binds its candidates as the query would.

// takesEveryValue reports whether the declaration of an input allows all values of a type.
func (c *compiler) takesEveryValue(input string, stored row.Type) bool {
	spec := c.q.Definition.Input[input]
	return syntax.TakesEveryValue(spec.Type, spec.Max > 0 && !spec.List, stored.Kind)
}

// takesSomeValue reports whether the declared type of an input can be compared with another.
func (c *compiler) takesSomeValue(input string, stored row.Type) bool {
	declared := c.q.Definition.Input[input].Type
	if declared == "bool" { // SQLite compares it with any number, but it has only two values.
		return stored.Kind == row.Bool
	}
	return declared == "" || declared == "text" || candidates.Converts(paramTypes[declared], stored)
}

// isLimited reports whether a test of one input may fail for all values of its declaration.
func (c *compiler) isLimited(test *node) bool {
	switch {
	case test.col < 0:
		return false
	case test.op == opEq, test.op == opIn, test.op == opNotDistinct:
		return !c.takesEveryValue(test.arg.param, c.typ(test.col))
	}
	return !c.takesSomeValue(test.arg.param, c.typ(test.col))
}

// isOnlyLimited reports whether nothing but its declaration constrains the input of a test.
func (c *compiler) isOnlyLimited(test, where *node) bool {
	input := test.arg.param
	uses := slices.DeleteFunc(c.q.operandsOf(where).inputs, func(name string) bool { return name != input })
	return len(uses) == 1 && !c.admission.GuardReads(input) && c.readsOnlyShownColumns(test) && c.isLimited(test)
}
