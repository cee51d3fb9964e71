package rls

import (
	"maps"
	"slices"
	"strings"
)

// A PL/pgSQL function is translated by following each path through it. Variables hold translated
// values, and IF becomes a [choice] between the results of its branches, each of which continues
// with the statements after END IF.

// statement is one statement of PL/pgSQL.
type statement struct {
	verb            verb
	text            []string // the tokens of its expression or its SELECT
	targets         []string // the variables that it sets
	then, otherwise []statement
}

type verb uint8

const (
	doReturn verb = iota
	doReturnQuery
	doAssign
	doSelect // SELECT INTO or PERFORM
	doIf
)

// variable is a variable on one path.
type variable struct {
	typ   string
	value value
	// arbitrary means that it was selected from the first of several rows.
	arbitrary bool
}

// procedure translates the body of a PL/pgSQL function.
func (p *parser) procedure() *selection {
	p.variables = map[string]variable{"found": {typ: "boolean", value: truth(false)}}
	if p.accept("declare") {
		for !p.is("begin") {
			p.declaration()
		}
	}
	p.expect("begin")
	statements := p.statements()
	p.expect("end")
	p.accept(";")
	p.expect("")
	if len(statements) == 1 && statements[0].verb == doReturnQuery {
		return p.selectionIn(statements[0].text)
	}
	denied := p.denied
	s := &selection{result: p.run(statements)}
	// PostgreSQL checks the privileges of a statement only if it is reached.
	if len(statements) > 1 || statements[0].verb == doIf {
		if p.denied&^denied&p.roles != 0 {
			fail("a client role lacks a privilege that only some paths may need")
		}
	}
	return s
}

func (p *parser) declaration() {
	name := p.name()
	p.accept("constant")
	typ := p.typeName()
	v := null
	if p.accept(":=") || p.accept(":", "=") || p.accept("=") || p.accept("default") {
		v = p.expression()
	}
	if !p.accept(";") || typ == "record" {
		fail("the declaration of %s is not supported", name)
	}
	p.variables[name] = variable{typ: typ, value: p.cast(v, typ)}
}

// statements reads up to the end of a block or a branch.
func (p *parser) statements() (list []statement) {
	for !slices.ContainsFunc([]string{"end", "else", "elsif", "elseif", "exception"}, p.is) {
		list = append(list, p.statement())
	}
	return list
}

func (p *parser) statement() statement {
	defer p.enter()()
	switch {
	case p.accept("if"):
		return p.ifStatement()
	case p.accept("return", "query"):
		return statement{verb: doReturnQuery, text: p.until(";")}
	case p.accept("return"):
		return statement{verb: doReturn, text: p.until(";")}
	case p.accept("perform"):
		return statement{verb: doSelect, text: append([]string{"select"}, p.until(";")...)}
	case p.is("select"):
		s := statement{verb: doSelect, text: p.until("into")}
		if p.is("strict") {
			fail("INTO STRICT is not supported")
		}
		for s.targets = []string{p.name()}; p.accept(","); {
			s.targets = append(s.targets, p.name())
		}
		s.text = slices.Concat(s.text, p.until(";"))
		return s
	}
	name := p.name()
	if !p.accept(":=") && !p.accept(":", "=") && !p.accept("=") {
		fail("the statement %s is not supported", strings.ToUpper(name))
	}
	return statement{verb: doAssign, targets: []string{name}, text: p.until(";")}
}

// ifStatement reads what follows IF or ELSIF.
func (p *parser) ifStatement() statement {
	defer p.enter()()
	s := statement{verb: doIf, text: p.until("then")}
	s.then = p.statements()
	if p.accept("elsif") || p.accept("elseif") {
		s.otherwise = []statement{p.ifStatement()}
		return s
	}
	if p.accept("else") {
		s.otherwise = p.statements()
	}
	if !p.accept("end", "if", ";") {
		p.unexpected()
	}
	return s
}

// until returns the tokens before a word that is outside of brackets, and consumes that word.
func (t *tokens) until(word string) []string {
	start := t.at
	for depth := 0; depth > 0 || !t.accept(word); {
		switch t.next() {
		case "(", "[":
			depth++
		case ")", "]":
			depth--
		case "", ";":
			fail("a statement lacks %s", strings.ToUpper(word))
		}
	}
	return t.list[start : t.at-1]
}

// run returns the result of the function from some statement on.
func (p *parser) run(statements []statement) value {
	defer p.enter()()
	if len(statements) == 0 {
		fail("a path ends without RETURN")
	}
	s, rest := statements[0], statements[1:]
	switch s.verb {
	case doReturn:
		return p.cast(p.expressionIn(s.text), canonicalType(p.function.Returns))
	case doReturnQuery:
		fail("RETURN QUERY is supported only as the only statement")
	case doAssign:
		p.assign(s.targets[0], variable{value: p.expressionIn(s.text)})
	case doSelect:
		p.selectInto(s)
	case doIf:
		condition, before := p.expressionIn(s.text), maps.Clone(p.variables)
		then := p.run(slices.Concat(s.then, rest))
		p.variables = before
		return choose(condition, then, p.run(slices.Concat(s.otherwise, rest)))
	}
	return p.run(rest)
}

func (p *parser) assign(name string, v variable) {
	declared, ok := p.variables[name]
	if !ok {
		fail("the assignment to %s, which is no variable, is not supported", name)
	}
	if v.typ = declared.typ; !v.arbitrary {
		v.value = p.cast(v.value, v.typ)
	}
	p.variables[name] = v
}

func (p *parser) selectInto(into statement) {
	s, found := p.selectionIn(into.text), truth(true)
	if s.from != "" {
		found = s.exists()
	} else if s.result.kind == isSet {
		fail("SELECT INTO from a set-returning function is not supported")
	}
	if into.targets != nil && len(into.targets) != len(s.results) {
		fail("SELECT INTO has %d values for %d variables", len(s.results), len(into.targets))
	}
	for i, name := range into.targets {
		one := *s
		one.result, one.limited = s.results[i], true
		if s.from != "" && !one.hasOneValue() {
			p.assign(name, variable{arbitrary: true})
		} else {
			p.assign(name, variable{value: one.scalar()})
		}
	}
	p.assign("found", variable{value: found})
}

func (p *parser) expressionIn(text []string) value {
	p.tokens = tokens{list: text}
	v := p.expression()
	p.expect("")
	return v
}

func (p *parser) selectionIn(text []string) *selection {
	p.tokens = tokens{list: text}
	s := p.selection()
	p.expect("")
	return s
}
