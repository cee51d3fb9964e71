package analysis

import (
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// context has facts that hold wherever a part of a statement affects the result. The facts of the
// outer contexts hold too. In
//
//	SELECT * FROM tasks LEFT JOIN comments ON task_id = tasks.id WHERE team_id = 7
//
// the context of tasks has the fact of WHERE. That of comments lies within it, and adds the fact of
// ON. A context gains facts until the whole statement is parsed.
type context struct {
	facts []*fact
	outer *context
}

// use is one occurrence of a table in a statement.
type use struct {
	table   *Table
	context *context
}

// block is one SELECT.
type block struct {
	scope   *scope
	context *context
	list    []sqltext.Tokens
	groupBy []sqltext.Tokens

	aggregates bool
	hasRollup  bool
	// picksRows means that other rows decide whether and how a row is in the result, as under a
	// limit or a window.
	picksRows bool
	// isExpanded means that its stars are known to be read.
	isExpanded bool
}

// mayInventRow reports whether the block can return a row although none meets its conditions, as
// SELECT count(*) does.
func (b *block) mayInventRow() bool { return b.hasRollup || b.aggregates && b.groupBy == nil }

// hasRollup reports whether a GROUP BY may have a group of all rows, as () is.
func hasRollup(groupBy sqltext.Tokens) bool {
	isEmpty := func(t sqltext.Token) bool { return t.Is("(") && len(t.Inner()) == 0 }
	return groupBy.Contains("rollup", "cube", "grouping") || slices.ContainsFunc(groupBy, isEmpty)
}

// clauses are the parts of a SELECT, in their order.
type clauses [clauseCount]sqltext.Tokens

const (
	listClause = iota
	fromClause
	whereClause
	groupClause
	havingClause
	windowClause
	orderClause
	limitClause // also OFFSET, FETCH and FOR UPDATE, with their keywords
	clauseCount
)

// query analyzes a query that sees the names of outer and matters only within a context.
func (a *analyzer) query(ts sqltext.Tokens, outer *scope, within *context) {
	a.expandStars(a.innerQuery(ts, outer, within))
}

// innerQuery is [analyzer.query] for a query whose columns may go unread. It returns nil unless the
// query is a single SELECT.
func (a *analyzer) innerQuery(ts sqltext.Tokens, outer *scope, within *context) *block {
	a.spend(len(ts) + 10)
	if a.isSpent() {
		a.giveUp()
		return nil
	}
	if ts.Has(0, "with") {
		outer = &scope{outer: outer}
		ts = a.commonTables(ts[1:], outer)
	}
	operands := ts.Split("union", "intersect", "except")
	var only *block
	for _, operand := range operands {
		operand = operand.Skip("all", "distinct")
		if !operand.Has(0, "select") {
			a.scan(operand, &block{scope: outer, context: within}, within)
			continue
		}
		b := a.block(a.clausesOf(operand[1:]), outer, within)
		if len(operands) == 1 {
			only = b
		} else {
			a.expandStars(b)
		}
	}
	return only
}

// clausesOf cuts what follows SELECT into its clauses.
func (a *analyzer) clausesOf(ts sqltext.Tokens) (found clauses) {
	current, start := listClause, 0
	for i := 0; i < len(ts) && current != limitClause; i++ {
		next, keywords := clauseAt(ts, i)
		if next == listClause {
			continue
		}
		if next <= current {
			a.giveUp()
			continue
		}
		found[current] = ts[start:i]
		current, start = next, i+keywords
	}
	found[current] = ts[start:]
	// These words show that a column with the name offset or window was taken for a keyword.
	if slices.Concat(found[windowClause], found[limitClause]).Contains("from", "or", "xor", "||") {
		a.giveUp()
	}
	return found
}

// clauseAt returns the clause that begins at i, or listClause if none does. keywords is the number
// of tokens to skip.
func clauseAt(ts sqltext.Tokens, i int) (clause, keywords int) {
	switch {
	case ts.Has(i, "from"):
		return fromClause, 1
	case ts.Has(i, "where"):
		return whereClause, 1
	case ts.Has(i, "group") && ts.Has(i+1, "by"):
		return groupClause, 2
	case ts.Has(i, "having"):
		return havingClause, 1
	case ts.Has(i, "window"):
		return windowClause, 1
	case ts.Has(i, "order") && ts.Has(i+1, "by"):
		return orderClause, 2
	case ts.Has(i, "limit", "offset", "fetch", "for"), ts.Has(i, "lock") && ts.Has(i+1, "in"):
		return limitClause, 0
	}
	return listClause, 0
}

// block analyzes the clauses of a SELECT.
func (a *analyzer) block(c clauses, outer *scope, within *context) *block {
	list := c[listClause].Skip("all", "distinct")
	b := &block{
		scope:      &scope{outer: outer},
		context:    &context{outer: within},
		list:       list.Split(","),
		aggregates: c[havingClause] != nil,
		hasRollup:  hasRollup(c[groupClause]),
		picksRows:  c[limitClause] != nil || list.Has(0, "on"),
	}
	if c[groupClause] != nil {
		b.groupBy = c[groupClause].Split(",")
	}
	for _, element := range b.list {
		if name, isAlias := aliasOf(element); isAlias {
			b.scope.aliases = append(b.scope.aliases, name)
		}
	}
	a.joins(c[fromClause], b, b.context, true)
	b.context.add(a.condition(c[whereClause], b, b.context))

	// The other clauses are evaluated for the rows that meet the conditions, or for an invented
	// one.
	results := &context{outer: b.context}
	for _, element := range b.list {
		a.require(element, b.scope)
		// An element t.* is left to [analyzer.expandStars].
		if _, rest := element.Dotted(); len(rest) != 2 || !rest.Has(0, ".") || !rest.Has(1, "*") {
			a.scan(element, b, results)
		}
	}
	if c[listClause].Has(0, "distinct", "distinctrow") || b.groupBy != nil || usesPositions(c[orderClause]) {
		a.expandStars(b)
	}
	for _, clause := range c[groupClause:] {
		a.scan(clause, b, results)
	}
	if b.mayInventRow() {
		results.outer = within
	}
	return b
}

// all returns the facts of the context and of those around it.
func (c *context) all() (facts []*fact) {
	for ; c != nil; c = c.outer {
		facts = append(facts, c.facts...)
	}
	return facts
}

func (c *context) add(facts []*fact) { c.facts = append(c.facts, facts...) }

// subquery analyzes a query whose columns the statement goes on to test. It returns the result of
// [analyzer.innerQuery], and a function for the block that has those columns, which gives nil if
// they lead to no table.
//
// A test of such a column usually narrows the rows inside as well. Under a limit it does not: in
//
//	SELECT * FROM (SELECT * FROM tasks ORDER BY due LIMIT 5) AS next WHERE team_id = 7
//
// a task of any team can displace one of team 7. The columns then belong to a second analysis of
// the query, whose uses stand for the rows that were picked and get no keys themselves.
func (a *analyzer) subquery(ts sqltext.Tokens, outer *scope, within *context) (*block, func() *block) {
	b := a.innerQuery(ts, outer, within)
	if b == nil || b.mayInventRow() {
		return b, func() *block { return nil }
	}
	if !b.picksRows {
		return b, func() *block { return b }
	}
	return b, sync.OnceValue(func() *block { return a.queryWithoutKeys(ts, outer, within) })
}

// queryWithoutKeys is [analyzer.innerQuery], but forgets the uses that it has recorded.
func (a *analyzer) queryWithoutKeys(ts sqltext.Tokens, outer *scope, within *context) *block {
	known := len(a.uses)
	b := a.innerQuery(ts, outer, within)
	a.uses = a.uses[:known]
	return b
}
