package query

import "slices"

// A fixed filter is an operand of the outermost AND of a where that lacks the same rows for all
// users, such as NOT done. So is lane = $lane, which lacks the rows without a lane. That takes a
// shown column, and an input that neither the guard nor another kind of condition reads.
//
// Two forms of an admission leave fixed filters out. The one that decides what a write compares
// with before ignores those that read only the record, so that an undo works. The one for a row
// that its entity's rule gives to the actor ignores all, also those of the record's parents.

// dropFixedFilters replaces the filters that the form ignores by TRUE. entityRule is that of the
// query's own entity.
func (c *compiler) dropFixedFilters(where, entityRule *node) {
	a := c.admission
	record, rule := c.q.sources[0], entityRule
	tests := conjuncts(where)
	var candidates []*node
	for range a.Path {
		at := slices.IndexFunc(tests, leadsToRecord)
		if at < 0 { // The actor's role may not read the include.
			return
		}
		sub := tests[at].sub
		candidates = slices.Concat(candidates, tests[:at], tests[at+1:])
		record, rule = sub.sources[0], sub.visible
		tests = slices.DeleteFunc(conjuncts(sub.where), func(n *node) bool {
			isJoin := slices.ContainsFunc(c.q.operandsOf(n).columns, func(term int) bool { return c.q.terms[term].source.index < record.index })
			return isJoin || rule != nil && slices.Contains(conjuncts(rule), n)
		})
	}
	var ignored []*node
	if a.IgnoresFilters {
		readsMore := func(n *node) bool { return !c.q.readsOnlySource(n, record) }
		ignored = c.fixedFilters(slices.DeleteFunc(slices.Clone(tests), readsMore), where)
	}
	if rule != nil && c.q.tellsActorsApart(rule) {
		all := c.fixedFilters(append(candidates, tests...), where)
		a.FiltersOwnRows = len(all) > len(ignored)
		if a.ForOwnRow {
			ignored = all
		}
	}
	for _, n := range ignored {
		*n = *c.constant(true)
	}
}

// fixedFilters returns those among some operands of a where.
func (c *compiler) fixedFilters(tests []*node, where *node) []*node {
	tests = slices.DeleteFunc(tests, func(n *node) bool { return !c.mayBeFixedFilter(n) })
	for {
		usedElsewhere := map[string]int{}
		for _, input := range c.q.operandsOf(where).inputs {
			usedElsewhere[input]++
		}
		for _, input := range c.q.operandsOf(conjunction(tests)).inputs {
			usedElsewhere[input]--
		}
		isRestricted := func(input string) bool { return usedElsewhere[input] > 0 || c.admission.GuardReads(input) }
		at := slices.IndexFunc(tests, func(n *node) bool { return slices.ContainsFunc(c.q.operandsOf(n).inputs, isRestricted) })
		if at < 0 {
			return tests
		}
		tests = slices.Delete(tests, at, at+1)
	}
}

func (c *compiler) mayBeFixedFilter(n *node) bool {
	read := c.q.operandsOf(n)
	for input, column := range c.admission.pins {
		isPin := func(test *node) bool { return test.op == opEq && test.col == column && test.col2 == column }
		if isPin(n) && c.q.terms[column].NotNull { // It lacks no row.
			return false
		}
		if c.admission.GuardReads(input) && slices.ContainsFunc(read.joins, isPin) {
			return false
		}
	}
	testsSecret := read.inputs != nil && slices.ContainsFunc(read.columns, func(column int) bool { return !c.isShown(column) })
	return !testsKey(n) && !read.actor && !read.ruled && !testsSecret
}

func (q *Query) readsOnlySource(n *node, of *source) bool {
	isOther := func(term int) bool { return q.terms[term].source != of }
	return n.everyLeaf(func(leaf *node) bool { return leaf.sub == nil }) && !slices.ContainsFunc(q.operandsOf(n).columns, isOther)
}

// tellsActorsApart reports whether a rule asks more of the actor than to be signed in.
func (q *Query) tellsActorsApart(rule *node) bool {
	return !rule.everyLeaf(func(n *node) bool { return n.op == opParamGiven || n.op == opParamNull || !q.operandsOf(n).actor })
}
