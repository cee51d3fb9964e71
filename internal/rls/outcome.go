package rls

import (
	"slices"
	"strings"
)

// A condition is true, false or NULL. IF, CASE and coalesce tell NULL from false, and rules have no
// such construct. So a condition can give, for each outcome, another one that is true for exactly
// that outcome. For a = b and notTrue, that is a IS NULL OR b IS NULL OR NOT (a = b).
//
// Such a condition is only ever joined by AND and OR, or tested in EXISTS. If it fails to hold, as
// with a claim of an unexpected type, access becomes narrower and never wider.

// outcome is a set of truth values.
type outcome uint8

const (
	isTrue outcome = iota
	isFalse
	notTrue
	notFalse
)

// swapped exchanges true and false, as NOT does.
func (o outcome) swapped() outcome { return [...]outcome{isFalse, isTrue, notFalse, notTrue}[o] }

// complement returns the other truth values.
func (o outcome) complement() outcome { return [...]outcome{notTrue, notFalse, isTrue, isFalse}[o] }

func (o outcome) hasTrue() bool { return o == isTrue || o == notFalse }
func (o outcome) hasNull() bool { return o == notTrue || o == notFalse }

// when returns a condition that is true if v has the outcome. It must not be negated.
func (v value) when(o outcome) value {
	switch v = v.condition(); {
	case o == isTrue, v.total && o == notFalse:
		return v
	case v.total, o == isFalse && v.precision != partial:
		return negation(v)
	case v.outcomes == nil:
		fail("the negation of %s could allow more than PostgreSQL does", v.sql)
	}
	return v.outcomes(o)
}

// once remembers the results of f. Without that, a variable that is used twice in each of n
// assignments would take 2^n steps.
func once(f func(outcome) value) func(outcome) value {
	known := map[outcome]value{}
	return func(o outcome) value {
		if _, ok := known[o]; !ok {
			known[o] = f(o)
		}
		return known[o]
	}
}

// fromOutcomes returns the condition that has the given outcomes.
func fromOutcomes(f func(outcome) value) value {
	f = once(f)
	v := f(isTrue)
	if v.sql == "TRUE" {
		return truth(true)
	}
	return value{sql: v.sql, precision: partial, joins: v.joins, terms: v.terms, nonNull: v.nonNull, outcomes: f}
}

func truth(b bool) value {
	if b {
		return value{sql: "TRUE", total: true}
	}
	return value{sql: Closed, total: true}
}

// isExactly reports whether a value is the constant TRUE or FALSE.
func (v value) isExactly(b bool) bool { return v.total && v.sql == truth(b).sql }

var null = value{kind: isConstant, sql: "NULL"}

func nullCondition() value {
	v := fromOutcomes(func(o outcome) value { return truth(o.hasNull()) })
	v.falseForNull = true
	return v
}

// isTrueAlike reports whether a condition is true exactly if the original is.
func (v value) isTrueAlike() bool { return v.precision == exact || v.falseForNull }

// asFilter returns a condition for WHERE or ON, which do not tell false from NULL.
func (v value) asFilter() value {
	switch v = v.condition(); {
	case !v.falseForNull:
	case v.sql == Closed:
		return truth(false)
	default:
		v.precision = exact
	}
	return v
}

// nullWith completes a test that is NULL exactly if one of its operands is.
func nullWith(test value, operands ...value) value {
	plain := test
	test.outcomes = func(o outcome) value {
		v := truth(false)
		for _, operand := range operands {
			v = or(v, isNull(operand))
		}
		if o == notFalse {
			return or(v, plain)
		}
		return or(v, negation(plain))
	}
	for _, operand := range operands {
		test.nonNull = append(test.nonNull, operand.sql)
	}
	return test
}

func isNull(v value) value {
	switch {
	case v.sql == null.sql:
		return truth(true)
	case v.kind == isChoice:
		return v.choice.test(isNull)
	case v.isLookup():
		return v.sub.test(isNull)
	case v.total, v.kind == isArray && v.sub == nil, slices.Contains([]kind{isString, isConstant, isRole, isClock, isCount}, v.kind):
		return truth(false)
	case v.kind == isCondition:
		return and(is(v, notTrue), is(v, notFalse))
	case v.claimPrecision() != exact:
		fail("whether %s is NULL could differ in PostgreSQL", v.sql)
	}
	return value{sql: v.operand() + " IS NULL", opposite: v.sql + " IS NOT NULL", total: true}
}

