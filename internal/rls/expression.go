package rls

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// Bounds on one policy, with the functions that it calls.
const (
	maxDepth = 200
	maxTerms = 10_000
	maxBytes = 64 << 10

	maxBranches = 64
)

// translation is the state of one policy.
type translation struct {
	*importer
	rules        []string // that it has declared
	inlining     []inlined
	grantees     survey.Roles // that may run the command
	denied       survey.Roles
	casts        []Cast
	warnings     []string
	usesPath     bool // see [Access]
	depth, terms int
}

// parser translates the text of a policy or of a function.
type parser struct {
	*translation
	tokens
	roles  survey.Roles // for which the text is evaluated
	scopes [][]source
	// enclosing are the aliases around the place where the translation is inserted.
	enclosing []string
	selecting *selection // whose select list is being read

	// Inside a function.
	function   *survey.Function
	args       []value
	variables  map[string]variable
	definer    string
	searchPath []string
}

// translate also notes in a the roles that lack a privilege which the policy needs.
func (im *importer) translate(t *survey.Table, policy survey.Policy, text string, a *Access) value {
	p := &parser{translation: &translation{importer: im, grantees: a.grantees}, roles: policy.Roles, searchPath: im.db.Path()}
	p.scopes = [][]source{{{name: t.Table, alias: t.Table, table: t, own: true}}}
	v := p.expressionIn(lex(text).list).condition()
	im.compile(t, v.sql, "")
	a.denied |= p.denied & policy.Roles
	a.usesPath = a.usesPath || p.usesPath
	a.Casts = addCasts(a.Casts, p.casts)
	a.Warnings = union(a.Warnings, p.warnings)
	for _, name := range p.rules {
		im.used[name] = im.catalog.Rules[name]
	}
	return v
}

// enter bounds recursion. Call the result on leaving.
func (p *parser) enter() func() {
	p.depth++
	if p.terms++; p.depth > maxDepth || p.terms > maxTerms {
		fail("it is recursive or too large")
	}
	return func() { p.depth-- }
}

func (p *parser) expression() value {
	v := p.conjunction()
	for p.accept("or") {
		v = or(v, p.conjunction())
	}
	if len(v.sql) > maxBytes {
		fail("it is too large")
	}
	return v
}

func (p *parser) conjunction() value {
	v := p.negation()
	for p.accept("and") {
		v = and(v, p.negation())
	}
	return v
}

func (p *parser) negation() value {
	defer p.enter()()
	if p.accept("not") {
		return not(p.negation())
	}
	v := p.comparison()
	if !p.accept("is") {
		return v
	}
	negated, test := p.accept("not"), " IS "
	if negated {
		test += "NOT "
	}
	word := strings.ToUpper(p.next())
	tested, isTruth := map[string]outcome{"TRUE": isTrue, "FALSE": isFalse}[word]
	switch {
	case word == "NULL" && negated:
		return not(isNull(v))
	case word == "NULL":
		return isNull(v)
	case word == "DISTINCT" && p.accept("from"):
		return distinct(v, test, p.operation())
	case isTruth && negated:
		return is(v, tested.complement())
	case !isTruth:
		fail("IS %s is not supported", word)
	}
	return is(v, tested)
}

func distinct(a value, test string, b value) value {
	if compare(a, "<>", b).precision != exact && !a.isLookup() && !b.isLookup() || max(a.claimPrecision(), b.claimPrecision()) != exact {
		fail("IS DISTINCT FROM is not supported between %s and %s", a.sql, b.sql)
	}
	return value{sql: a.operand() + test + "DISTINCT FROM " + b.operand(), total: true}
}

var comparisons = map[string]string{
	"=": "=", "<>": "<>", "!=": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">=",
	"~~": "LIKE", "like": "LIKE", "!~~": "NOT LIKE", "~~*": "ILIKE", "ilike": "ILIKE", "!~~*": "NOT ILIKE",
}

func (p *parser) comparison() value {
	v := p.operation()
	switch {
	case p.accept("in", "("):
		return p.membership(v, false)
	case p.accept("not", "in", "("):
		return not(p.membership(v, false))
	case p.accept("=", "any", "("):
		return p.membership(v, true)
	case p.accept("<>", "all", "("):
		return not(p.membership(v, true))
	case p.accept("@>"):
		return contains(v, p.operation())
	}
	operator := comparisons[strings.ToLower(p.peek())]
	if operator == "" {
		return v
	}
	p.next()
	return p.compareValues(v, operator, p.operation())
}

// contains translates @> for an array column and an array of one value.
func contains(column, array value) value {
	if array.kind != isArray || len(array.items) != 1 {
		fail("@> is supported only with an array of one value")
	}
	v := anyOf(array.items[0], column)
	v.falseForNull = false
	v.precision = partial // with a NULL element, @> is false and ANY is NULL
	return v
}

