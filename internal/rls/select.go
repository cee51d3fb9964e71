package rls

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// source is a table in scope.
type source struct {
	name  string // in the original
	alias string // in the translation
	table *survey.Table
	own   bool // the policy's table, whose columns need no privilege

	presence presence
}

// selection is a translated SELECT.
type selection struct {
	result, where value
	from          string    // empty if there is no FROM
	sources       precision // of the joins and of the inner tables' policies
	unique        bool      // it has at most one row
	limited       bool      // by LIMIT 1
	results       []value   // all of the select list, unless that is *
	aggregated    bool      // the select list has an aggregate
	// leftJoins have become a part of where, so a row has no copies for its partners.
	leftJoins []leftJoin
}

// hasOneValue reports whether the result is known as soon as any row is.
func (s *selection) hasOneValue() bool {
	return s.unique || s.limited && s.result.kind != isArray && s.result.independent()
}

func (s *selection) sql(result string) string {
	if s.from == "" {
		fail("a subquery without FROM is not supported here")
	}
	if s.where.sql == "TRUE" {
		return "(SELECT " + result + " FROM " + s.from + ")"
	}
	return "(SELECT " + result + " FROM " + s.from + " WHERE " + s.where.sql + ")"
}

// precision is partial if the subquery may lack rows.
func (s *selection) precision() precision {
	if max(s.sources, s.where.precision) > exact {
		return partial
	}
	return exact
}

func (s *selection) exists() value {
	if s.result.kind == isSet {
		fail("EXISTS over a set-returning function is not supported")
	}
	if s.from != "" && s.where.isExactly(false) {
		return truth(false)
	}
	return value{sql: "EXISTS " + s.sql("1"), precision: s.precision(), total: s.precision() == exact}
}

// test returns the condition that the only value of a subquery, or NULL without a row, passes a
// test. The test must name no column outside of the subquery, whose tables could capture the name.
func (s *selection) test(passes func(value) value) value {
	present, absent := passes(s.result), passes(null)
	return fromOutcomes(func(o outcome) value {
		narrowed := *s
		narrowed.where = both(s.where, present.when(o))
		v := narrowed.exists()
		if without := absent.when(o); without.sql != Closed {
			v = or(v, and(without, not(s.exists())))
		}
		return v
	})
}

func (s *selection) rows() string {
	if s.limited && !s.hasOneValue() {
		fail("it takes the first of several rows, because no unique key is compared")
	}
	return s.sql(s.result.operand())
}

func (s *selection) scalar() value {
	switch {
	case s.from == "" && s.result.kind != isSet:
		return s.result
	case s.hasOneValue() && s.result.kind == isCondition:
		return s.test(value.condition)
	case s.leftJoins != nil && !s.hasOneValue():
		fail("an outer join is not supported in a subquery for one value")
	}
	return value{kind: isColumn, sql: s.rows(), typ: s.result.typ, enum: s.result.enum, sub: s, precision: s.precision()}
}

func in(v value, s *selection) value {
	switch {
	case v.kind == isChoice:
		return v.choice.test(func(branch value) value { return in(branch, s) })
	case s.from != "":
		checkTypes(v, s.result)
		return value{sql: v.operand() + " IN " + s.rows(), precision: max(s.precision(), v.claimPrecision())}
	case s.result.kind == isSet && !s.limited:
		return in(v, s.result.sub)
	}
	return compare(v, "=", s.result)
}

// union applies a test to SELECTs joined by UNION, and reads the closing parenthesis.
func (p *parser) union(test func(*selection) value) value {
	v := test(p.selection())
	for p.accept("union") {
		p.accept("all")
		s := p.selection()
		if s.limited {
			fail("LIMIT after UNION is not supported")
		}
		v = or(v, test(s))
	}
	p.expect(")")
	return v
}

