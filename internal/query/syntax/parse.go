package syntax

import (
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Bounds of a definition.
const (
	MaxText   = 64 << 10 // bytes of a where or an order
	maxNested = 64       // parentheses and NOTs within each other
	maxLeaves = 1024     // comparisons, and values of all lists
)

// Error says where a text is wrong.
type Error struct {
	Pos  int // the offset of the byte, from 0
	Text string
}

func (e *Error) Error() string { return fmt.Sprintf("at %d: %s", e.Pos+1, e.Text) }

type parser struct {
	tokens sqltext.Tokens
	at     int
	depth  int
	leaves int
	scale  int // multiplies the bounds
}

// fail ends the parser by a panic, which catch turns into an error.
func (p *parser) fail(pos int, format string, args ...any) {
	panic(&Error{pos, fmt.Sprintf(format, args...)})
}

func catch(err *error) {
	switch e := recover().(type) {
	case nil:
	case *Error:
		*err = e
	default:
		panic(e)
	}
}

// ParseCondition parses a where or an access rule. Its error is an [*Error].
func ParseCondition(text string) (Expr, error) { return ParseScaled(text, 1) }

// ParseScaled is [ParseCondition] with bounds that are scale times as large.
func ParseScaled(text string, scale int) (_ Expr, err error) {
	defer catch(&err)
	p := &parser{scale: scale}
	p.lex(text)
	e := p.or()
	if t := p.peek(); t.Kind != sqltext.End {
		p.fail(t.Pos, "expected AND, OR or the end, not %s", t)
	}
	return e, nil
}

// ParseOrder parses an order, which may be empty. Its error is an [*Error].
func ParseOrder(text string) (items []OrderItem, err error) {
	defer catch(&err)
	p := &parser{scale: 1}
	p.lex(text)
	for p.peek().Kind != sqltext.End {
		if len(items) > 0 {
			p.expect(",")
		}
		it := OrderItem{Pos: p.peek().Pos}
		if it.Column = p.operand(); it.Column.Kind != IsColumn || it.Column.Call != nil {
			p.fail(it.Pos, "an order consists of columns")
		}
		if p.accept("collate") {
			t := p.next()
			name := strings.ToUpper(t.Text)
			if !t.IsName() || name != "C" && name != "BINARY" {
				p.fail(t.Pos, `the collations of an order are "C" (PostgreSQL) and BINARY (SQLite)`)
			}
			it.Bytes = true
		}
		if it.Desc = p.accept("desc"); !it.Desc {
			p.accept("asc")
		}
		if p.accept("nulls") {
			switch t := p.next(); {
			case t.Is("first"), t.Is("last"):
				it.Nulls = strings.ToLower(t.Text)
			default:
				p.fail(t.Pos, "expected FIRST or LAST, not %s", t)
			}
		}
		items = append(items, it)
	}
	return items, nil
}

func (p *parser) peek() sqltext.Token { return p.tokens[p.at] }

func (p *parser) next() sqltext.Token {
	t := p.tokens[p.at]
	if t.Kind != sqltext.End {
		p.at++
	}
	return t
}

func (p *parser) accept(s string) bool {
	ok := p.peek().Is(s)
	if ok {
		p.at++
	}
	return ok
}

func (p *parser) expect(s string) {
	if t := p.peek(); !p.accept(s) {
		p.fail(t.Pos, "expected %s, not %s", strings.ToUpper(s), t)
	}
}

func (p *parser) or() Expr { return p.joined("or", p.and) }

func (p *parser) and() Expr { return p.joined("and", p.not) }

func (p *parser) joined(op string, item func() Expr) Expr {
	args := []Expr{item()}
	for p.accept(op) {
		args = append(args, item())
	}
	if len(args) == 1 {
		return args[0]
	}
	return Logical{Op: op, Args: args}
}

func (p *parser) not() Expr {
	t := p.peek()
	switch {
	case p.accept("not"):
		p.enter(t.Pos)
		e := p.not()
		p.depth--
		return Logical{Op: "not", Args: []Expr{e}}
	case p.accept("exists"):
		p.expect("(")
		return Test{Left: Operand{Kind: IsNull}, Op: "exists", Selects: p.selects(true), Pos: t.Pos}
	case t.Is("(") && !p.opensOperand():
		p.next()
		p.enter(t.Pos)
		e := p.or()
		p.depth--
		p.expect(")")
		if joined, ok := e.(Logical); ok {
			joined.Parenthesized = true
			return joined
		}
		return e
	}
	return p.test()
}

func (p *parser) enter(pos int) {
	if p.depth++; p.depth > maxNested*p.scale {
		p.fail(pos, "more than %d levels", maxNested*p.scale)
	}
}

func (p *parser) count(pos int) {
	if p.leaves++; p.leaves > maxLeaves*p.scale {
		p.fail(pos, "more than %d comparisons and values", maxLeaves*p.scale)
	}
}

func (p *parser) test() Expr {
	e := Test{Left: p.operand(), Pos: p.peek().Pos}
	p.count(e.Pos)
	t := p.next()
	if t.Kind == sqltext.Symbol {
		switch t.Text {
		case "=", "<>", "<", "<=", ">", ">=":
			e.Op = t.Text
		case "!=":
			e.Op = "<>"
		}
		if e.Op != "" {
			if e.Op == "=" && p.peek().Is("any") || e.Op == "<>" && p.peek().Is("all") && p.tokens[p.at+1].Is("(") {
				e.Not = p.next().Is("all")
				return p.anyOf(e)
			}
			e.Args = []Operand{p.operand()}
			return e
		}
	}
	if t.Is("not") {
		e.Not = true
		t = p.next()
		if !t.Is("in") && !t.Is("between") && !t.Is("like") && !t.Is("ilike") {
			p.fail(t.Pos, "expected IN, BETWEEN, LIKE or ILIKE after NOT, not %s", t)
		}
	}
	switch {
	case t.Is("in"):
		return p.in(e)
	case t.Is("between"):
		e.Op = "between"
		e.Args = []Operand{p.operand()}
		p.expect("and")
		e.Args = append(e.Args, p.operand())
		p.count(t.Pos)
		return e
	case t.Is("like"), t.Is("ilike"):
		e.Op = strings.ToLower(t.Text)
		e.Args = []Operand{p.operand()}
		if p.accept("escape") {
			t := p.next()
			if t.Kind != sqltext.String {
				p.fail(t.Pos, "ESCAPE takes a 'character', not %s", t)
			}
			e.Escape = &t.Text
		}
		return e
	case t.Is("is"):
		e.Not = p.accept("not")
		switch t := p.next(); {
		case t.Is("null"):
			e.Op = "null"
		case t.Is("true"), t.Is("false"):
			return isTruth(e, t.Is("true"))
		case t.Is("distinct"):
			p.expect("from")
			e.Op = "distinct"
			e.Args = []Operand{p.operand()}
		default:
			p.fail(t.Pos, "expected NULL, TRUE, FALSE or DISTINCT FROM, not %s", t)
		}
		return e
	}
	if t.Kind == sqltext.Symbol && t.Text != ")" {
		p.fail(t.Pos, "operator %s is not supported", t)
	}
	if t.Kind != sqltext.End {
		p.at--
	}
	return e // a boolean
}

func (p *parser) in(e Test) Expr {
	e.Op = "in"
	if t := p.peek(); t.Kind == sqltext.Param {
		e.List = true
		e.Args = []Operand{p.param()}
		return e
	}
	if p.accept("set") {
		e.Op, e.Set = "set", p.name().Text
		return e
	}
	if writable := p.accept("writable"); writable || p.accept("visible") {
		name := p.name()
		e.Selects = []*Selection{{From: []FromItem{{Name: name, Alias: name, Visible: true, Writable: writable}}, ByKey: true, Pos: name.Pos}}
		return e
	}
	p.expect("(")
	if p.atSelect() {
		e.Selects = p.selects(false)
		return e
	}
	for {
		e.Args = append(e.Args, p.operand())
		p.count(e.Pos)
		if p.accept(")") {
			return e
		}
		p.expect(",")
	}
}

func (p *parser) param() Operand {
	t := p.next()
	if t.Kind != sqltext.Param {
		p.fail(t.Pos, "expected a $parameter that is a list, not %s", t)
	}
	return Operand{Kind: IsParam, Text: t.Text, Pos: t.Pos}
}

// reserved are the words that name a column only if they are quoted.
var reserved = map[string]bool{
	"and": true, "or": true, "not": true, "in": true, "between": true, "like": true, "ilike": true, "is": true, "escape": true, "collate": true, "any": true,
	"select": true, "from": true, "where": true, "case": true, "cast": true, "exists": true, "asc": true, "desc": true,
}

func (p *parser) primary() Operand {
	t := p.next()
	o := Operand{Text: t.Text, Pos: t.Pos}
	switch t.Kind {
	case sqltext.Param:
		o.Kind = IsParam
	case sqltext.Number:
		o.Kind = IsNumber
	case sqltext.String:
		o.Kind = IsString
	case sqltext.QuotedName:
		return p.column(t)
	case sqltext.Word:
		return p.word(t, o)
	default:
		if t.Is("(") {
			return p.parenthesized(t.Pos)
		}
		if (t.Is("-") || t.Is("+")) && p.peek().Kind == sqltext.Number {
			o.Kind = IsNumber
			o.Text = strings.TrimPrefix(t.Text+p.next().Text, "+")
			return o
		}
		if t.Is("`") {
			p.fail(t.Pos, "expected a column, a $parameter or a literal, not %s; quote a name with double quotes", t)
		}
		p.fail(t.Pos, "expected a column, a $parameter or a literal, not %s", t)
	}
	return o
}

func (p *parser) word(t sqltext.Token, o Operand) Operand {
	lower := strings.ToLower(t.Text)
	switch {
	case lower == "true":
		o.Kind = IsTrue
	case lower == "false":
		o.Kind = IsFalse
	case lower == "null":
		o.Kind = IsNull
	case lower == "cast" && p.accept("("):
		p.enter(t.Pos)
		o = p.operand()
		p.expect("as")
		o = p.castTo(o)
		p.expect(")")
	case lower == "array":
		if !p.accept("[") {
			return p.column(t)
		}
		if o = Computed(t.Pos, Call{Name: lower, Args: p.operands("]")}); len(o.Call.Args) == 0 {
			p.fail(t.Pos, "an ARRAY needs a value")
		}
	case reserved[lower]:
		p.fail(t.Pos, "expected a column, a $parameter or a literal, not %s", t)
	case p.peek().Kind == sqltext.String:
		if typeKinds[lower] == 0 {
			p.fail(t.Pos, "%s is not a type of literals", t)
		}
		o.Kind, o.Type, o.Text = IsTyped, lower, p.next().Text
	case p.accept("("):
		o.Kind, o.Call = IsColumn, &Call{Name: lower, Args: p.operands(")")}
		if lower == "now" && (p.peek().Is("-") || p.peek().Is("+")) {
			p.fail(t.Pos, "function %q is not supported: write $now - interval '7 days'", lower)
		}
	default:
		return p.column(t)
	}
	return o
}

// column reads a column, which may follow its table.
func (p *parser) column(t sqltext.Token) Operand {
	o := Operand{Kind: IsColumn, Pos: t.Pos}
	if p.accept(".") {
		if o.Table, t = t.Text, p.name(); p.peek().Is("(") {
			p.fail(o.Pos, "function %s.%s is not supported: use $actor, or declare a rule", o.Table, t.Text)
		}
	}
	o.Text, o.Bare = t.Text, t.Kind == sqltext.Word
	return o
}

// typeName reads what follows :: .
func (p *parser) typeName() string {
	t := p.next()
	name := strings.ToLower(t.Text)
	if t.Kind == sqltext.Word && name == "double" {
		p.expect("precision")
	} else if t.Kind != sqltext.Word || typeKinds[name] == 0 {
		p.fail(t.Pos, "%s is not a type of literals; cast to another type, or use a generated column", t)
	}
	return name
}

// typeKinds are the types that a literal can name, in PostgreSQL only.
var typeKinds = map[string]row.Kind{
	"date": row.Date, "timestamp": row.Timestamp, "timestamptz": row.TimestampTZ, "uuid": row.UUID, "numeric": row.Numeric, "decimal": row.Numeric,
	"int": row.Int, "integer": row.Int, "bigint": row.Int, "double": row.Float, "float8": row.Float, "text": row.Text, "bool": row.Bool, "boolean": row.Bool, "bytea": row.Bytes,
}

// KindOf returns the kind of a type that a literal or a cast names in lower case, or zero.
func KindOf(typeName string) row.Kind { return typeKinds[typeName] }

// IsReserved reports whether a word in lower case names a column only if it is quoted.
func IsReserved(word string) bool { return reserved[word] }
