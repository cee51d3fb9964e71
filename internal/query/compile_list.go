package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

func (c *compiler) in(t syntax.Test, not bool) *node {
	n := c.leaf(opIn)
	if not {
		n.op = opNotIn
	}
	c.asReal(t)
	byColumn := t.Left.Kind != syntax.IsColumn || slices.ContainsFunc(t.Args, func(o syntax.Operand) bool { return o.Kind == syntax.IsColumn })
	if t.List {
		if t.Left.Kind != syntax.IsColumn {
			n = c.valueTest(t.Left, opIn, t.Args[0])
			if not {
				n.op = opNotParam
			}
			return n
		}
		n.byList = true
	}
	hasInstant := !t.List && t.Left.Kind == syntax.IsColumn && slices.ContainsFunc(t.Args, func(o syntax.Operand) bool {
		mayBeTime := o.Kind == syntax.IsParam || o.Kind == syntax.IsString
		column := *c.q.terms[t.Left.Term].Column
		isTime := timeformat.IsDeclared(column) ||
			o.Kind == syntax.IsParam && c.q.isDeclaredTime(arg{param: o.Text})
		return mayBeTime && isDynamic(column.Type) && isTime
	})
	if byColumn || hasInstant { // x IN (a, 1) is x = a OR x = 1
		o := opEq
		n = &node{op: opOr}
		if not {
			o, n.op = opNe, opAnd
		}
		for _, a := range t.Args {
			n.kids = append(n.kids, c.member(t.Left, o, a))
		}
		if len(n.kids) == 1 {
			return n.kids[0]
		}
		return n
	}
	n.col = c.use(t.Left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	if n.byList {
		n.arg = c.param(t.Args[0], typ, true)
	} else {
		for _, a := range t.Args {
			n.list = append(n.list, c.arg(a, typ))
		}
	}
	if err := typ.Equatable(); err != nil {
		return c.rerun(n, "column %s: %v", t.Left.Text, err)
	}
	return c.withInstants(c.collate(n))
}

// contains compiles value = ANY (column).
func (c *compiler) contains(t syntax.Test, not bool) *node {
	array := t.Args[0]
	if array.Kind != syntax.IsColumn {
		c.fail(array.Pos, "expected column = ANY ($list), or value = ANY (column) with an array column")
	}
	if t.Left.Kind == syntax.IsColumn || c.typ(array.Term).Elem == nil {
		return c.holds(c.element(t.Left, array), not)
	}
	n := c.leaf(opContains)
	if not {
		n.op = opNotContains
	}
	n.col = c.use(array)
	n.arg = c.arg(t.Left, *c.typ(n.col).Elem)
	return c.rerun(n, "column %s: the database searches arrays", array.Text)
}

// asReal makes several numbers in a list real if the column is. So does PostgreSQL, whatever else
// the list has; a single one is double precision.
func (c *compiler) asReal(t syntax.Test) {
	if t.Left.Kind != syntax.IsColumn {
		return
	}
	values := 0
	for _, a := range t.Args {
		if a.Kind != syntax.IsColumn {
			values++
		}
	}
	if typ := c.typ(c.use(t.Left)); typ.Kind != row.Float || typ.Bits != 32 || values < 2 {
		return
	}
	for i := range t.Args {
		if t.Args[i].Kind == syntax.IsNumber {
			t.Args[i].Kind = syntax.IsString
		}
	}
}

// member compares the left side of an IN with one of its values. If the value is a column, SQLite
// treats it as an expression and follows the rules of the left side alone.
func (c *compiler) member(left syntax.Operand, o op, right syntax.Operand) *node {
	if !c.q.dialect().DynamicTypes || right.Kind != syntax.IsColumn {
		return c.compare(left, o, right)
	}
	if left.Kind == syntax.IsColumn {
		n := c.compare(left, o, right)
		n.bare = true
		return n
	}
	n := c.leaf(o)
	n.bare, n.col = true, c.use(right)
	typ := c.typ(n.col)
	n.arg = c.bareArg(left, typ)
	if err := typ.Equatable(); err != nil {
		return c.rerun(n, "column %s: %v", right.Text, err)
	}
	return n
}

// bareArg is like arg, for a column whose affinity does not apply.
func (c *compiler) bareArg(o syntax.Operand, t row.Type) arg {
	if o.Kind != syntax.IsParam {
		return c.arg(o, row.Type{Engine: row.SQLite, Kind: row.Dynamic})
	}
	a := c.param(o, t, false)
	i := slices.IndexFunc(c.q.params, func(p param) bool { return p.name == a.param })
	if i >= 0 { // otherwise a column of the parent
		a.typ = c.q.params[i].typ
	}
	a.typ.Affinity = 0
	return a
}
