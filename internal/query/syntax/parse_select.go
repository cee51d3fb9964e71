package syntax

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// unsupportedClauses maps a keyword to what to write instead.
var unsupportedClauses = map[string]string{
	"left": "use an inner JOIN, or NOT EXISTS", "right": "use an inner JOIN, or NOT EXISTS", "full": "use an inner JOIN, or NOT EXISTS",
	"cross": "use JOIN … ON", "natural": "use JOIN … ON", "using": "use JOIN … ON", "lateral": "use EXISTS",
	"group": "compare with (SELECT count(*) …)", "having": "compare with (SELECT count(*) …)",
	"order": "use min() or max()", "limit": "use IN, min() or max()", "offset": "use IN, min() or max()",
	"intersect": "join two subqueries with AND", "except": "join two subqueries with AND NOT", "with": "declare a rule",
}

func (p *parser) rejectClause() {
	if t := p.peek(); t.Kind == sqltext.Word && unsupportedClauses[strings.ToLower(t.Text)] != "" {
		p.fail(t.Pos, "%s is not supported in a subquery: %s", strings.ToUpper(t.Text), unsupportedClauses[strings.ToLower(t.Text)])
	}
}

// atSelect reports whether a subquery begins, after its opening parenthesis.
func (p *parser) atSelect() bool {
	return p.peek().Is("select") || p.peek().Is("with") && p.tokens[p.at+1].Kind == sqltext.Word
}

// selects reads SELECTs joined by UNION, and the closing parenthesis.
func (p *parser) selects(exists bool) []*Selection {
	p.enter(p.peek().Pos)
	all := []*Selection{p.selection()}
	for p.accept("union") {
		p.accept("all")
		all = append(all, p.selection())
	}
	if exists && p.peek().Is("limit") && p.tokens[p.at+1].Text == "1" {
		p.at += 2
	}
	p.rejectClause()
	p.expect(")")
	p.depth--
	return all
}

func (p *parser) selection() *Selection {
	s := &Selection{Pos: p.peek().Pos}
	p.rejectClause()
	p.expect("select")
	p.accept("distinct")
	switch t := p.peek(); {
	case p.accept("*"), t.Is("from"):
	case (t.Is("count") || t.Is("min") || t.Is("max")) && p.tokens[p.at+1].Is("("):
		p.at += 2
		if s.Aggregate = strings.ToLower(t.Text); !t.Is("count") || !p.accept("*") {
			s.Result = new(p.operand())
		}
		p.expect(")")
	default:
		s.Result = new(p.operand())
	}
	if p.accept("as") {
		p.name()
	}
	if t := p.peek(); t.Is(",") {
		p.fail(t.Pos, "a subquery selects one column: use EXISTS to compare several")
	}
	p.expect("from")
	for s.From = []FromItem{p.fromItem()}; ; {
		if p.accept(",") {
			s.From = append(s.From, p.fromItem())
			continue
		}
		if !p.accept("inner") && !p.peek().Is("join") {
			break
		}
		p.expect("join")
		item := p.fromItem()
		p.rejectClause()
		p.expect("on")
		item.On = p.or()
		s.From = append(s.From, item)
	}
	if p.accept("where") {
		s.Where = p.or()
	}
	return s
}

func (p *parser) fromItem() FromItem {
	item := FromItem{Visible: p.accept("visible")}
	if item.Name = p.name(); !item.Visible && p.accept(".") {
		item.Schema, item.Name = item.Name, p.name()
	}
	item.Alias = item.Name
	t := p.peek()
	word := strings.ToLower(t.Text)
	keyword := reserved[word] || unsupportedClauses[word] != "" || slices.Contains([]string{"inner", "join", "on", "union"}, word)
	if p.accept("as") || t.Kind == sqltext.QuotedName || t.Kind == sqltext.Word && !keyword {
		item.Alias = p.name()
	}
	return item
}

func (p *parser) name() sqltext.Token {
	t := p.next()
	if !t.IsName() {
		p.fail(t.Pos, "expected a name, not %s", t)
	}
	return t
}
