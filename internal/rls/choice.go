package rls

// choice is a value that depends on a condition, as with IF, CASE and coalesce. Rules cannot select
// a value, so a test of it is applied to both branches.
type choice struct{ condition, then, otherwise value }

// choose returns then if the condition is true, and otherwise if it is false or NULL.
func choose(condition, then, otherwise value) value {
	switch condition = condition.condition(); {
	case condition.isExactly(true):
		return then
	case condition.isExactly(false):
		return otherwise
	}
	size := then.branches + otherwise.branches + 1
	if size > maxBranches {
		fail("it has more than %d branches", maxBranches)
	}
	return value{kind: isChoice, sql: "a conditional value", choice: &choice{condition, then, otherwise}, branches: size}
}

// test returns the condition that the chosen value passes a test.
func (c *choice) test(passes func(value) value) value {
	then, otherwise := passes(c.then), passes(c.otherwise)
	return fromOutcomes(func(o outcome) value {
		a, b := then.when(o), otherwise.when(o)
		switch {
		case a.sql == b.sql:
			return a
		case a.sql == "TRUE":
			return or(c.condition, b)
		case b.sql == Closed:
			return both(c.condition, a)
		case b.sql == "TRUE":
			return or(c.condition.when(notTrue), a)
		}
		return or(both(c.condition, a), both(c.condition.when(notTrue), b))
	})
}

// caseExpression reads what follows CASE.
func (p *parser) caseExpression() value {
	if p.is("when") {
		return p.caseBranches(func(v value) value { return v })
	}
	subject := p.expression()
	return p.caseBranches(func(v value) value { return compare(subject, "=", v) })
}

func (p *parser) caseBranches(matches func(value) value) value {
	defer p.enter()()
	if p.accept("when") {
		condition := matches(p.expression())
		p.expect("then")
		then := p.expression()
		return choose(condition, then, p.caseBranches(matches))
	}
	v := null
	if p.accept("else") {
		v = p.expression()
	}
	p.expect("end")
	return v
}

func coalesce(v, fallback value) value {
	switch {
	case v.kind == isColumn && v.sub == nil && fallback.kind < isClaim:
		return value{kind: isColumn, sql: "coalesce(" + v.operand() + ", " + fallback.operand() + ")"}
	case fallback.isExactly(false):
		return is(v, isTrue)
	case fallback.isExactly(true):
		return is(v, notFalse)
	case v.kind == isArray && (fallback.text == "{}" || fallback.kind == isArray && fallback.sub == nil && len(fallback.items) == 0):
		return v // an array that may be NULL is partial, so it already counts as empty
	}
	return choose(isNull(v), fallback, v)
}