// membership reads what follows "IN (" or, for an array, "= ANY (".
func (p *parser) membership(v value, array bool) value {
	if p.is("select") {
		return p.union(func(s *selection) value { return in(v, s) })
	}
	items := p.arguments(")")
	if !array || len(items) != 1 {
		return among(v, items)
	}
	return anyOf(v, items[0])
}

// anyOf translates = ANY over an array.
func anyOf(v, array value) value {
	switch {
	case array.sql == null.sql:
		return nullCondition()
	case array.kind == isArray && array.sub != nil:
		return in(v, array.sub)
	case array.kind == isArray:
		items := slices.Clone(array.items)
		for i, item := range items {
			if item.kind == isString && item.typ == "" { // unlike in a list, it does not take the type of v
				items[i].typ = "text"
			}
		}
		return among(v, items)
	case array.kind != isColumn || array.sub != nil:
		fail("ANY (%s) is not supported", array.sql)
	}
	checkTypes(v, value{sql: array.sql, typ: strings.TrimSuffix(array.typ, "[]")})
	return value{sql: v.operand() + " = ANY(" + array.operand() + ")", precision: v.claimPrecision()}
}

func (p *parser) arguments(end string) (list []value) {
	for !p.accept(end) {
		if len(list) > 0 {
			p.expect(",")
		}
		list = append(list, p.expression())
	}
	return list
}

// operation reads the JSON operators, and the interval after the clock.
func (p *parser) operation() value {
	v := p.typed()
	if p.is("+") || p.is("-") {
		operator := p.next()
		return shift(v, operator, p.typed())
	}
	for p.is("->") || p.is("->>") || p.is("?") {
		operator, key := p.next(), p.typed()
		switch {
		case key.kind != isString || v.kind != isJSON && v.kind != isColumn:
			fail("%s %s %s is not supported", v.sql, operator, key.sql)
		case v.fields != nil:
			v = p.member(v, operator, key.text)
		case v.kind == isColumn:
			v = value{kind: isColumn, sql: v.operand() + " " + operator + " " + key.sql}
		case operator == "->":
			v.path = append(slices.Clip(v.path), key.text)
		case operator == "->>":
			v = p.claimText(append(slices.Clip(v.path), key.text)...)
		case len(v.path) == 0 || ambiguous.MatchString(key.text):
			fail("%s ? %s is not supported", v.sql, key.sql)
		default:
			v = value{sql: key.sql + " IN " + claim(v.path...).sql, precision: unknown}
		}
	}
	return v
}

func (p *parser) typed() value {
	v := p.primary()
	for p.accept("::") {
		v = p.cast(v, p.typeName())
	}
	return v
}

func (p *parser) typeName() string {
	schema, name := p.qualified()
	for slices.ContainsFunc([]string{"varying", "precision", "with", "without", "time", "zone"}, p.is) {
		name += " " + p.name()
	}
	if name = canonicalType(p.enumName(schema, name)); p.accept("[", "]") {
		name += "[]"
	}
	return name
}

// reservedWords can stand where a value begins, and are never the name of a column.
var reservedWords = strings.Fields(`with distinct all any variadic select user current_user current_role session_user current_schema
	current_catalog current_date current_time localtime localtimestamp`)

func (p *parser) primary() value {
	switch token := p.peek(); {
	case len(token) > 1 && token[0] == '\'':
		return value{kind: isString, sql: p.next(), text: unquote(token)}
	case number.MatchString(token) && strings.Contains(token, "."):
		return value{kind: isConstant, sql: p.next(), typ: "numeric"}
	case number.MatchString(token):
		return value{kind: isConstant, sql: p.next(), typ: "smallint"}
	case strings.HasPrefix(token, "$"):
		return p.argument("", p.next())
	case p.accept("true"), p.accept("false"):
		return truth(strings.EqualFold(token, "true"))
	case p.accept("null"):
		return null
	case p.accept("case"):
		return p.caseExpression()
	case p.accept("current_timestamp"):
		return p.clock()
	case p.accept("exists", "("):
		return p.union((*selection).exists)
	case p.accept("array", "["):
		return value{kind: isArray, sql: "an array", items: p.arguments("]")}
	case p.accept("array", "("):
		v := value{kind: isArray, sql: "an array", sub: p.selection()}
		p.expect(")")
		return v
	case p.accept("("):
		return p.parenthesized()
	case slices.ContainsFunc(reservedWords, p.is):
		p.unexpected()
	}
	qualifier, name := p.qualified()
	if p.accept("(") {
		return p.call(qualifier, name)
	}
	if qualifier == "" && name == "interval" && strings.HasPrefix(p.peek(), "'") {
		return p.cast(p.primary(), name)
	}
	return p.column(qualifier, name)
}

func (p *parser) parenthesized() (v value) {
	if p.is("select") {
		v = p.selection().scalar()
	} else {
		v = p.expression()
	}
	p.expect(")")
	return v
}