// selection reads FROM first, because the result refers to its tables.
func (p *parser) selection() *selection {
	p.expect("select")
	if p.accept("distinct") && p.is("on") {
		fail("DISTINCT ON is not supported")
	}
	s, start := &selection{where: truth(true)}, p.at
	p.scopes = append(p.scopes, nil)
	outer := p.selecting
	p.selecting = nil
	p.skipResult()
	resultEnd := p.at
	if p.accept("from") {
		for s.from = p.joined(s); p.accept(","); {
			s.from += ", " + p.joined(s)
		}
		s.where = and(s.where, p.whereClause(s.leftJoins))
	}
	s.limited = p.accept("limit", "1")
	end := p.at
	s.result = value{kind: isArray, sql: "a row"}
	if own := p.scopes[len(p.scopes)-1]; len(own) == 1 {
		s.unique = own[0].isFixedBy(s.where)
	}
	p.at, p.selecting = start, s
	if start < resultEnd && !p.accept("*") {
		for s.results = []value{p.result()}; p.accept(","); {
			s.results = append(s.results, p.result())
		}
	}
	if slices.ContainsFunc(s.results, func(v value) bool { return v.kind == isSet }) && len(s.results) > 1 {
		fail("a set-returning function beside other values is not supported")
	}
	if len(s.results) == 1 {
		s.result = s.results[0]
	}
	if p.at != resultEnd {
		p.unexpected()
	}
	p.at, p.scopes, p.selecting = end, p.scopes[:len(p.scopes)-1], outer
	if s.aggregated { // there is exactly one row, and its values have the subquery in them
		return &selection{result: s.result, results: s.results, limited: s.limited}
	}
	return s
}

// aggregate returns the rows that an aggregate in the select list reads.
func (p *parser) aggregate(name string) *selection {
	if p.selecting == nil || p.selecting.from == "" {
		fail("%s() is supported only in the select list of a subquery", name)
	}
	if p.selecting.leftJoins != nil {
		fail("%s() over an outer join is not supported", name)
	}
	p.selecting.aggregated = true
	rows := *p.selecting
	rows.limited = false
	return &rows
}

// isFixedBy reports whether a condition compares each column of a unique key with one value.
func (s source) isFixedBy(where value) bool {
	var primary []string
	for _, k := range s.table.Def.Key {
		primary = append(primary, s.table.Def.Columns[k].Name)
	}
	return slices.ContainsFunc(append([][]string{primary}, s.table.Unique...), func(key []string) bool {
		return !slices.ContainsFunc(key, func(column string) bool { return !slices.Contains(where.fixes, s.qualify(column)) })
	})
}

func (p *parser) result() value {
	v := p.expression()
	if p.accept("as") {
		p.name()
	}
	return v
}

func (p *parser) skipResult() {
	for depth := 0; !p.is("") && (depth > 0 || !slices.ContainsFunc([]string{"from", ")", ";", "union"}, p.is)); {
		if p.accept("distinct", "from") {
			continue
		}
		switch p.next() {
		case "(":
			depth++
		case ")":
			depth--
		}
	}
}

func (p *parser) joined(s *selection) (sql string) {
	defer p.enter()()
	if s.leftJoins != nil {
		fail("a table after an outer join is not supported")
	}
	if p.accept("(") {
		sql = p.joined(s)
		p.expect(")")
	} else {
		sql = p.source(s)
	}
	for p.accept("join") || p.accept("inner", "join") {
		if s.leftJoins != nil {
			fail("an inner join after an outer join is not supported")
		}
		sql += " JOIN " + p.source(s)
		p.expect("on")
		on := p.expression().condition()
		sql, s.sources = sql+" ON "+on.sql, max(s.sources, on.precision)
	}
	for p.accept("left", "join") || p.accept("left", "outer", "join") {
		p.leftJoin(s)
	}
	if p.is("join") || p.is("inner") {
		fail("an inner join after an outer join is not supported")
	}
	return sql
}

var clauses = strings.Fields("where join inner left right full cross natural on using union intersect except group having order limit offset fetch for window tablesample")

// source reads a table, which is subject to its own policies unless the function bypasses them.
func (p *parser) source(s *selection) string {
	schema, name := p.qualified()
	if p.is("(") {
		fail("%s() in FROM is not supported", name)
	}
	t := p.table(schema, name)
	if p.accept("as") || namePattern.MatchString(p.peek()) && !slices.ContainsFunc(clauses, p.is) {
		name = p.name()
	}
	from, sql := source{name: name, alias: p.freeAlias(name), table: t}, t.SQL()
	p.scopes[len(p.scopes)-1] = append(p.scopes[len(p.scopes)-1], from)
	p.needs(granted(t, "SELECT"))
	switch {
	case !t.RowSecurity || slices.Contains(t.Bypass, p.definer):
	case p.definer != "":
		fail("the policies of %s apply to %s, the owner of a function", sql, p.definer)
	case p.entities[t.Name] == "":
		fail("it reads %s, which has row-level security and no entity", sql)
	case p.visible(t).translating:
		s.where = and(s.where, p.inlinePolicies(from))
	default:
		inner := p.visible(t).Select
		if inner.Problem != "" {
			panic(&unsupported{text: "it depends on " + inner.root, root: inner.root})
		}
		if !slices.Equal(p.searchPath, p.db.Path()) && inner.usesPath {
			fail("the policies of %s call a function under another search path", sql)
		}
		p.denied |= inner.denied
		p.casts = append(p.casts, inner.Casts...)
		p.usesPath = p.usesPath || inner.usesPath
		p.warnings = union(p.warnings, inner.Warnings)
		s.sources = max(s.sources, inner.precision)
		return "VISIBLE " + p.entities[t.Name] + " " + survey.Quote(from.alias)
	}
	if from.alias != t.Table {
		sql += " " + survey.Quote(from.alias)
	}
	return sql
}

