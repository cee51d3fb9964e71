package rls

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

// call reads the arguments of a function, and translates the call.
func (p *parser) call(schema, name string) value {
	if schema == "" && name == "count" && (p.accept("*", ")") || p.accept("1", ")")) {
		return value{kind: isCount, sql: "count(*)", typ: "bigint", sub: p.aggregate(name)}
	}
	var args []value
	named := map[string]value{}
	for !p.accept(")") {
		if len(args)+len(named) > 0 {
			p.expect(",")
		}
		if token := p.peek(); namePattern.MatchString(token) && (p.accept(token, "=>") || p.accept(token, "=", ">")) {
			named[identifier(token)] = p.expression()
		} else {
			args = append(args, p.expression())
		}
	}
	if v, ok := p.builtin(strings.TrimPrefix(schema+"."+name, "."), args); ok && len(named) == 0 {
		p.useBuiltin(schema, name)
		return v
	}
	f := p.resolve(schema, name, len(args)+len(named))
	p.useFunction(f, schema)
	defer locate(f.Name)
	return p.expand(f, p.complete(f, args, named))
}

func (p *parser) builtin(name string, args []value) (v value, ok bool) {
	switch name = strings.TrimPrefix(name, "pg_catalog."); name + "/" + strconv.Itoa(len(args)) {
	case "auth.uid/0":
		return p.userID(), true
	case "auth.email/0":
		return p.claimText("email"), true
	case "auth.role/0":
		return p.userRole(), true
	case "auth.jwt/0":
		return value{kind: isJSON, sql: "auth.jwt()"}, true
	case "current_setting/1", "current_setting/2":
		return p.setting(args[0], len(args) == 2 && args[1].isExactly(true)), true
	case "now/0", "transaction_timestamp/0", "statement_timestamp/0":
		return p.clock(), true
	case "lower/1", "upper/1":
		return value{kind: isColumn, sql: name + "(" + args[0].operand() + ")", typ: "text", precision: args[0].claimPrecision()}, true
	case "nullif/2":
		v = args[0]
		if v.kind == isString && v.typ == "text" && !v.parameter && args[1].sql == "''" {
			return choose(truth(v.text == ""), null, v), true
		}
		if v.kind == isClaim && v.path[0] != "id" {
			v.kind = isNonEmpty
		}
		v.blank = false // the token and the user's id are never empty
		return v, args[1].sql == "''" && (v.sql == null.sql || slices.Contains([]kind{isJSON, isClaim, isNonEmpty}, v.kind))
	case "coalesce/2":
		return coalesce(args[0], args[1]), true
	case "array_agg/1":
		s := p.aggregate(name)
		s.result, s.sources = args[0], partial // without rows the array is NULL, and not empty
		return value{kind: isArray, sql: "an array", sub: s}, true
	}
	return value{}, false
}

// resolve finds the only function of a name that takes a number of arguments.
func (p *parser) resolve(schema, name string, n int) *survey.Function {
	var found []*survey.Function
	for i, f := range p.db.Functions {
		if f.Name == name && slices.Contains(p.schemas(schema), f.Schema) && (f.Modes || n <= len(f.Args) && n >= len(f.Args)-f.Optional) {
			found = append(found, &p.db.Functions[i])
		}
	}
	switch {
	case len(found) == 0:
		fail("the function %s() is not supported", name)
	case len(found) > 1, schema == "" && slices.Contains(p.db.Builtins, name):
		fail("%s() is overloaded", name)
	case found[0].Modes:
		fail("%s() has OUT or VARIADIC arguments, or returns a TABLE", name)
	case found[0].Language != "sql" && found[0].Language != "plpgsql":
		fail("%s() is written in %s", name, found[0].Language)
	}
	return found[0]
}

// complete adds the named and the default arguments, and gives constants their declared types.
func (p *parser) complete(f *survey.Function, args []value, named map[string]value) []value {
	defaults, used := lex(f.Defaults+","), 0
	for i, name := range f.Args {
		var text []string
		if i >= len(f.Args)-f.Optional {
			text = defaults.until(",")
		}
		switch v, given := named[name]; {
		case i < len(args):
		case given:
			args = append(args, v)
			used++
		case text == nil:
			fail("the argument %s is missing", name)
		default:
			caller := &parser{translation: p.translation, roles: p.roles, definer: p.definer, searchPath: p.searchPath}
			args = append(args, caller.expressionIn(text))
		}
		if i >= len(f.ArgTypes) {
			continue
		}
		declared := canonicalType(f.ArgTypes[i])
		if p.resolvesNames() { // PostgreSQL has not yet checked that the call fits
			checkTypes(args[i], value{sql: "the argument " + strconv.Itoa(i+1), typ: declared, enum: p.isEnum(declared)})
		}
		if args[i].kind != isColumn {
			args[i] = p.cast(args[i], declared)
		}
	}
	if used != len(named) {
		fail("a named argument is unknown")
	}
	return args
}

