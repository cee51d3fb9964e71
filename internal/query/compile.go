package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// param is a parameter as far as it is known.
type param struct {
	name   string
	spec   Param
	typ    row.Type
	known  bool // typ is known
	list   bool
	used   bool
	hint   row.Kind // its type, if no column gives one
	stored bool     // the value comes from a row, which in SQLite may hold any type
	// takesInstants means that an instant may stand for a stored time, even for an integer.
	takesInstants bool
}

type compiler struct {
	q         *Query
	part      string
	inexact   []string
	timed     int // how many of inexact are about leaves that have a clock
	catalog   Catalog
	scope     *scope
	expanding []string // the rules and entities around the current text
	depth     int      // of subqueries
	tests     int
	negations int // the NOT EXISTS, NOT IN, scalar subqueries and sets around the current text
	// negationsAroundRule counts those of them that are around the innermost rule of an entity.
	negationsAroundRule int
	// expanded has the labels of the rules and entities whose tables have been counted.
	expanded []string
	// inRepetition means that one of those is being expanded again.
	inRepetition bool
	// repeatedSources counts the tables of such repetitions, and of a [denyList]'s second test.
	repeatedSources int
	// generates means that the current text is the join of an include, or an order by one.
	generates bool
	// joinSources counts the tables of that join.
	joinSources int
	// negatedWithheld counts the reads of withheld relations that have been met within negations.
	negatedWithheld int
	// entityRules counts the rules of entities around the current text.
	entityRules int
	// inWatch means that the current text is a watch, which adds nothing to the result.
	inWatch bool
	// denies means that an odd number of NOT EXISTS and NOT IN are around the current text.
	denies bool
	// scalars counts the scalar subqueries around the current text.
	scalars int
	// inRelated means that the current text is a some or a none of a filter.
	inRelated bool
	// twoReadings counts the comparisons for which a scalar subquery is written twice: those that
	// read stored values as instants, and those with a [reading].
	twoReadings int
	admission   *admission // nil for an ordinary query

	// For the query of an include.
	root             *Query
	nested           *Nested
	level            int
	join             string // relates its rows to the parent
	whereReadsParent bool
	repeats          bool // the conditions were compiled before, so their value tests have names
}

func (c *compiler) fail(pos int, format string, args ...any) {
	panic(&SyntaxError{c.part, pos + 1, fmt.Sprintf(format, args...)})
}

func (c *compiler) predicate(part, text string) (*node, error) {
	c.part, c.scope = part, scopeOf(c.q.sources[0])
	c.generates = part == "by"
	n, err := c.condition(text, false)
	if c.generates { // The join comes first, and leaves the whole bounds to the declared conditions.
		c.joinSources = c.countedSources() - 1
		c.tests = 0
	}
	return n, err
}

func (c *compiler) condition(text string, not bool) (n *node, err error) {
	e, err := syntax.ParseScaled(text, c.scale())
	if err != nil {
		return nil, inPart(c.part, err)
	}
	defer catch(&err)
	if isJoin := c.nested != nil && c.part == "by" && len(c.expanding) == 0; isJoin {
		c.nested.markJunction(e)
	}
	if own := c.nested == nil && len(c.expanding) == 0; own && c.excerpt() != nil {
		return c.excerptOf(e), nil
	}
	return c.node(e, not), nil
}

// column finds a column of the query's own table.
func (c *compiler) column(o syntax.Operand, part string) (int, error) {
	t := c.q.Table
	if o.Table != "" && !strings.EqualFold(o.Table, t.Identity().Table) {
		return -1, &SyntaxError{part, o.Pos + 1, "expected a column of " + t.Name.String()}
	}
	i := findColumn(t, o)
	if i < 0 {
		return i, &SyntaxError{part, o.Pos + 1, noColumn(t, o.Text)}
	}
	return i, nil
}

func (c *compiler) node(e syntax.Expr, not bool) *node {
	l, ok := e.(syntax.Logical)
	if !ok {
		before := c.negatedWithheld
		n := c.markExpressions(c.test(e.(syntax.Test), not))
		if c.negations == 0 && c.negatedWithheld > before {
			c.negatedWithheld = before // The tests around this one are not negated, so they stay.
			return c.falsified(n)
		}
		return n
	}
	if l.Op == "not" {
		return c.node(l.Args[0], !not)
	}
	n := &node{op: opAnd}
	if (l.Op == "or") != not {
		n.op = opOr
	}
	for _, a := range l.Args {
		kid := c.node(a, not)
		if kid.op == n.op {
			n.kids = append(n.kids, kid.kids...)
		} else {
			n.kids = append(n.kids, kid)
		}
	}
	return n
}

func (c *compiler) test(t syntax.Test, not bool) *node {
	not = not != t.Not
	c.spend(1+len(t.Args), t.Pos)
	if t.Op == "" {
		function := t.Left.Function()
		if !function.Reserved {
			if n := c.rule(t.Left, not); n != nil {
				return n
			}
		}
		switch function.Name {
		case "contains":
			return c.substring(t.Left, not)
		case "search":
			return c.search(t.Left, not)
		}
	}
	t.Left, t.Args = c.resolve(t.Left), c.resolveAll(t.Args)
	switch {
	case t.Selects != nil:
		return c.quantified(t, not)
	case !t.List || t.Args[0].Kind == syntax.IsParam: // otherwise the list is an argument of a rule
	case t.Args[0].Kind == syntax.IsArray:
		t.List, t.Args = false, slices.Clone(t.Args[0].Call.Args)
	default:
		t.Op = "any"
	}
	t = c.withParentTerm(t)
	switch t.Op {
	case "":
		return c.boolean(t, not)
	case "set":
		return c.inNamedSet(t, not)
	case "null":
		return c.null(t, not)
	case "between":
		return c.between(t, not)
	case "in":
		return c.in(t, not)
	case "any":
		return c.contains(t, not)
	case "like", "ilike":
		return c.collate(c.like(t, not))
	case "distinct":
		if o := t.Args[0]; c.q.dialect().DynamicTypes && (o.Kind == syntax.IsTrue || o.Kind == syntax.IsFalse) {
			c.fail(o.Pos, "SQLite reads this as a test of truth: write 1 or 0")
		}
	}
	o := map[string]op{"=": opEq, "<>": opNe, "<": opLt, "<=": opLe, ">": opGt, ">=": opGe, "distinct": opDistinct}[t.Op]
	if not {
		o = o.negated()
	}
	return c.compare(t.Left, o, t.Args[0])
}

func (c *compiler) leaf(o op) *node {
	return &node{op: o, col: -1, col2: -1, exact: true, dynamic: c.q.dialect().DynamicTypes}
}

// rerun marks a leaf that only the database can decide.
func (c *compiler) rerun(n *node, format string, args ...any) *node {
	n.exact = false
	c.inexact = append(c.inexact, c.part+": "+fmt.Sprintf(format, args...))
	return n
}
