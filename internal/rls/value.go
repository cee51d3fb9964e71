package rls

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/claims"
	"github.com/tidewire/tidewire/internal/survey"
)

type kind uint8

const (
	isCondition kind = iota
	isColumn         // or anything else that the database computes
	isString
	isConstant // a number, a typed literal or NULL
	isClaim
	isJSON // the token or a part of it
	isRole // auth.role()
	isArray
	isSet // the rows of a set-returning function
)

// precision says how a translated condition can differ from the original.
type precision uint8

const (
	exact   precision = iota
	unknown           // it may be NULL instead, as with a claim of an unexpected type
	partial           // it may be false instead, so it must not be negated
)

// value is a translated expression.
type value struct {
	kind      kind
	sql       string
	typ       string
	precision precision

	text  string     // of a string
	path  []string   // of a claim
	items []value    // of an array
	sub   *selection // of a scalar subquery or a set
	joins string     // AND or OR, if that is the outermost operator
	fixes []string   // columns that the condition compares with one value
}

func truth(b bool) value {
	if b {
		return value{sql: "TRUE"}
	}
	return value{sql: Closed}
}

func and(a, b value) value {
	v := join(a.condition(), "AND", b.condition(), "TRUE", Closed)
	v.fixes = slices.Concat(a.fixes, b.fixes)
	return v
}

func or(a, b value) value { return join(a.condition(), "OR", b.condition(), Closed, "TRUE") }

func join(a value, operator string, b value, neutral, decisive string) value {
	group := func(v value) string {
		if v.joins != "" && v.joins != operator {
			return "(" + v.sql + ")"
		}
		return v.sql
	}
	v := value{sql: group(a) + " " + operator + " " + group(b), joins: operator}
	switch {
	case a.sql == neutral, b.sql == decisive, a.sql == b.sql:
		v = b
	case b.sql == neutral, a.sql == decisive:
		v = a
	}
	v.precision = max(a.precision, b.precision)
	return v
}

func not(v value) value {
	if v = v.condition(); v.precision == partial {
		fail("the negation of %s could allow more than PostgreSQL does", v.sql)
	}
	return value{sql: "NOT (" + v.sql + ")", precision: v.precision}
}

// condition returns a boolean value as a condition.
func (v value) condition() value {
	switch {
	case v.kind == isCondition:
		return v
	case v.kind == isClaim:
		return compare(v, "=", truth(true))
	case v.kind == isColumn && v.sub != nil && v.sub.unique:
		return v.sub.holds(v.sub.result)
	}
	return value{sql: v.operand()}
}

// operand returns a value as one side of a comparison.
func (v value) operand() string {
	if v.kind > isClaim || v.precision != exact || v.kind == isCondition && v.sql != "TRUE" && v.sql != Closed {
		fail("this use of %s is not supported", v.sql)
	}
	return v.sql
}

func claim(path ...string) value {
	if slices.Contains([]string{"id", "exp", "iat", "jti", "nbf"}, path[0]) || slices.Contains(path, "") || path[0] == "sub" && len(path) > 1 {
		fail("the claim %q is not available to rules", strings.Join(path, "."))
	}
	if path[0] == "sub" {
		path = []string{"id"}
	}
	return value{kind: isClaim, sql: "$actor." + claims.FormatPath(path), path: path, typ: "text"}
}

// ambiguous matches text that Tidewire, unlike PostgreSQL, finds equal to a number or a boolean of
// another spelling.
var ambiguous = regexp.MustCompile(`^\s*(?i:[-+]?[\d._]+(e[-+]?\d+)?|t|tru?e?|f|fal?s?e?|y|yes?|no?|on|off?)\s*$`)

var numericTypes = []string{"smallint", "integer", "bigint", "numeric"}

