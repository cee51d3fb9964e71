package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// test writes a leaf like SQL. Known values follow their names in parentheses.
func (t *tracer) test(n *node) string {
	not := strings.Repeat("NOT ", bit(n.op == opFalse || n.op == opNotParam))
	operator := " " + strings.ToUpper(strings.TrimPrefix(opNames[n.op], "param "))
	switch {
	case n.op == opConst, n.op == opParam, n.op == opNotParam:
		return not + t.arg(n.arg)
	case n.col < 0:
		return t.arg(n.arg) + operator
	case n.op == opTrue, n.op == opFalse:
		return not + t.term(n.col)
	case n.op == opIsNull, n.op == opNotNull:
		return t.term(n.col) + operator
	case n.col2 >= 0 && n.op == opEq: // the inner column first
		return t.term(max(n.col, n.col2)) + " = " + t.term(min(n.col, n.col2))
	case n.col2 >= 0:
		return t.term(n.col) + operator + " " + t.term(n.col2)
	case n.list == nil:
		return t.term(n.col) + operator + " " + t.arg(n.arg)
	}
	var items []string
	for _, a := range n.list {
		items = append(items, t.arg(a))
	}
	return t.term(n.col) + operator + " (" + strings.Join(items, ", ") + ")"
}

func (t *tracer) term(i int) string {
	term := t.Query.terms[i]
	if slices.Contains(t.pinned, term.source) {
		return fmt.Sprintf("%s.%s (%.80s)", term.source.table.Table, term.Name, row.AppendJSON(nil, term.Type, t.terms[i]))
	}
	if term.source != nil || term.Name == probeName {
		return term.Name
	}
	var text strings.Builder
	for _, part := range term.sql {
		switch part := part.(type) {
		case string:
			text.WriteString(part)
		case int:
			text.WriteString(t.term(part))
		case arg:
			text.WriteString(t.arg(part))
		case listArg:
			text.WriteString(t.arg(arg(part)))
		default:
			text.WriteString(term.Name)
		}
	}
	return text.String()
}

func (t *tracer) arg(a arg) string {
	for _, v := range t.Query.tests {
		if v.name == a.param {
			return operandText(v.left) + " " + strings.ToUpper(opNames[v.op]) + " " + operandText(v.right)
		}
	}
	if value, param := a.json(); param == "" {
		return string(value)
	}
	return fmt.Sprintf("$%s (%.80s)", a.param, t.in[a.param])
}

func operandText(o syntax.Operand) string {
	if o.Kind == syntax.IsParam {
		return "$" + o.Text
	}
	return string(operandJSON(o, nil, nil))
}
