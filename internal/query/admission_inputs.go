package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// The client chooses the inputs, so an admission has to hold if any values select the record. For a
// free input that follows from each test alone: some $since satisfies hired > $since exactly if
// hired is not NULL. Such a test is replaced by its outcome.
//
// An input is constrained if one value has to satisfy several tests, as in
//
//	level <= $max AND $max < 3
//
// or if its test has no such outcome, as in path LIKE 'public/' || $name. Those tests stay, as do
// the tests of inputs that the guard reads. The database decides them first with the input absent,
// and then with the candidates of a search.

// constrainedInputs returns those of a condition, perhaps more than once.
func (c *compiler) constrainedInputs(n *node, hasOutcome func(leaf *node) bool) (constrained []string) {
	switch {
	case n.op == opExists:
		return c.constrainedInputs(n.sub.withLink(), hasOutcome)
	case n.leaf() && hasOutcome(n):
		return nil
	case n.leaf():
		return c.q.operandsOf(n).inputs
	}
	var earlier []string
	for _, kid := range n.kids {
		constrained = append(constrained, c.constrainedInputs(kid, hasOutcome)...)
		inputs := c.q.operandsOf(kid).inputs
		for _, name := range inputs {
			if n.op == opAnd && slices.Contains(earlier, name) {
				constrained = append(constrained, name)
			}
		}
		earlier = append(earlier, inputs...)
	}
	return constrained
}

// withLink returns all that a row of the subquery has to satisfy.
func (sub *subquery) withLink() *node {
	if sub.link == nil {
		return sub.where
	}
	return conjunction([]*node{sub.where, sub.link})
}

// hasOutcome reports whether [compiler.outcomeOf] can decide a leaf.
func (c *compiler) hasOutcome(n *node) bool {
	read := c.q.operandsOf(n)
	if n.search != nil {
		return true
	}
	if len(read.inputs) != 1 || n.arg.param == "" || c.q.operandsOfTerm(n.col).inputs != nil || c.isLimited(n) {
		return false
	}
	switch n.op {
	case opParam, opNotParam, opParamNull, opParamGiven:
		return !read.actor
	case opLt, opGt: // No value is beyond the last label.
		return c.typ(n.col).Kind != row.Enum && c.typ(n.col).Kind != row.Bool
	case opNe, opLe, opGe, opDistinct, opNotIn, opLike:
		return true
	case opEq, opIn: // The rows of a scalar subquery are out of reach for the rule of their entity.
		return c.q.scalarsOf(n.col) == nil
	case opNotDistinct:
		return c.whereKnown(read.columns) == nil
	}
	return false
}

// needsNoSecret reports whether a leaf has an outcome that is the same for all users.
func (c *compiler) needsNoSecret(n *node) bool {
	return c.hasOutcome(n) && (n.op != opEq && n.op != opIn || c.whereKnown(c.q.operandsOf(n).columns) == nil)
}

// outcomeOf returns the condition under which the client can satisfy the test of a free input.
func (c *compiler) outcomeOf(n *node) *node {
	switch n.op {
	case opEq, opIn:
		known := c.whereKnown(c.q.operandsOf(n).columns)
		if known != nil {
			c.admission.Personal = true
			c.admission.NeedsSearch = true // The actor may have the value in a claim.
			c.noteAssumedSecrets(n)
		}
		return conjunction(append(known, c.notNull(n)))
	case opNe, opLt, opLe, opGt, opGe, opLike:
		return c.notNull(n)
	}
	// An empty search finds every row, and NOT IN an empty list holds even for NULL.
	return c.constant(true)
}

func (c *compiler) constant(outcome bool) *node {
	n := c.leaf(opConst)
	n.arg.value = row.BoolValue(outcome)
	return n
}

// notNull returns the test that the left side of a comparison is not NULL.
func (c *compiler) notNull(comparison *node) *node {
	n := c.leaf(opNotNull)
	n.col = comparison.col
	n.exact = !c.q.hasExpression(n)
	n.guard = comparison.guard
	n.ofInput = true
	return n
}

// relax replaces the tests of pinned and free inputs by their outcomes.
func (c *compiler) relax(n *node) {
	switch {
	case !n.leaf():
		for _, kid := range n.kids {
			c.relax(kid)
		}
	case n.op == opExists:
		c.relax(n.sub.where)
		if c.testsFreeInput(n.sub.link) {
			n.sub.where = conjunction([]*node{n.sub.where, c.outcomeOf(n.sub.link)})
			n.sub.link = nil
		}
	case n.op == opEq && n.col == n.col2: // This test has pinned an input.
		*n = *c.notNull(n)
	case c.testsFreeInput(n):
		*n = *c.outcomeOf(n)
	case c.q.operandsOf(n).inputs != nil:
		c.admission.Personal = c.admission.Personal || !c.readsOnlyShownColumns(n)
	}
}

func (c *compiler) testsFreeInput(test *node) bool {
	inputs := c.q.operandsOf(test).inputs
	return inputs != nil && !slices.ContainsFunc(inputs, c.admission.keeps)
}

// keeps reports whether an input stays a parameter.
func (a *admission) keeps(input string) bool {
	isForGuard := a.GuardReads(input) && !slices.Contains(a.GuardLists, input)
	return isForGuard || slices.Contains(a.constrained, input)
}

// isNarrowedByAbsence reports whether a relaxed condition may lack rows because an input of the
// guard stays absent. It is then the guard that decides about those rows. The usual optional
// filter, $team IS NULL OR team > $team, lacks none.
func (c *compiler) isNarrowedByAbsence(n *node) bool {
	switch {
	case n.leaf():
		return slices.ContainsFunc(c.q.operandsOf(n).inputs, c.admission.GuardReads)
	case n.op == opOr && slices.ContainsFunc(n.kids, c.q.holdsIfAbsent):
		return false
	}
	return slices.ContainsFunc(n.kids, c.isNarrowedByAbsence)
}

func (q *Query) holdsIfAbsent(test *node) bool {
	return test.op == opParamNull && isClientInput(test.arg.param) && q.Definition.Input[test.arg.param].Default == nil
}