// is translates IS TRUE, IS FALSE, IS NOT TRUE and IS NOT FALSE.
func is(v value, tested outcome) value {
	if v.kind == isColumn && v.sub == nil {
		return value{sql: v.operand() + [...]string{" IS TRUE", " IS FALSE", " IS NOT TRUE", " IS NOT FALSE"}[tested], total: true}
	}
	if v = v.condition(); v.total {
		return v.when(tested)
	}
	return fromOutcomes(func(o outcome) value {
		if o.hasTrue() {
			return v.when(tested)
		}
		return v.when(tested.complement())
	})
}

func not(v value) value {
	v = v.condition()
	swapped := func(o outcome) value { return v.when(o.swapped()) }
	if v.precision == partial {
		return fromOutcomes(swapped)
	}
	n := negation(v)
	n.outcomes = swapped
	return n
}

// negation is NOT for a condition that is not partial.
func negation(v value) value {
	switch {
	case v.isExactly(true), v.isExactly(false):
		return truth(v.isExactly(false))
	case v.opposite != "":
		return value{sql: v.opposite, opposite: v.sql, total: true}
	}
	return value{sql: "NOT (" + v.sql + ")", precision: v.precision, total: v.total}
}

func and(a, b value) value {
	a, b = a.condition(), b.condition()
	v := join(a, "AND", b, false)
	v.fixes, v.nonNull = union(a.fixes, b.fixes), union(a.nonNull, b.nonNull)
	v.outcomes = once(func(o outcome) value {
		if o.hasTrue() {
			return and(a.when(o), b.when(o))
		}
		return or(a.when(o), b.when(o))
	})
	return v
}

func or(a, b value) value {
	a, b = a.condition(), b.condition()
	switch {
	case a.isExactly(false):
		return b
	case b.isExactly(false):
		return a
	}
	v := join(a, "OR", b, true)
	v.nonNull = slices.DeleteFunc(slices.Clone(a.nonNull), func(operand string) bool { return !slices.Contains(b.nonNull, operand) })
	v.outcomes = once(func(o outcome) value {
		if o.hasTrue() {
			return or(a.when(o), b.when(o))
		}
		return and(a.when(o), b.when(o))
	})
	return v
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// termsOf returns the conditions that an operator joins in v.
func (v value) termsOf(operator string) []value {
	if v.joins == operator {
		return v.terms
	}
	return []value{v}
}

// join leaves out repeated terms and constants. One term that is decisive decides the result.
func join(a value, operator string, b value, decisive bool) value {
	if a.isExactly(decisive) || b.isExactly(decisive) {
		return truth(decisive)
	}
	v := value{precision: max(a.precision, b.precision), total: a.total && b.total}
	v.falseForNull = v.precision == partial && a.isTrueAlike() && b.isTrueAlike()
	var texts []string
	seen := map[string]bool{}
	for _, term := range slices.Concat(a.termsOf(operator), b.termsOf(operator)) {
		text := term.sql
		if term.joins != "" {
			text = "(" + text + ")"
		}
		switch {
		case text == truth(decisive).sql, seen[term.opposite]:
			v.sql, v.terms = truth(decisive).sql, nil
			return v
		case text != truth(!decisive).sql && !seen[text]:
			seen[text] = true
			texts, v.terms = append(texts, text), append(v.terms, term)
		}
	}
	switch len(texts) {
	case 0:
		v.sql = truth(!decisive).sql
	case 1:
		only := v.terms[0]
		v.sql, v.joins, v.terms = only.sql, only.joins, only.terms
		if v.total {
			v.opposite = only.opposite
		}
	default:
		v.sql, v.joins = strings.Join(texts, " "+operator+" "), operator
	}
	if len(v.sql) > maxBytes {
		fail("it is too large")
	}
	return v
}

// both is [and] for a result that is not negated. It drops x IS NOT NULL beside a comparison of x.
func both(a, b value) value {
	all, v := and(a, b), truth(true)
	for _, term := range all.termsOf("AND") {
		if !slices.ContainsFunc(all.nonNull, func(operand string) bool { return term.sql == operand+" IS NOT NULL" }) {
			v = and(v, term)
		}
	}
	v.precision, v.total, v.nonNull = all.precision, all.total, all.nonNull
	v.falseForNull = all.falseForNull
	return v
}
