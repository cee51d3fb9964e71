package rls

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// ambiguous matches text that Tidewire, unlike PostgreSQL, finds equal to a number or a boolean of
// another spelling.
var ambiguous = regexp.MustCompile(`^\s*(?i:[-+]?[\d._]+(e[-+]?\d+)?|t|tru?e?|f|fal?s?e?|y|yes?|no?|on|off?)\s*$`)

var mirrored = map[string]string{"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

func compare(a value, operator string, b value) value {
	checkTypes(a, b)
	if v, ok := rewrite(a, operator, b); ok {
		return v
	}
	if mirror, ok := mirrored[operator]; ok {
		if v, ok := rewrite(b, mirror, a); ok {
			return v
		}
	}
	if a.kind == isClock || b.kind == isClock {
		return compareWithClock(a, operator, b)
	}
	equality := operator == "=" || operator == "<>"
	v := value{sql: a.operand() + " " + operator + " " + b.operand()}
	for _, sides := range [][2]value{{a, b}, {b, a}} {
		switch x, y := sides[0], sides[1]; {
		case x.kind == isColumn:
			// A column of another table is constant wherever x's table is the only one in FROM.
			if operator == "=" && (y.kind != isColumn || y.parameter || y.alias != "" && y.alias != x.alias) {
				v.fixes = append(v.fixes, x.sql)
			}
		case y.kind == isColumn:
			v.precision = x.claimPrecision()
		case !equality && !slices.Contains(numericTypes, x.typ), x.kind == isClaim && y.kind == isClaim,
			x.kind == isClaim && x.path[0] != "id" && y.kind == isString && (x.typ != "text" || !x.textual && ambiguous.MatchString(y.text) && y.text != "true" && y.text != "false"):
			fail("%s could compare differently than in PostgreSQL", v.sql)
		case x.kind == isClaim && (x.path[0] != "id" || x.blank):
			v.precision = unknown
		}
	}
	return nullWith(v, a, b)
}

// rewrite translates the comparisons that do not keep their form, by the kind of the left side.
func rewrite(x value, operator string, y value) (v value, ok bool) {
	equality := operator == "=" || operator == "<>"
	again := func(x value) value { return compare(x, operator, y) }
	switch {
	case x.sql == null.sql:
		return nullCondition(), true
	case x.kind == isChoice:
		return x.choice.test(again), true
	case x.kind == isCondition && equality && (y.isExactly(true) || y.isExactly(false)):
		if y.isExactly(operator == "=") {
			return x, true
		}
		return not(x), true
	case x.kind == isRole && y.kind == isString && equality:
		if x.decides != nil && !x.decides(y.text) {
			fail("auth.role() is compared with %s, which only a token's own claim can be", y.sql)
		}
		roles := map[string]survey.Roles{"authenticated": survey.SignedIn, "anon": survey.Anonymous}[y.text]
		if operator == "<>" {
			roles ^= survey.Everyone
		}
		return roleTest(roles), true
	case x.kind == isString && y.kind == isString && equality && (x.enum || y.enum || x.typ == "text" || y.typ == "text"):
		return truth((x.text == y.text) == (operator == "=")), true
	case x.kind == isConstant && y.kind == isConstant:
		return compareIntegers(x, operator, y)
	case x.kind == isCount && y.kind != isChoice:
		return compareCount(x.sub, operator, y), true
	case x.isLookup() && (y.independent() || y.parameter && y.kind != isColumn):
		return x.sub.test(again), true
	case x.isLookup() && x.sub.result.kind == isColumn && operator == "=" && y.kind == isColumn && y.sub == nil:
		v = in(y, x.sub) // unlike a scalar subquery, this is maintained in memory
		v.precision = partial
		v.falseForNull = false
		return v, true
	}
	return value{}, false
}

func compareIntegers(x value, operator string, y value) (v value, ok bool) {
	a, errA := strconv.Atoi(x.sql)
	b, errB := strconv.Atoi(y.sql)
	holding := [...][]string{{"<", "<=", "<>"}, {"=", "<=", ">="}, {">", ">=", "<>"}}[cmp.Compare(a, b)+1]
	return truth(slices.Contains(holding, operator)), errA == nil && errB == nil
}

// compareCount prefers EXISTS, which is maintained in memory.
func compareCount(rows *selection, operator string, y value) value {
	switch operator + " " + y.sql {
	case "> 0", ">= 1", "<> 0":
		return rows.exists()
	case "= 0", "< 1", "<= 0":
		return not(rows.exists())
	}
	return compare(value{kind: isColumn, sql: rows.sql("count(*)"), typ: "bigint", precision: rows.precision()}, operator, y)
}

// checkTypes rejects a comparison for which PostgreSQL has no operator. In the body of a function,
// PostgreSQL finds that only when the statement runs, and a translation would do what was meant.
func checkTypes(a, b value) {
	family := func(v value) string {
		switch {
		case slices.Contains(numericTypes, v.typ):
			return "numeric"
		case v.enum, v.typ == "text", v.typ == "uuid", v.typ == "boolean":
			return v.typ
		}
		return ""
	}
	if x, y := family(a), family(b); x != "" && y != "" && x != y {
		fail("PostgreSQL cannot compare %s (%s) with %s (%s)", a.sql, a.typ, b.sql, b.typ)
	}
}

// among translates IN and = ANY over a list.
func among(v value, items []value) value {
	constant := !slices.ContainsFunc(items, func(item value) bool { return !item.independent() })
	if v.isLookup() && constant {
		return v.sub.test(func(v value) value { return among(v, items) })
	}
	var tests []value
	var texts []string
	for _, item := range items {
		tests = append(tests, compare(v, "=", item))
		if item.kind == isString || item.kind == isConstant && item.sql != null.sql {
			texts = append(texts, item.sql)
		}
	}
	if v.kind == isColumn && v.sub == nil && len(texts) == len(items) && len(items) > 1 {
		return nullWith(value{sql: v.sql + " IN (" + strings.Join(texts, ", ") + ")"}, v)
	}
	out := truth(false)
	for _, test := range tests {
		out = or(out, test)
	}
	return out
}
