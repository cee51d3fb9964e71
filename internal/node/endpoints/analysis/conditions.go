package analysis

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// fact is true of each row for which a condition is true. A fact never holds of NULL, so it also
// shows that the outer joins of its columns have found a row.
type fact struct {
	kind         factKind
	column, peer column
	values       []value
	branches     [][]*fact
}

type factKind uint8

const (
	impossible factKind = iota // No row meets the condition.
	joined                     // column equals peer.
	listed                     // column equals one of values.
	either                     // All facts of one of branches hold.
)

// condition returns the facts that follow from a condition of WHERE or ON. It also analyzes the
// subqueries in the condition, which matter only within a context.
func (a *analyzer) condition(ts sqltext.Tokens, b *block, within *context) []*fact {
	ts = unwrap(ts)
	a.spendOn(ts)
	if ts.Contains("xor") || a.dialect.PipesAreOr && ts.Contains("||") {
		a.scan(ts, b, within)
		return nil
	}
	if operands := ts.Split("or"); len(operands) > 1 {
		var branches [][]*fact
		for _, operand := range operands {
			branches = append(branches, a.condition(operand, b, within))
		}
		return eitherOf(branches)
	}
	if operands := ts.Split("and"); len(operands) > 1 {
		var facts []*fact
		for _, operand := range operands {
			facts = append(facts, a.condition(operand, b, within)...)
		}
		return facts
	}
	return a.predicate(ts, b, within)
}

// eitherOf returns the facts of an OR, from those of its branches.
func eitherOf(branches [][]*fact) []*fact {
	branches = slices.DeleteFunc(branches, isImpossible)
	switch {
	case len(branches) == 0:
		return []*fact{{kind: impossible}}
	case len(branches) == 1:
		return branches[0]
	case slices.ContainsFunc(branches, func(facts []*fact) bool { return len(facts) == 0 }):
		return nil
	}
	return []*fact{{kind: either, branches: branches}}
}

func isImpossible(facts []*fact) bool {
	return slices.ContainsFunc(facts, func(f *fact) bool { return f.kind == impossible })
}

// predicate is [analyzer.condition] for a condition without AND and OR.
func (a *analyzer) predicate(ts sqltext.Tokens, b *block, within *context) []*fact {
	if isFalse(ts) || a.isRuledOut(ts) {
		return []*fact{{kind: impossible}}
	}
	if ts.Has(0, "exists") && isSubquery(ts[1:]) {
		inner := a.innerQuery(ts[1].Inner(), b.scope, within)
		if inner == nil || inner.mayInventRow() {
			return nil
		}
		return inner.context.facts
	}
	sides := ts.Split("=", "in")
	if len(sides) != 2 || sides[0].Contains("not") {
		a.scan(ts, b, within)
		return a.truthOf(ts, b.scope)
	}
	left, right := sides[0], sides[1]
	a.require(left, b.scope)
	isIn := ts.Has(len(left), "in")
	comparesQuery := isSubquery(right) && a.areColumns(tupleOf(left), b.scope)
	if comparesQuery && isIn {
		a.scan(left, b, within)
		return a.inSubquery(tupleOf(left), right[0].Inner(), b, within)
	}
	a.scan(ts, b, within)
	switch {
	case comparesQuery: // Any row may displace the one that it returns, as under a limit.
		return a.compared(tupleOf(left), a.queryWithoutKeys(right[0].Inner(), b.scope, within), b.scope)
	case isIn && len(right) == 1 && right.Has(0, "("):
		return a.inList(tupleOf(left), right[0].Inner().Split(","), b.scope)
	case isIn:
		return nil
	case len(right) == 2 && right.Has(0, "any"):
		return a.inArray(left, right[1].Inner(), b.scope)
	case isCaseCall(unwrap(left)):
		return a.caseless(unwrap(left)[1].Inner(), unwrap(right), b.scope)
	}
	return a.equalities(tupleOf(left), tupleOf(right), b.scope)
}

// isFalse recognizes what ORMs write for an empty list.
func isFalse(ts sqltext.Tokens) bool {
	if len(ts) == 3 && ts[1].Is("=") {
		return slices.Contains([]string{"0 1", "1 0"}, ts[0].Raw+" "+ts[2].Raw)
	}
	return len(ts) == 1 && strings.EqualFold(ts[0].Raw, "false")
}

// isRuledOut recognizes $1 IS NULL for a parameter that is known to have a value.
func (a *analyzer) isRuledOut(ts sqltext.Tokens) bool {
	operand, rest := ts.Cut("is")
	if len(rest) != 1 || !rest.Has(0, "null") {
		return false
	}
	v, ok := valueOf(operand)
	if !ok || v.param == 0 || v.isConverted && !a.dialect.TypedParams { // That cast may give NULL.
		return false
	}
	a.optional = append(a.optional, v.param)
	return a.notNull[v.param]
}

// truthOf returns the fact of a boolean column that stands alone, or after NOT.
func (a *analyzer) truthOf(ts sqltext.Tokens, s *scope) []*fact {
	isTrue := !ts.Has(0, "not")
	if !isTrue {
		ts = ts[1:]
	}
	c, ok := a.column(ts, s)
	if !ok || familyOf(c.described().Type) != booleans {
		return nil
	}
	return []*fact{{kind: listed, column: c, values: []value{{literal: isTrue}}}}
}

