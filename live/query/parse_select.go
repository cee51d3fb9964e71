package query

import (
	"slices"
	"strings"
)

// selection is the syntax of one SELECT.
type selection struct {
	result    *operand // nil for * and count(*)
	aggregate string   // count, min or max
	from      []fromItem
	where     expr // nil if there is none
	byKey     bool // selects the primary key: IN VISIBLE entity
	pos       int
}

// fromItem is a table or an entity in FROM.
type fromItem struct {
	schema, name, alias token
	visible             bool // it names an entity
	writable            bool // IN WRITABLE: the entity's rules for updates apply as well
	on                  expr
}

// unsupportedClauses maps a keyword to what to write instead.
var unsupportedClauses = map[string]string{
	"left": "use an inner JOIN, or NOT EXISTS", "right": "use an inner JOIN, or NOT EXISTS", "full": "use an inner JOIN, or NOT EXISTS",
	"cross": "use JOIN … ON", "natural": "use JOIN … ON", "using": "use JOIN … ON", "lateral": "use EXISTS",
	"group": "compare with (SELECT count(*) …)", "having": "compare with (SELECT count(*) …)",
	"order": "use min() or max()", "limit": "use IN, min() or max()", "offset": "use IN, min() or max()",
	"intersect": "join two subqueries with AND", "except": "join two subqueries with AND NOT", "with": "declare a rule",
}

func (p *parser) rejectClause() {
	if t := p.peek(); t.kind == tokWord && unsupportedClauses[strings.ToLower(t.text)] != "" {
		p.fail(t.pos, "%s is not supported in a subquery: %s", strings.ToUpper(t.text), unsupportedClauses[strings.ToLower(t.text)])
	}
}

// atSelect reports whether a subquery begins, after its opening parenthesis.
func (p *parser) atSelect() bool {
	return p.peek().is("select") || p.peek().is("with") && p.tokens[p.at+1].kind == tokWord
}

// selects reads SELECTs joined by UNION, and the closing parenthesis.
func (p *parser) selects(exists bool) []*selection {
	p.enter(p.peek().pos)
	all := []*selection{p.selection()}
	for p.accept("union") {
		p.accept("all")
		all = append(all, p.selection())
	}
	if exists && p.peek().is("limit") && p.tokens[p.at+1].text == "1" {
		p.at += 2
	}
	p.rejectClause()
	p.expect(")")
	p.depth--
	return all
}

func (p *parser) selection() *selection {
	s := &selection{pos: p.peek().pos}
	p.rejectClause()
	p.expect("select")
	p.accept("distinct")
	switch t := p.peek(); {
	case p.accept("*"), t.is("from"):
	case (t.is("count") || t.is("min") || t.is("max")) && p.tokens[p.at+1].is("("):
		p.at += 2
		if s.aggregate = strings.ToLower(t.text); !t.is("count") || !p.accept("*") {
			s.result = new(p.operand())
		}
		p.expect(")")
	default:
		s.result = new(p.operand())
	}
	if p.accept("as") {
		p.name()
	}
	if t := p.peek(); t.is(",") {
		p.fail(t.pos, "a subquery selects one column: use EXISTS to compare several")
	}
	p.expect("from")
	for s.from = []fromItem{p.fromItem()}; ; {
		if p.accept(",") {
			s.from = append(s.from, p.fromItem())
			continue
		}
		if !p.accept("inner") && !p.peek().is("join") {
			break
		}
		p.expect("join")
		item := p.fromItem()
		p.rejectClause()
		p.expect("on")
		item.on = p.or()
		s.from = append(s.from, item)
	}
	if p.accept("where") {
		s.where = p.or()
	}
	return s
}

func (p *parser) fromItem() fromItem {
	item := fromItem{visible: p.accept("visible")}
	if item.name = p.name(); !item.visible && p.accept(".") {
		item.schema, item.name = item.name, p.name()
	}
	item.alias = item.name
	t := p.peek()
	word := strings.ToLower(t.text)
	keyword := reserved[word] || unsupportedClauses[word] != "" || slices.Contains([]string{"inner", "join", "on", "union"}, word)
	if p.accept("as") || t.kind == tokQuoted || t.kind == tokWord && !keyword {
		item.alias = p.name()
	}
	return item
}

func (p *parser) name() token {
	t := p.next()
	if t.kind != tokWord && t.kind != tokQuoted {
		p.fail(t.pos, "expected a name, not %s", t)
	}
	return t
}
