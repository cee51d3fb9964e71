package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// boolean compiles an operand that stands alone.
func (c *compiler) boolean(t syntax.Test, not bool) *node {
	o := t.Left
	flip := func(n *node) *node {
		if not {
			n.op = n.op.negated()
		}
		return n
	}
	switch o.Kind {
	case syntax.IsTrue, syntax.IsFalse:
		n := c.leaf(opConst)
		n.arg.value = row.BoolValue((o.Kind == syntax.IsTrue) != not)
		return n
	case syntax.IsNull:
		return c.leaf(opConst)
	case syntax.IsParam:
		n := c.leaf(opParam)
		n.arg = c.param(o, row.Type{Kind: row.Bool}, false)
		return flip(n)
	case syntax.IsColumn:
		n := c.leaf(opTrue)
		n.col = c.use(o)
		if typ := c.typ(n.col); !isDynamic(typ) && typ.Kind != row.Bool {
			c.fail(o.Pos, "column %s is %s, not boolean", o.Text, typ.Kind)
		}
		n.nonzero = c.q.dialect().NumericBooleans
		return flip(n)
	}
	c.fail(o.Pos, "expected a comparison or a boolean")
	return nil
}

func (c *compiler) null(t syntax.Test, not bool) *node {
	n := c.leaf(opIsNull)
	switch t.Left.Kind {
	case syntax.IsColumn:
		n.col = c.use(t.Left)
		// MySQL finds a zero date with IS NULL, and also with IS NOT NULL.
		if col := c.q.terms[n.col]; col.Type.ZeroIsNull && col.NotNull && !not {
			zero := syntax.Operand{Kind: syntax.IsString, Text: "-infinity", Pos: t.Pos}
			return &node{op: opOr, kids: []*node{n, c.compare(t.Left, opEq, zero)}}
		}
	case syntax.IsParam:
		n.op = opParamNull
		n.arg = c.param(t.Left, row.Type{}, false)
	default:
		if c.scope.args == nil {
			c.fail(t.Left.Pos, "IS NULL of a literal")
		}
		n.op, n.arg.value = opConst, row.BoolValue((t.Left.Kind == syntax.IsNull) != not)
	}
	if not {
		n.op = n.op.negated()
	}
	return n
}

func (c *compiler) between(t syntax.Test, not bool) *node {
	lo, hi := opGe, opLe
	n := &node{op: opAnd}
	if not {
		lo, hi, n.op = lo.negated(), hi.negated(), opOr
	}
	n.kids = []*node{c.compare(t.Left, lo, t.Args[0]), c.compare(t.Left, hi, t.Args[1])}
	return n
}

// compare compiles a comparison or IS [NOT] DISTINCT FROM.
func (c *compiler) compare(left syntax.Operand, o op, right syntax.Operand) *node {
	return c.withInstants(c.collate(c.compareAsStored(left, o, right)))
}

// compareAsStored is [compiler.compare] for callers that need a single leaf.
func (c *compiler) compareAsStored(left syntax.Operand, o op, right syntax.Operand) *node {
	if left.Kind != syntax.IsColumn {
		if right.Kind != syntax.IsColumn {
			return c.valueTest(left, o, right)
		}
		left, right, o = right, left, o.flipped()
	}
	if right.Kind == syntax.IsClock {
		n := c.compare(left, o, c.clock(right, left))
		c.noteClock(n)
		return n
	}
	if c.depth > 0 && c.admission == nil && right.Kind == syntax.IsColumn && left.Term == right.Term {
		c.fail(left.Pos, "column %s is compared with itself: write outer.%[1]s for that of the outer table", left.Text)
	}
	n := c.leaf(o)
	n.col = c.use(left)
	typ := c.typ(n.col)
	if typ.Kind == row.JSON {
		c.needsFullSyntax(left.Pos, "a comparison of JSON", useGeneratedColumn)
	}
	n.collate = typ.Collation
	if right.Kind == syntax.IsColumn {
		n.col2 = c.use(right)
		c.pair(n, left, right)
	} else {
		n.arg = c.arg(right, typ)
	}
	if !n.exact {
		return n
	}
	err := typ.Ordered()
	if o == opEq || o == opNe || o == opDistinct || o == opNotDistinct {
		err = typ.Equatable()
	}
	if err != nil {
		return c.rerun(n, "column %s: %v", left.Text, err)
	}
	return n
}

// pair checks the comparison of two columns.
func (c *compiler) pair(n *node, left, right syntax.Operand) {
	a, b := c.typ(n.col), c.typ(n.col2)
	if isDynamic(a) {
		if a.Affinity != b.Affinity && !(a.Affinity.Number() && b.Affinity.Number()) {
			c.rerun(n, "columns %s and %s have different affinity, so one of them is converted", left.Text, right.Text)
		}
		return
	}
	number := func(t row.Type) bool { return t.Kind == row.Int || t.Kind == row.Float || t.Kind == row.Numeric }
	switch {
	case a.Kind == b.Kind && a.Kind != row.Enum && a.Kind != row.Text, a.Kind == row.Enum && b.Kind == row.Enum && a.Name == b.Name:
	case a.Kind == row.Text && b.Kind == row.Text:
		if a.Collation != b.Collation {
			c.rerun(n, "columns %s and %s are compared by rules of the database", left.Text, right.Text)
		}
	case number(a) && number(b):
		if a.Kind == row.Float || b.Kind == row.Float {
			c.rerun(n, "columns %s and %s: the database rounds one of them to float", left.Text, right.Text)
		}
	case c.q.dialect().NumericBooleans && (a.Kind == row.Bool && number(b) || number(a) && b.Kind == row.Bool):
		c.rerun(n, "columns %s and %s are compared as numbers", left.Text, right.Text)
	case a.Kind >= row.Timestamp && a.Kind <= row.Date && b.Kind >= row.Timestamp && b.Kind <= row.Date:
		c.rerun(n, "columns %s and %s: the comparison depends on the time zone of a session", left.Text, right.Text)
	case a.Kind == row.Opaque && b.Kind == row.Text, a.Kind == row.Text && b.Kind == row.Opaque:
		c.rerun(n, "columns %s and %s are compared by rules of the database", left.Text, right.Text)
	default:
		c.fail(right.Pos, "column %s is %s and %s is %s", left.Text, a.Kind, right.Text, b.Kind)
	}
}