func compare(a value, operator string, b value) value {
	equality := operator == "=" || operator == "<>"
	for _, sides := range [][2]value{{a, b}, {b, a}} {
		switch x, y := sides[0], sides[1]; {
		case x.kind == isRole && y.kind == isString && equality:
			roles := map[string]survey.Roles{"authenticated": survey.SignedIn, "anon": survey.Anonymous}[y.text]
			if operator == "<>" {
				roles ^= survey.Everyone
			}
			return roleTest(roles)
		case x.kind == isColumn && x.sub != nil && x.sub.unique && x.sub.result.kind == isColumn && operator == "=" && y.sub == nil:
			v := in(y, x.sub) // unlike a scalar subquery, this is maintained in memory
			v.precision = partial
			return v
		}
	}
	v := value{sql: a.operand() + " " + operator + " " + b.operand()}
	for _, sides := range [][2]value{{a, b}, {b, a}} {
		switch x, y := sides[0], sides[1]; {
		case x.kind == isColumn && y.kind != isColumn && operator == "=":
			v.fixes = []string{x.sql}
		case x.kind == isColumn:
		case y.kind == isColumn:
			v.precision = x.claimPrecision()
		case !equality && !slices.Contains(numericTypes, x.typ), x.kind == isClaim && y.kind == isClaim,
			x.kind == isClaim && x.path[0] != "id" && y.kind == isString && (x.typ != "text" || ambiguous.MatchString(y.text) && y.text != "true" && y.text != "false"):
			fail("%s could compare differently than in PostgreSQL", v.sql)
		case x.kind == isClaim && x.path[0] != "id":
			v.precision = unknown
		}
	}
	return v
}

// claimPrecision accounts for the claims that Supabase gives even to anonymous requests.
func (v value) claimPrecision() precision {
	if v.kind == isClaim && slices.Contains([]string{"role", "iss", "ref"}, v.path[0]) {
		return unknown
	}
	return exact
}

// among translates IN and = ANY over a list.
func among(v value, items []value) value {
	out, texts := truth(false), []string{}
	for _, item := range items {
		out = or(out, compare(v, "=", item))
		if item.kind == isString || item.kind == isConstant {
			texts = append(texts, item.sql)
		}
	}
	if v.kind == isColumn && v.sub == nil && len(texts) == len(items) && len(items) > 1 {
		return value{sql: v.sql + " IN (" + strings.Join(texts, ", ") + ")"}
	}
	return out
}

var (
	typeAliases = map[string]string{
		"character varying": "text", "varchar": "text", "int": "integer", "int2": "smallint", "int4": "integer", "int8": "bigint", "bool": "boolean",
		"timestamp with time zone": "timestamptz", "timestamp without time zone": "timestamp",
	}
	typeModifier = regexp.MustCompile(`\(.*\)|"`)
)

func canonicalType(name string) string {
	if name = typeModifier.ReplaceAllString(name, ""); typeAliases[name] != "" {
		return typeAliases[name]
	}
	return name
}

// cast drops the casts that change nothing, so that conditions stay routable.
func (p *parser) cast(v value, typ string) value {
	numeric := slices.Contains(numericTypes, typ)
	enum := slices.Contains(p.db.Enums, typ) || slices.Contains(p.db.Enums, "public."+typ)
	switch {
	case v.typ == typ, v.sql == "NULL", v.kind == isCondition && typ == "boolean":
	case v.kind == isJSON && (typ == "json" || typ == "jsonb"):
	case v.kind == isArray && strings.HasSuffix(typ, "[]"):
		v.items = slices.Clone(v.items)
		for i := range v.items {
			v.items[i] = p.cast(v.items[i], strings.TrimSuffix(typ, "[]"))
		}
	case v.kind == isClaim && v.typ == "text" && (numeric || typ == "uuid" || typ == "boolean"):
	case v.kind == isClaim && v.typ == "uuid" && v.path[0] == "id" && typ == "text":
	case v.kind == isString && (typ == "text" || typ == "jsonb" || enum || typ == "uuid" && v.text == strings.ToLower(v.text)):
	case v.kind == isString && numeric && number.MatchString(v.text):
		v.kind, v.sql = isConstant, v.text
	case v.kind == isString && slices.Contains([]string{"date", "timestamp", "timestamptz"}, typ):
		v.kind, v.sql = isConstant, strings.ToUpper(typ)+" "+literal(v.text)
	case slices.Contains(numericTypes, v.typ) && slices.Index(numericTypes, v.typ) < slices.Index(numericTypes, typ):
	case v.kind == isColumn && slices.Contains([]string{"text", "uuid", "boolean", "integer", "bigint", "numeric"}, typ):
		v.sql, v.sub = "CAST("+v.operand()+" AS "+strings.Replace(typ, "integer", "int", 1)+")", nil
	default:
		fail("the cast of %s to %s is not supported", v.sql, typ)
	}
	v.typ = typ
	return v
}