// expand turns a boolean function into a rule, and inlines any other. The body is translated for
// each call, because what is safe depends on the kinds of the arguments.
func (p *parser) expand(f *survey.Function, args []value) value {
	body := &parser{translation: p.translation, tokens: lex(f.Body), roles: p.roles, function: f, definer: cmp.Or(f.Definer, p.definer), searchPath: f.Path(p.searchPath)}
	for _, setting := range f.Settings {
		if !strings.HasPrefix(setting, "search_path=") {
			fail("SET %s is not supported", setting)
		}
	}
	body.checkOperators()
	if f.Returns == "boolean" && !f.Set {
		return p.callRule(body, args)
	}
	body.enclosing = p.aliases()
	for _, arg := range args {
		switch {
		case arg.qualified != "":
			arg.sql = arg.qualified
		case !arg.independent() && !arg.parameter: // the body's tables could capture its names
			fail("%s is not supported as an argument", arg.sql)
		}
		body.args = append(body.args, arg)
	}
	if !f.Set {
		return body.returned()
	}
	if f.Strict && len(args) > 0 {
		fail("a STRICT function that returns a set is not supported")
	}
	s := body.body()
	s.result = p.cast(s.result, canonicalType(f.Returns))
	return value{kind: isSet, sql: f.Name + "()", sub: s}
}

// callRule declares a boolean function as a rule. Arrays and constant conditions, which a rule
// cannot take, become part of its text and of its name.
func (p *parser) callRule(body *parser, args []value) value {
	f := body.function
	rule, passed, variant := query.Rule{Name: f.Name}, []string{}, ""
	for i, arg := range args {
		switch {
		case arg.kind >= isColumn && arg.kind <= isClaim && arg.sql != null.sql:
			name := f.Args[i]
			if (query.Rule{Name: "r", Args: []string{name}, Where: Closed}).Check() != nil {
				name = "arg" + strconv.Itoa(i+1)
			}
			rule.Args, passed = append(rule.Args, name), append(passed, arg.operand())
			if arg.kind == isString {
				variant += "_" + arg.text
			}
			arg.sql, arg.parameter = "$"+name, true
			arg.sub, arg.alias, arg.qualified = nil, "", ""
		case !arg.independent(): // the body's tables or arguments could capture its names
			fail("%s is not supported as an argument", arg.sql)
		}
		for _, item := range arg.items {
			rule.Name += "_" + cmp.Or(item.text, item.sql)
		}
		body.args = append(body.args, arg)
	}
	v := body.returned().condition()
	calling := func(suffix string, where value) value {
		declared := query.Rule{Name: rule.Name + suffix, Args: rule.Args, Where: where.sql}
		return value{sql: p.declare(declared, variant) + "(" + strings.Join(passed, ", ") + ")", precision: where.precision, total: where.total}
	}
	call := calling("", v)
	call.outcomes = func(o outcome) value {
		defer locate(f.Name)
		return calling([...]string{"", "_is_false", "_is_not_true", "_is_not_false"}[o], v.when(o))
	}
	return call
}

// independent reports whether a value means the same in every scope.
func (v value) independent() bool {
	switch v.kind {
	case isColumn, isSet, isChoice, isCount:
		return false
	case isCondition:
		return v.isExactly(true) || v.isExactly(false)
	case isArray:
		return v.sub == nil && !slices.ContainsFunc(v.items, func(item value) bool { return !item.independent() })
	}
	return !v.parameter
}

// returned translates the body of a function that returns one value.
func (p *parser) returned() value {
	s := p.body()
	s.limited = true // PostgreSQL returns the first row
	s.result = p.cast(s.result, canonicalType(p.function.Returns))
	v := s.scalar()
	if p.function.Strict {
		for _, arg := range p.args {
			v = choose(isNull(arg), null, v)
		}
	}
	return v
}

func (p *parser) body() (s *selection) {
	if p.function.Language == "plpgsql" {
		return p.procedure()
	}
	block := p.accept("begin", "atomic")
	if p.accept("return") {
		s = &selection{result: p.expression()}
	} else {
		s = p.selection()
	}
	if p.accept(";") && !p.is("") && !p.is("end") {
		fail("an SQL function with several statements is not supported")
	}
	if block {
		p.expect("end")
	}
	p.accept(";")
	p.expect("")
	return s
}

// argument resolves a name that is no column.
func (p *parser) argument(qualifier, name string) value {
	if v, ok := p.variables[name]; ok && qualifier == "" {
		if v.arbitrary {
			fail("%s is selected from the first of several rows, because no unique key is compared", name)
		}
		return v.value
	}
	for i, arg := range p.args {
		if (qualifier == "" || qualifier == p.function.Name) && (name == p.function.Args[i] || name == "$"+strconv.Itoa(i+1)) {
			return arg
		}
	}
	fail("%q is not a column, an argument or a variable", strings.TrimPrefix(qualifier+"."+name, "."))
	return value{}
}

var notInRuleName = regexp.MustCompile(`\W`)

// declare adds a rule unless an equal one exists, and returns its name. variant is appended to a
// name that another rule has taken.
func (p *parser) declare(rule query.Rule, variant string) string {
	base := notInRuleName.ReplaceAllString(strings.ToLower(rule.Name), "_")
	if (query.Rule{Name: base, Where: Closed}).Check() != nil {
		base = "rule_" + base
	}
	rule.Name = base
	if err := rule.Check(); err != nil {
		fail("%v", err)
	}
	base += notInRuleName.ReplaceAllString(strings.ToLower(variant), "_")
	for n := 1; ; n++ {
		if other, taken := p.catalog.Rules[rule.Name]; !taken || other.Where == rule.Where && slices.Equal(other.Args, rule.Args) {
			p.catalog.Rules[rule.Name], p.rules = rule, append(p.rules, rule.Name)
			return rule.Name
		}
		if rule.Name = base; n > 1 {
			rule.Name += "_" + strconv.Itoa(n)
		}
	}
}
