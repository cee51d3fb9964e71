package syntax

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var binaryOperators = []string{"->>", "->", "||", "@>", "<@", "&&", "@@", "?"}

// IsOperator reports whether the name of a [Call] is that of a binary operator.
func IsOperator(name string) bool { return slices.Contains(binaryOperators, name) }

// operand reads operands joined by operators, which all associate to the left, as in both
// databases.
func (p *parser) operand() Operand {
	depth := p.depth
	o := p.cast()
	for slices.ContainsFunc(binaryOperators, p.peek().Is) {
		t := p.next()
		p.enter(t.Pos)
		o = Computed(t.Pos, Call{Name: t.Text, Args: []Operand{o, p.cast()}})
	}
	p.depth = depth
	return o
}

func (p *parser) cast() Operand {
	o := p.primary()
	for p.peek().Is("::") {
		p.enter(p.next().Pos)
		o = p.castTo(o)
	}
	if t := p.peek(); o.IsNow() && (p.accept("+") || p.accept("-")) {
		p.expect("interval")
		text := p.next()
		var ok bool
		if o.Shift, ok = parseInterval(text.Text, t.Is("-")); !ok || text.Kind != sqltext.String {
			p.fail(text.Pos, "expected an interval such as '7 days' or '1 hour 30 minutes'")
		}
	}
	return o
}

func (p *parser) castTo(o Operand) Operand {
	if o.Kind != IsColumn && (p.accept("jsonb") || p.accept("regconfig")) {
		return o
	}
	switch typ := p.typeName(); o.Kind {
	case IsParam: // has the type of what it is compared with
	case IsString, IsNumber:
		o.Kind, o.Type = IsTyped, typ
	default:
		o = Computed(o.Pos, Call{Name: "::", Args: []Operand{o}, Type: typ})
	}
	return o
}

// parenthesized reads an operand or a scalar subquery, after the opening parenthesis.
func (p *parser) parenthesized(pos int) Operand {
	if p.atSelect() {
		all := p.selects(false)
		if len(all) > 1 {
			p.fail(all[1].Pos, "UNION needs IN or EXISTS")
		}
		return Computed(pos, Call{Name: "select", Scalar: all[0]})
	}
	list := p.operands(")")
	if len(list) != 1 {
		p.fail(pos, "row comparisons are not supported: compare each column, or use EXISTS")
	}
	return list[0]
}

// operands reads a list and its closing symbol.
func (p *parser) operands(end string) (list []Operand) {
	p.enter(p.peek().Pos)
	for !p.accept(end) {
		if len(list) > 0 {
			p.expect(",")
		}
		p.count(p.peek().Pos)
		list = append(list, p.operand())
	}
	p.depth--
	return list
}

// opensOperand reports whether the next token, a parenthesis, begins an operand and not a
// condition.
func (p *parser) opensOperand() bool {
	if p.tokens[p.at+1].Is("select") {
		return true
	}
	after := p.tokens.At(p.tokens.Closing(p.at) + 1)
	return after.Kind == sqltext.Symbol && !after.IsAny(")", ",") || after.IsAny("in", "is", "not", "like", "ilike", "between")
}

// anyOf reads what follows = ANY or <> ALL.
func (p *parser) anyOf(e Test) Expr {
	p.expect("(")
	e.Op = "in"
	if p.atSelect() {
		e.Selects = p.selects(false)
		return e
	}
	o := p.operand()
	p.expect(")")
	switch e.Args = []Operand{o}; {
	case o.Kind == IsParam:
		e.List = true
	case o.Calls("array"):
		e.Args = o.Call.Args
	default:
		e.Op = "any"
	}
	return e
}

// isTruth rewrites x IS [NOT] TRUE or FALSE, which is never unknown.
func isTruth(e Test, value bool) Expr {
	known := Test{Left: e.Left, Op: "null", Not: true, Pos: e.Pos}
	holds := Test{Left: e.Left, Not: !value, Pos: e.Pos}
	var out Expr = Logical{Op: "and", Args: []Expr{known, holds}, Truth: true}
	if e.Not {
		out = Logical{Op: "not", Args: []Expr{out}}
	}
	return out
}
