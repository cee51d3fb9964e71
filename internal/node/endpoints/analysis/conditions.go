package analysis

import (
	"slices"
	"strings"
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
func (a *analyzer) condition(ts terms, b *block, within *context) []*fact {
	ts = ts.bare()
	if ts.contains("xor") || a.dialect.PipesAreOr && ts.contains("||") {
		a.scan(ts, b, within)
		return nil
	}
	if operands := ts.split("or"); len(operands) > 1 {
		or := &fact{kind: either}
		for _, operand := range operands {
			or.branches = append(or.branches, a.condition(operand, b, within))
		}
		if slices.ContainsFunc(or.branches, func(facts []*fact) bool { return len(facts) == 0 }) {
			return nil
		}
		return []*fact{or}
	}
	if operands := ts.split("and"); len(operands) > 1 {
		var facts []*fact
		for _, operand := range operands {
			facts = append(facts, a.condition(operand, b, within)...)
		}
		return facts
	}
	return a.predicate(ts, b, within)
}

// predicate is [analyzer.condition] for a condition without AND and OR.
func (a *analyzer) predicate(ts terms, b *block, within *context) []*fact {
	if isFalse(ts) {
		return []*fact{{kind: impossible}}
	}
	if ts.has(0, "exists") && ts[1:].isSubquery() {
		inner := a.innerQuery(ts[1].inner, b.scope, within)
		if inner == nil || inner.mayInventRow() {
			return nil
		}
		return inner.context.facts
	}
	sides := ts.split("=", "in")
	if len(sides) != 2 || sides[0].contains("not") {
		a.scan(ts, b, within)
		return nil
	}
	left, right := sides[0], sides[1]
	isIn := ts.has(len(left), "in")
	if isIn && right.isSubquery() && a.areColumns(left.tuple(), b.scope) {
		return a.inSubquery(left.tuple(), right[0].inner, b, within)
	}
	a.scan(ts, b, within)
	switch {
	case isIn && len(right) == 1 && right.has(0, "("):
		return a.inList(left.tuple(), right[0].inner.split(","), b.scope)
	case isIn:
		return nil
	case len(right) == 2 && right.has(0, "any"):
		return a.inArray(left, right[1].inner, b.scope)
	}
	return a.equalities(left.tuple(), right.tuple(), b.scope)
}

// isFalse recognizes what ORMs write for an empty list.
func isFalse(ts terms) bool {
	if len(ts) == 3 && ts[1].Is("=") {
		return slices.Contains([]string{"0 1", "1 0"}, ts[0].Raw+" "+ts[2].Raw)
	}
	return len(ts) == 1 && strings.EqualFold(ts[0].Raw, "false")
}

func (a *analyzer) areColumns(expressions []terms, s *scope) bool {
	return !slices.ContainsFunc(expressions, func(expression terms) bool {
		_, ok := a.column(expression, s)
		return !ok
	})
}

// equalities returns the facts of a = b, or of (a, b) = (c, d).
func (a *analyzer) equalities(left, right []terms, s *scope) (facts []*fact) {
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
func (a *analyzer) inList(left, list []terms, s *scope) (facts []*fact) {
	byColumn := make([][]terms, len(left))
	for _, element := range list {
		parts := element.tuple()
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
func (a *analyzer) inArray(left, array terms, s *scope) []*fact {
	if len(array) == 2 && array.has(0, "array") && array.has(1, "[") {
		return a.inList([]terms{left}, array[1].inner.split(","), s)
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
func (a *analyzer) inSubquery(left []terms, query terms, b *block, within *context) []*fact {
	compared := &context{outer: within}
	parsed, shown := a.subquery(query, b.scope, compared)
	a.expandStars(parsed)
	inner := shown()
	if inner == nil || len(inner.list) != len(left) {
		return nil
	}
	for i := range left {
		x, isColumn := a.column(left[i], b.scope)
		y, isReturned := a.returned(inner, inner.list[i])
		if isColumn && isReturned {
			compared.add([]*fact{{kind: joined, column: x, peer: y}})
		}
	}
	return compared.facts
}

// oneOf returns the fact that a column equals one of some expressions, if all are values.
func oneOf(c column, expressions []terms) []*fact {
	f := &fact{kind: listed, column: c}
	for _, expression := range expressions {
		if bare := expression.bare(); len(bare) == 1 && bare[0].Is("null") {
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