func isCaseCall(ts sqltext.Tokens) bool {
	return len(ts) == 2 && ts.Has(0, "lower", "upper") && ts.Has(1, "(")
}

// caseless returns the fact of lower(a) = $1, or of upper(a::text) = upper($1).
func (a *analyzer) caseless(argument, other sqltext.Tokens, s *scope) []*fact {
	if uncast, typeName := argument.Cut("::"); len(typeName) == 1 && typeName.Has(0, "text") {
		argument = uncast
	}
	if isCaseCall(other) {
		other = other[1].Inner()
	}
	c, isColumn := a.column(argument, s)
	v, isValue := valueOf(other)
	if !isColumn || !isValue || familyOf(c.described().Type) != texts || !v.fits(c) {
		return nil
	}
	v.needsASCII = true
	return []*fact{{kind: listed, column: c, values: []value{v}}}
}

func (a *analyzer) areColumns(expressions []sqltext.Tokens, s *scope) bool {
	return !slices.ContainsFunc(expressions, func(expression sqltext.Tokens) bool {
		_, ok := a.column(expression, s)
		return !ok
	})
}

// equalities returns the facts of a = b, or of (a, b) = (c, d).
func (a *analyzer) equalities(left, right []sqltext.Tokens, s *scope) (facts []*fact) {
	if len(left) != len(right) {
		return nil
	}
	for i := range left {
		x, isLeftColumn := a.column(left[i], s)
		y, isRightColumn := a.column(right[i], s)
		switch {
		case isLeftColumn && isRightColumn:
			facts = append(facts, &fact{kind: joined, column: x, peer: y})
		case isLeftColumn:
			facts = append(facts, oneOf(x, right[i:i+1])...)
		case isRightColumn:
			facts = append(facts, oneOf(y, left[i:i+1])...)
		}
	}
	return facts
}

// inList returns the facts of a IN (1, 2), or of (a, b) IN ((1, 2), (3, 4)).
func (a *analyzer) inList(left, list []sqltext.Tokens, s *scope) (facts []*fact) {
	byColumn := make([][]sqltext.Tokens, len(left))
	for _, element := range list {
		parts := tupleOf(element)
		if len(parts) != len(left) {
			return nil
		}
		for i, part := range parts {
			byColumn[i] = append(byColumn[i], part)
		}
	}
	for i := range left {
		if c, ok := a.column(left[i], s); ok {
			facts = append(facts, oneOf(c, byColumn[i])...)
		}
	}
	return facts
}

// inArray returns the facts of a = ANY($1), or of a = ANY(ARRAY[1, 2]).
func (a *analyzer) inArray(left, array sqltext.Tokens, s *scope) []*fact {
	if len(array) == 2 && array.Has(0, "array") && array.Has(1, "[") {
		return a.inList([]sqltext.Tokens{left}, array[1].Inner().Split(","), s)
	}
	c, isColumn := a.column(left, s)
	v, isValue := valueOf(array)
	if !isColumn || !isValue || !v.fits(c) {
		return nil
	}
	v.isArray = true
	return []*fact{{kind: listed, column: c, values: []value{v}}}
}

// inSubquery returns the facts of a IN (SELECT b …). They also narrow the rows of the subquery,
// because a row with another value cannot make the condition true.
func (a *analyzer) inSubquery(left []sqltext.Tokens, query sqltext.Tokens, b *block, within *context) []*fact {
	if operands := unionOf(query); operands != nil {
		var branches [][]*fact
		for _, operand := range operands {
			branches = append(branches, a.inSubquery(left, operand, b, within))
		}
		return eitherOf(branches)
	}
	narrowed := &context{outer: within}
	parsed, shown := a.subquery(query, b.scope, narrowed)
	a.expandStars(parsed)
	narrowed.add(a.compared(left, shown(), b.scope))
	return narrowed.facts
}

// unionOf returns the operands of a UNION, or nil unless the query keeps all their rows.
func unionOf(query sqltext.Tokens) []sqltext.Tokens {
	operands := query.Split("union")
	if len(operands) == 1 || query.Contains("with", "intersect", "except", "limit", "offset", "fetch") {
		return nil
	}
	for i, operand := range operands {
		operands[i] = operand.Skip("all", "distinct")
		if isSubquery(operands[i]) {
			operands[i] = operands[i][0].Inner()
		}
	}
	return operands
}

// compared returns the facts that some columns equal those which a block returns. It may be nil.
func (a *analyzer) compared(left []sqltext.Tokens, inner *block, s *scope) (facts []*fact) {
	if inner == nil || inner.mayInventRow() || len(inner.list) != len(left) {
		return nil
	}
	for i := range left {
		x, isColumn := a.column(left[i], s)
		y, isReturned := a.returned(inner, inner.list[i])
		if isColumn && isReturned {
			facts = append(facts, &fact{kind: joined, column: x, peer: y})
		}
	}
	return facts
}

// oneOf returns the fact that a column equals one of some expressions, if all are values.
func oneOf(c column, expressions []sqltext.Tokens) []*fact {
	f := &fact{kind: listed, column: c}
	for _, expression := range expressions {
		if bare := unwrap(expression); len(bare) == 1 && bare[0].Is("null") {
			continue
		}
		v, ok := valueOf(expression)
		if !ok || !v.fits(c) {
			return nil
		}
		f.values = append(f.values, v)
	}
	if f.values == nil {
		return []*fact{{kind: impossible}}
	}
	return []*fact{f}
}
