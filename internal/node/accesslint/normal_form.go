package accesslint

import (
	"reflect"
	"strings"

	"github.com/tidewire/tidewire/internal/query/syntax"
)

// normalForm returns the syntax tree of a condition in a form that equal rules share, so that they
// get equal findings. For example, NOT (A OR (SELECT count(*) FROM app.t) > 0) becomes
//
//	NOT a AND NOT EXISTS (SELECT FROM t)
//
// That is [syntax.Normalize] on all levels, with all text in lower case. The form omits casts,
// schemas, aggregates, intervals, escapes, and the result that EXISTS ignores. It is nil for a
// condition that does not parse.
func normalForm(text string) syntax.Expr { return rewriter{}.condition(parse(text)) }

// isSameRule reports whether two conditions have the same normal form.
func isSameRule(a, b string) bool {
	withoutPositions := rewriter{replaceOperand: func(o syntax.Operand) syntax.Operand {
		o.Pos = 0
		return o
	}}
	return reflect.DeepEqual(withoutPositions.condition(parse(a)), withoutPositions.condition(parse(b)))
}

// isConstant reports whether a condition in normal form is only the literal TRUE or FALSE.
func isConstant(e syntax.Expr, literal syntax.OperandKind) bool {
	t, isTest := e.(syntax.Test)
	return isTest && t.Op == "" && !t.Not && t.Left.Kind == literal
}

// rewriter copies a syntax tree into its [normalForm]. Its functions may be nil. They get each node
// of the copy, the innermost first, and return what takes its place.
type rewriter struct {
	replaceOperand func(syntax.Operand) syntax.Operand // does not get computed operands
	replaceTest    func(syntax.Test) syntax.Expr
}

// substituting returns a rewriter that replaces parameters, which are named in lower case.
func substituting(values map[string]syntax.Operand) rewriter {
	return rewriter{replaceOperand: func(o syntax.Operand) syntax.Operand {
		if value, isGiven := values[o.Text]; isGiven && o.Kind == syntax.IsParam {
			return value
		}
		return o
	}}
}

func (r rewriter) condition(e syntax.Expr) syntax.Expr {
	switch e := syntax.Normalize(e, false).(type) {
	case syntax.Logical:
		for i, arg := range e.Args { // Normalize has copied them.
			e.Args[i] = r.condition(arg)
		}
		return e
	case syntax.Test:
		t := syntax.Test{Left: r.operand(e.Left), Op: e.Op, Not: e.Not, Args: r.operands(e.Args), Set: strings.ToLower(e.Set), List: e.List}
		if e.Op == "exists" {
			t.Left = syntax.Operand{Kind: syntax.IsNull} // The EXISTS of a count has the zero value.
		}
		for _, s := range e.Selects {
			t.Selects = append(t.Selects, r.selection(s, e.Op))
		}
		if r.replaceTest != nil {
			return r.replaceTest(t)
		}
		return t
	}
	return nil
}

func (r rewriter) operands(list []syntax.Operand) (copies []syntax.Operand) {
	for _, o := range list {
		copies = append(copies, r.operand(o))
	}
	return copies
}

func (r rewriter) operand(o syntax.Operand) syntax.Operand {
	switch {
	case o.Calls("::"):
		return r.operand(o.Call.Args[0])
	case o.Calls("select"):
		return syntax.Computed(0, syntax.Call{Name: o.Call.Name, Scalar: r.selection(o.Call.Scalar, "")})
	case o.Call != nil:
		return syntax.Computed(0, syntax.Call{Name: o.Call.Name, Args: r.operands(o.Call.Args)})
	case o.Kind == syntax.IsTyped:
		o.Kind = syntax.IsString
	}
	o = syntax.Operand{Kind: o.Kind, Table: strings.ToLower(o.Table), Text: strings.ToLower(o.Text), Pos: o.Pos}
	if r.replaceOperand != nil {
		return r.replaceOperand(o)
	}
	return o
}

// selection copies a subquery of a test with the operator op.
func (r rewriter) selection(s *syntax.Selection, op string) *syntax.Selection {
	copied := &syntax.Selection{ByKey: s.ByKey}
	if s.Result != nil && op != "exists" {
		copied.Result = new(r.operand(*s.Result))
	}
	for _, item := range s.From {
		from := syntax.FromItem{Visible: item.Visible, Writable: item.Writable, On: r.condition(item.On)}
		from.Name.Text = item.Name.Text
		if !item.Visible { // The names of entities are case-sensitive.
			from.Name.Text = strings.ToLower(item.Name.Text)
		}
		from.Alias.Text = aliasOf(item)
		copied.From = append(copied.From, from)
	}
	copied.Where = r.condition(s.Where)
	return copied
}
