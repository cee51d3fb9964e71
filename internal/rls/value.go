package rls

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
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
	isChoice
	isCount // count(*) over sub
	isClock
	isNonEmpty // nullif(claim, ''), which is a claim again once it is cast to a type without ''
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

	text      string     // of a string
	items     []value    // of an array
	sub       *selection // of a scalar subquery, a set or an aggregate
	enum      bool       // typ is an enum
	parameter bool       // it is an argument of the enclosing rule

	// Of a claim or a setting.
	path   []string
	fields map[string]any // the members of a setting that is a JSON object
	blank  bool           // PostgreSQL has an empty string if the claim is missing
	// textual means that a number or a boolean arrives as its text. See [Options.Token].
	textual bool

	// Of auth.role(): see [Options.DecidesRole].
	decides func(role string) bool

	// Of a plain column: the alias of its table, and its name with that alias.
	alias, qualified string

	// Of a choice.
	choice   *choice
	branches int

	// Of a condition.
	joins        string              // AND or OR, if that is the outermost operator
	terms        []value             // that it joins
	total        bool                // it is exact, and never NULL
	falseForNull bool                // it is partial only because it may be false in place of NULL
	opposite     string              // its negation, if that needs no NOT
	fixes        []string            // columns that it compares with one value
	nonNull      []string            // operands that are not NULL if it is true
	outcomes     func(outcome) value // see [value.when]; nil if they are unknown
}

// condition returns a boolean value as a condition.
func (v value) condition() value {
	switch {
	case v.kind == isCondition:
		return v
	case v.sql == null.sql:
		return nullCondition()
	case v.kind == isClaim:
		return compare(v, "=", truth(true))
	case v.kind == isChoice:
		return v.choice.test(value.condition)
	case v.isLookup():
		return v.sub.test(value.condition)
	}
	return nullWith(value{sql: v.operand()}, v)
}

// isLookup reports whether a value is a subquery that has at most one value.
func (v value) isLookup() bool { return v.kind == isColumn && v.sub != nil && v.sub.hasOneValue() }

// operand returns a value as one side of a comparison.
func (v value) operand() string {
	if v.kind > isClaim || v.precision != exact || v.kind == isCondition && v.sql != "TRUE" && v.sql != Closed {
		fail("this use of %s is not supported", v.sql)
	}
	return v.sql
}

var numericTypes = []string{"smallint", "integer", "bigint", "numeric"}

// claimPrecision accounts for the claims that Supabase gives even to anonymous requests, and for
// settings that are empty in place of NULL.
func (v value) claimPrecision() precision {
	if v.kind == isClaim && (v.blank || slices.Contains([]string{"role", "iss", "ref"}, v.path[0])) {
		return unknown
	}
	return exact
}

var (
	typeAliases = map[string]string{
		"character varying": "text", "varchar": "text", "int": "integer", "int2": "smallint", "int4": "integer", "int8": "bigint", "bool": "boolean",
		"timestamp with time zone": "timestamptz", "timestamp without time zone": "timestamp",
	}
	typeModifier = regexp.MustCompile(`\(.*\)|"`)
)

func canonicalType(name string) string {
	name = strings.TrimPrefix(typeModifier.ReplaceAllString(name, ""), "public.")
	if element, ok := strings.CutSuffix(name, "[]"); ok {
		return canonicalType(element) + "[]"
	}
	if typeAliases[name] != "" {
		return typeAliases[name]
	}
	return name
}

func (p *parser) isEnum(typ string) bool {
	return slices.Contains(p.db.Enums, typ) || slices.Contains(p.db.Enums, "public."+typ)
}

// plainArray matches an array literal whose elements need no quotes.
var plainArray = regexp.MustCompile(`^\{([\w.-]+(,[\w.-]+)*)?\}$`)

// fixedTime matches the literals of times that, unlike 'now' and 'today', always mean the same.
var fixedTime = regexp.MustCompile(`^(\d|-?infinity$)`)

