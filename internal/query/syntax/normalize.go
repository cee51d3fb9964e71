package syntax

// Normalize returns a condition, or its negation, with NOT moved into the tests and each test in
// its simplest form. It does not enter subqueries, and does not tell unknown from false.
func Normalize(e Expr, negate bool) Expr {
	switch e := e.(type) {
	case Logical:
		if e.Truth {
			return Normalize(e.Args[1], negate)
		}
		if e.Op == "not" {
			return Normalize(e.Args[0], !negate)
		}
		joined := Logical{Op: e.Op}
		if negate {
			joined.Op = map[string]string{"and": "or", "or": "and"}[e.Op]
		}
		for _, arg := range e.Args {
			joined.Args = append(joined.Args, Normalize(arg, negate))
		}
		return joined
	case Test:
		e.Not = e.Not != negate
		return normalizeTest(e)
	}
	return nil
}

func normalizeTest(t Test) Expr {
	switch {
	case t.Op == "between":
		low := Test{Left: t.Left, Op: ">=", Args: t.Args[:1]}
		high := Test{Left: t.Left, Op: "<=", Args: t.Args[1:]}
		return Normalize(Logical{Op: "and", Args: []Expr{low, high}}, t.Not)
	case t.Op == "" && t.Not && t.Left.Kind == IsTrue:
		return Test{Left: Operand{Kind: IsFalse, Text: "false"}}
	case t.Op == "" && t.Not && t.Left.Kind == IsFalse:
		return Test{Left: Operand{Kind: IsTrue, Text: "true"}}
	case t.Op == "in" && !t.List && len(t.Args) == 1:
		t.Op = "="
	}
	return countAsExists(t)
}

var (
	// mirrored has the operator that holds when the sides of a comparison are swapped.
	mirrored = map[string]string{"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
	// meansNoRows has the comparisons of a count that ask only whether there are rows.
	meansNoRows = map[string]bool{"= 0": true, "<= 0": true, "< 1": true, "<> 0": false, "> 0": false, ">= 1": false}
)

// countAsExists returns the EXISTS that a comparison of count(*) amounts to, or else the test.
func countAsExists(t Test) Test {
	if mirrored[t.Op] == "" {
		return t
	}
	count, number := t.Left, t.Args[0]
	op := t.Op
	if count.Kind == IsNumber {
		count, number = number, count
		op = mirrored[op]
	}
	none, known := meansNoRows[op+" "+number.Text]
	if !known || number.Kind != IsNumber || !count.Calls("select") {
		return t
	}
	s := count.Call.Scalar
	if s.Aggregate != "count" || s.Result != nil {
		return t
	}
	return Test{Op: "exists", Not: t.Not != none, Selects: []*Selection{s}}
}