// inlined is a table whose policies are being translated for some roles.
type inlined struct {
	table *survey.Table
	roles survey.Roles
}

// inlinePolicies translates the read policies of a table for the present roles alone. That breaks a
// cycle which no role has, as when a's policy for anon reads b, and b's policy for signed-in users
// reads a.
func (p *parser) inlinePolicies(from source) value {
	step := inlined{from.table, p.roles}
	if slices.Contains(p.inlining, step) {
		fail("the policies of %s are recursive", from.table.SQL())
	}
	p.inlining = append(p.inlining, step)
	from.name, from.own = from.table.Table, true
	v, _ := combine(from.table, "SELECT", false, p.roles, func(policy survey.Policy, text string) value {
		inner := &parser{translation: p.translation, roles: p.roles & policy.Roles, enclosing: p.aliases(), searchPath: p.searchPath}
		inner.scopes = [][]source{{from}}
		others := p.denied
		v := inner.expressionIn(lex(text).list).condition()
		p.denied = others | p.denied&inner.roles
		return v
	})
	p.inlining = p.inlining[:len(p.inlining)-1]
	return v
}

// aliases returns the aliases that the translation has in scope.
func (p *parser) aliases() []string {
	all := slices.Clone(p.enclosing)
	for _, s := range slices.Concat(p.scopes...) {
		all = append(all, s.alias)
	}
	return all
}

// freeAlias returns an alias that hides no other.
func (p *parser) freeAlias(name string) string {
	alias, taken := name, append(p.aliases(), "outer")
	for n := 2; slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, alias) }); n++ {
		alias = name + "_" + strconv.Itoa(n)
	}
	return alias
}

// needs notes that only some roles have a privilege that the policy uses.
func (p *parser) needs(roles survey.Roles) {
	if p.definer == "" {
		p.denied |= survey.Everyone &^ roles
	}
}

func (s source) qualify(column string) string {
	return survey.Quote(s.alias) + "." + survey.Quote(column)
}

// column resolves a name. As in PostgreSQL, a column hides an argument of the function.
func (p *parser) column(qualifier, name string) value {
	for _, scope := range slices.Backward(p.scopes) {
		lacks := func(s source) bool {
			_, found := s.table.Columns[name]
			return !found || qualifier != "" && qualifier != s.name
		}
		found := slices.DeleteFunc(slices.Clone(scope), lacks)
		if len(found) == 0 {
			continue
		}
		s := found[0]
		c := s.table.Columns[name]
		v := value{kind: isColumn, sql: s.qualify(name), typ: canonicalType(c.Type), alias: s.alias, qualified: s.qualify(name)}
		v.enum = p.isEnum(v.typ)
		if !s.own {
			p.needs(c.Select)
		} else if len(p.scopes) == 1 && p.enclosing == nil {
			v.sql = survey.Quote(name)
		}
		_, isVariable := p.variables[name]
		switch {
		case len(found) > 1:
			fail("the column %s is ambiguous", name)
		case s.presence == outOfReach:
			fail("selecting %s from the right side of an outer join is not supported", name)
		case p.function == nil:
		case strings.HasSuffix(v.typ, "citext") || v.typ == "character": // function bodies do not show implicit casts
			fail("the type of %s is not supported in a function", name)
		case p.function.Language == "plpgsql" && qualifier == "" && (isVariable || slices.Contains(p.function.Args, name)):
			fail("%s is both a column and an argument or a variable", name)
		}
		if s.presence == nullRow {
			return null
		}
		return v
	}
	return p.argument(qualifier, name)
}