// cast drops the casts that change nothing, so that conditions stay routable.
func (p *parser) cast(v value, typ string) value {
	numeric := slices.Contains(numericTypes, typ)
	enum := p.isEnum(typ)
	switch {
	case v.typ == typ, v.sql == "NULL", v.kind == isCondition && typ == "boolean":
	case v.kind == isChoice:
		return choose(v.choice.condition, p.cast(v.choice.then, typ), p.cast(v.choice.otherwise, typ))
	case v.isLookup():
		s := *v.sub
		s.result = p.cast(s.result, typ)
		return s.scalar()
	case v.kind == isCount && numeric, v.kind == isClock && typ == "timestamptz", v.kind == isString && typ == "interval":
	case v.kind == isJSON && (typ == "json" || typ == "jsonb"):
	case v.blank && (typ == "json" || typ == "jsonb"):
		fail("a setting that is mapped to %s is read as JSON; map its members, as in --setting request.headers:x-org=org", v.sql)
	case v.kind == isString && strings.HasSuffix(typ, "[]") && plainArray.MatchString(v.text) && !strings.Contains(strings.ToLower(v.text), "null"):
		array := value{kind: isArray, sql: "an array"}
		for _, text := range strings.FieldsFunc(v.text, func(r rune) bool { return strings.ContainsRune("{,}", r) }) {
			array.items = append(array.items, value{kind: isString, sql: sqltext.Literal(text), text: text})
		}
		return p.cast(array, typ)
	case v.kind == isArray && v.sub != nil && strings.HasSuffix(typ, "[]"):
		s := *v.sub
		s.result = p.cast(s.result, strings.TrimSuffix(typ, "[]"))
		v.sub = &s
	case v.kind == isArray && strings.HasSuffix(typ, "[]"):
		v.items = slices.Clone(v.items)
		for i := range v.items {
			v.items[i] = p.cast(v.items[i], strings.TrimSuffix(typ, "[]"))
		}
	case v.kind == isNonEmpty && (numeric || typ == "uuid"):
		v = p.castClaim(v, typ)
		v.kind, v.blank = isClaim, true // it must not be tested for NULL either
	case v.kind == isClaim && v.typ == "text" && (numeric || typ == "uuid" || typ == "boolean"):
		v = p.castClaim(v, typ)
	case v.kind == isClaim && v.typ == "uuid" && v.path[0] == "id" && typ == "text":
		p.casts = append(p.casts, Cast{v.path, uuidAsText})
	case v.kind == isString && (typ == "text" || typ == "jsonb" || enum || typ == "uuid" && v.text == strings.ToLower(v.text)):
	case v.kind == isString && typ == "boolean" && !v.parameter && slices.Contains([]string{"true", "on", "false", "off"}, v.text):
		return truth(v.text == "true" || v.text == "on")
	case v.kind == isString && numeric && number.MatchString(v.text):
		v.kind, v.sql = isConstant, v.text
	case v.kind == isString && slices.Contains([]string{"date", "timestamp", "timestamptz"}, typ) && fixedTime.MatchString(v.text):
		v.kind, v.sql = isConstant, strings.ToUpper(typ)+" "+sqltext.Literal(v.text)
	case slices.Contains(numericTypes, v.typ) && slices.Index(numericTypes, v.typ) < slices.Index(numericTypes, typ):
	case v.kind == isColumn && slices.Contains([]string{"text", "uuid", "boolean", "integer", "bigint", "numeric"}, typ):
		v.sql, v.sub = "CAST("+v.operand()+" AS "+strings.Replace(typ, "integer", "int", 1)+")", nil
		v.alias, v.qualified, v.parameter = "", "", false
	default:
		fail("the cast of %s to %s is not supported", v.sql, typ)
	}
	v.typ, v.enum = typ, enum
	return v
}
