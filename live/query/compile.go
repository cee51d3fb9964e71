package query

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/live/row"
)

type op uint8

const (
	opAnd op = iota
	opOr
	opConst       // arg
	opParam       // a boolean parameter
	opNotParam    // its negation
	opParamNull   // a parameter is NULL
	opParamGiven  // a parameter is not NULL
	opTrue        // a boolean column
	opFalse       // its negation
	opEq          // col compared with arg or col2
	opNe          //
	opLt          //
	opLe          //
	opGt          //
	opGe          //
	opNotDistinct //
	opDistinct    //
	opIn          // col with list, or with arg, a parameter that is a list
	opNotIn       //
	opIsNull      //
	opNotNull     //
	opLike        // col with arg
	opNotLike     //
	opContains    // col, an array, with arg
	opNotContains //
	opExists      // sub: EXISTS, or IN if it has a link
	opNotExists   //
)

var opNames = [...]string{
	"and", "or", "const", "param", "not param", "param is null", "param is not null", "true", "false", "=", "<>", "<", "<=", ">", ">=", "is not distinct", "is distinct", "in", "not in",
	"is null", "is not null", "like", "not like", "contains", "not contains", "set", "not set",
}

// negated returns the operation that is true where o is false, and unknown where o is unknown.
func (o op) negated() op {
	switch o {
	case opLt:
		return opGe
	case opGe:
		return opLt
	case opGt:
		return opLe
	case opLe:
		return opGt
	}
	for _, pair := range [][2]op{
		{opAnd, opOr},
		{opParam, opNotParam},
		{opParamNull, opParamGiven},
		{opTrue, opFalse},
		{opEq, opNe},
		{opNotDistinct, opDistinct},
		{opIn, opNotIn},
		{opIsNull, opNotNull},
		{opLike, opNotLike},
		{opContains, opNotContains},
	} {
		switch o {
		case pair[0]:
			return pair[1]
		case pair[1]:
			return pair[0]
		}
	}
	return o
}

// flipped returns the operation for exchanged sides.
func (o op) flipped() op {
	switch o {
	case opLt:
		return opGt
	case opGt:
		return opLt
	case opLe:
		return opGe
	case opGe:
		return opLe
	}
	return o
}

// node is a predicate in negation normal form: AND, OR and leaves.
type node struct {
	op       op
	kids     []*node
	col      int
	col2     int // -1 when the other side is not a column
	arg      arg
	list     []arg  // of IN
	byList   bool   // arg is a parameter that is a list
	escape   string // of LIKE; empty means none
	fold     bool   // LIKE ignores case
	exact    bool   // the leaf can be matched here
	sqlite   bool
	bare     bool // SQLite: the column is on the right side of an IN, where affinity and collation do not apply
	collate  row.Collation
	sub      *subquery
	guard    *node  // in a guarded statement, the node is evaluated only where this holds
	optional bool   // a list that is NULL allows every row
	bytes    bool   // text is compared by its bytes, as in [row.OrderKey]
	role     string // of a constant: in a statement it holds only under this role
	// clock is set if col2 is the clock and [Sets] can decide the leaf. Such a leaf is exact only
	// in a watch, so that elsewhere a row is routed to a result whatever the time is.
	clock *clockTest
}

// arg is a constant or a parameter, to be compared with a column of the type.
type arg struct {
	param     string
	value     row.Value
	typ       row.Type
	substring bool // the parameter becomes a pattern that finds it anywhere
	words     bool // the parameter becomes a search for its words, and NULL if it has none
	parted    bool // of words: joiners separate them
}

// leaf reports whether the node has no children.
func (n *node) leaf() bool { return n.op > opOr }

func conjunction(parts []*node) *node {
	switch len(parts) {
	case 0:
		return &node{op: opConst, arg: arg{value: row.BoolValue(true)}, exact: true, col: -1, col2: -1}
	case 1:
		return parts[0]
	}
	return &node{op: opAnd, kids: parts}
}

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
	// entityRules counts the rules of entities around the current text.
	entityRules int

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
	return c.condition(text, false)
}

func (c *compiler) condition(text string, not bool) (n *node, err error) {
	e, err := parseWhere(c.part, text)
	if err != nil {
		return nil, err
	}
	defer catch(&err)
	if own := c.nested == nil && len(c.expanding) == 0; own && c.excerpt() != nil {
		return c.excerptOf(e), nil
	}
	return c.node(e, not), nil
}

// column finds a column of the query's own table.
func (c *compiler) column(o operand, part string) (int, error) {
	t := c.q.Table
	if o.table != "" && !strings.EqualFold(o.table, t.Identity().Table) {
		return -1, &SyntaxError{part, o.pos + 1, "expected a column of " + t.Name.String()}
	}
	i := findColumn(t, o)
	if i < 0 {
		return i, &SyntaxError{part, o.pos + 1, noColumn(t, o.text)}
	}
	return i, nil
}

func (c *compiler) node(e expr, not bool) *node {
	l, ok := e.(logical)
	if !ok {
		return c.markExpressions(c.test(e.(test), not))
	}
	if l.op == "not" {
		return c.node(l.args[0], !not)
	}
	n := &node{op: opAnd}
	if (l.op == "or") != not {
		n.op = opOr
	}
	for _, a := range l.args {
		kid := c.node(a, not)
		if kid.op == n.op {
			n.kids = append(n.kids, kid.kids...)
		} else {
			n.kids = append(n.kids, kid)
		}
	}
	return n
}

func (c *compiler) test(t test, not bool) *node {
	not = not != t.not
	c.spend(1+len(t.args), t.pos)
	if t.op == "" {
		if t.left.calls("contains") {
			return c.substring(t.left, not)
		}
		if n := c.rule(t.left, not); n != nil {
			return n
		}
		if t.left.calls("search") { // a declared rule of that name comes first
			return c.search(t.left, not)
		}
	}
	t.left, t.args = c.resolve(t.left), c.resolveAll(t.args)
	switch {
	case t.selects != nil:
		return c.quantified(t, not)
	case !t.list || t.args[0].kind == isParam: // otherwise the list is an argument of a rule
	case t.args[0].kind == isArray:
		t.list, t.args = false, slices.Clone(t.args[0].call.args)
	default:
		t.op = "any"
	}
	switch t.op {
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
		return c.like(t, not)
	case "distinct":
		if o := t.args[0]; c.q.Table.Engine == row.SQLite && (o.kind == isTrue || o.kind == isFalse) {
			c.fail(o.pos, "SQLite reads this as a test of truth: write 1 or 0")
		}
	}
	o := map[string]op{"=": opEq, "<>": opNe, "<": opLt, "<=": opLe, ">": opGt, ">=": opGe, "distinct": opDistinct}[t.op]
	if not {
		o = o.negated()
	}
	return c.compare(t.left, o, t.args[0])
}

func (c *compiler) leaf(o op) *node {
	return &node{op: o, col: -1, col2: -1, exact: true, sqlite: c.q.Table.Engine == row.SQLite}
}

// rerun marks a leaf that only the database can decide.
func (c *compiler) rerun(n *node, format string, args ...any) *node {
	n.exact = false
	c.inexact = append(c.inexact, c.part+": "+fmt.Sprintf(format, args...))
	return n
}

// boolean compiles an operand that stands alone.
func (c *compiler) boolean(t test, not bool) *node {
	o := t.left
	flip := func(n *node) *node {
		if not {
			n.op = n.op.negated()
		}
		return n
	}
	switch o.kind {
	case isTrue, isFalse:
		n := c.leaf(opConst)
		n.arg.value = row.BoolValue((o.kind == isTrue) != not)
		return n
	case isNull:
		return c.leaf(opConst)
	case isParam:
		n := c.leaf(opParam)
		n.arg = c.param(o, row.Type{Kind: row.Bool}, false)
		return flip(n)
	case isColumn:
		n := c.leaf(opTrue)
		n.col = c.use(o)
		if typ := c.typ(n.col); typ.Engine == row.PostgreSQL && typ.Kind != row.Bool {
			c.fail(o.pos, "column %s is %s, not boolean", o.text, typ.Kind)
		}
		return flip(n)
	}
	c.fail(o.pos, "expected a comparison or a boolean")
	return nil
}

func (c *compiler) null(t test, not bool) *node {
	n := c.leaf(opIsNull)
	switch t.left.kind {
	case isColumn:
		n.col = c.use(t.left)
	case isParam:
		n.op = opParamNull
		n.arg = c.param(t.left, row.Type{}, false)
	default:
		if c.scope.args == nil {
			c.fail(t.left.pos, "IS NULL of a literal")
		}
		n.op, n.arg.value = opConst, row.BoolValue((t.left.kind == isNull) != not)
	}
	if not {
		n.op = n.op.negated()
	}
	return n
}

func (c *compiler) between(t test, not bool) *node {
	lo, hi := opGe, opLe
	n := &node{op: opAnd}
	if not {
		lo, hi, n.op = lo.negated(), hi.negated(), opOr
	}
	n.kids = []*node{c.compare(t.left, lo, t.args[0]), c.compare(t.left, hi, t.args[1])}
	return n
}

func (c *compiler) in(t test, not bool) *node {
	n := c.leaf(opIn)
	if not {
		n.op = opNotIn
	}
	c.asReal(t)
	byColumn := t.left.kind != isColumn || slices.ContainsFunc(t.args, func(o operand) bool { return o.kind == isColumn })
	if t.list {
		if t.left.kind != isColumn {
			if n = c.valueTest(t.left, opIn, t.args[0]); not {
				n.op = opNotParam
			}
			return n
		}
		n.byList = true
	}
	if byColumn { // x IN (a, 1) is x = a OR x = 1
		o := opEq
		n = &node{op: opOr}
		if not {
			o, n.op = opNe, opAnd
		}
		for _, a := range t.args {
			n.kids = append(n.kids, c.member(t.left, o, a))
		}
		if len(n.kids) == 1 {
			return n.kids[0]
		}
		return n
	}
	n.col = c.use(t.left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	if n.byList {
		n.arg = c.param(t.args[0], typ, true)
	} else {
		for _, a := range t.args {
			n.list = append(n.list, c.arg(a, typ))
		}
	}
	if err := typ.Equatable(); err != nil {
		return c.rerun(n, "column %s: %v", t.left.text, err)
	}
	return n
}

// contains compiles value = ANY (column).
func (c *compiler) contains(t test, not bool) *node {
	array := t.args[0]
	if array.kind != isColumn {
		c.fail(array.pos, "expected column = ANY ($list), or value = ANY (column) with an array column")
	}
	if t.left.kind == isColumn || c.typ(array.term).Elem == nil {
		return c.holds(c.element(t.left, array), not)
	}
	n := c.leaf(opContains)
	if not {
		n.op = opNotContains
	}
	n.col = c.use(array)
	n.arg = c.arg(t.left, *c.typ(n.col).Elem)
	return c.rerun(n, "column %s: the database searches arrays", array.text)
}

// asReal makes several numbers in a list real if the column is. So does PostgreSQL, whatever else
// the list has; a single one is double precision.
func (c *compiler) asReal(t test) {
	if t.left.kind != isColumn {
		return
	}
	values := 0
	for _, a := range t.args {
		if a.kind != isColumn {
			values++
		}
	}
	if typ := c.typ(c.use(t.left)); typ.Kind != row.Float || typ.Bits != 32 || values < 2 {
		return
	}
	for i := range t.args {
		if t.args[i].kind == isNumber {
			t.args[i].kind = isString
		}
	}
}

// member compares the left side of an IN with one of its values. If the value is a column, SQLite
// treats it as an expression and follows the rules of the left side alone.
func (c *compiler) member(left operand, o op, right operand) *node {
	if c.q.Table.Engine == row.PostgreSQL || right.kind != isColumn {
		return c.compare(left, o, right)
	}
	if left.kind == isColumn {
		n := c.compare(left, o, right)
		n.bare = true
		return n
	}
	n := c.leaf(o)
	n.bare, n.col = true, c.use(right)
	typ := c.typ(n.col)
	n.arg = c.bareArg(left, typ)
	if err := typ.Equatable(); err != nil {
		return c.rerun(n, "column %s: %v", right.text, err)
	}
	return n
}

// bareArg is like arg, for a column whose affinity does not apply.
func (c *compiler) bareArg(o operand, t row.Type) arg {
	if o.kind != isParam {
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

// compare compiles a comparison or IS [NOT] DISTINCT FROM.
func (c *compiler) compare(left operand, o op, right operand) *node {
	if left.kind != isColumn {
		if right.kind != isColumn {
			return c.valueTest(left, o, right)
		}
		left, right, o = right, left, o.flipped()
	}
	if right.kind == isClock {
		n := c.compare(left, o, c.clock(right, left))
		c.noteClock(n)
		return n
	}
	if c.depth > 0 && right.kind == isColumn && left.term == right.term {
		c.fail(left.pos, "column %s is compared with itself: write outer.%[1]s for that of the outer table", left.text)
	}
	n := c.leaf(o)
	n.col = c.use(left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	if right.kind == isColumn {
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
		return c.rerun(n, "column %s: %v", left.text, err)
	}
	return n
}

// pair checks the comparison of two columns.
func (c *compiler) pair(n *node, left, right operand) {
	a, b := c.typ(n.col), c.typ(n.col2)
	if a.Engine == row.SQLite {
		if a.Affinity != b.Affinity && !(a.Affinity.Number() && b.Affinity.Number()) {
			c.rerun(n, "columns %s and %s have different affinity, so one of them is converted", left.text, right.text)
		}
		return
	}
	number := func(t row.Type) bool { return t.Kind == row.Int || t.Kind == row.Float || t.Kind == row.Numeric }
	switch {
	case a.Kind == b.Kind && a.Kind != row.Enum && a.Kind != row.Text, a.Kind == row.Enum && b.Kind == row.Enum && a.Name == b.Name:
	case a.Kind == row.Text && b.Kind == row.Text:
		if a.Collation != b.Collation {
			c.rerun(n, "columns %s and %s are compared by rules of the database", left.text, right.text)
		}
	case number(a) && number(b):
		if a.Kind == row.Float || b.Kind == row.Float {
			c.rerun(n, "columns %s and %s: the database rounds one of them to float", left.text, right.text)
		}
	case a.Kind >= row.Timestamp && a.Kind <= row.Date && b.Kind >= row.Timestamp && b.Kind <= row.Date:
		c.rerun(n, "columns %s and %s: the comparison depends on the time zone of a session", left.text, right.text)
	case a.Kind == row.Opaque && b.Kind == row.Text, a.Kind == row.Text && b.Kind == row.Opaque:
		c.rerun(n, "columns %s and %s are compared by rules of the database", left.text, right.text)
	default:
		c.fail(right.pos, "column %s is %s and %s is %s", left.text, a.Kind, right.text, b.Kind)
	}
}

func (c *compiler) like(t test, not bool) *node {
	n := c.leaf(opLike)
	if not {
		n.op = opNotLike
	}
	if t.left.kind != isColumn || t.args[0].kind == isColumn && c.q.terms[t.args[0].term].source != nil {
		c.fail(t.left.pos, "LIKE needs a column before it and a pattern after it")
	}
	n.col = c.use(t.left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	sqlite := typ.Engine == row.SQLite
	citext := typ.Name == "citext" || strings.HasSuffix(typ.Name, ".citext")
	n.fold = sqlite || t.op == "ilike"
	switch {
	case sqlite && t.op == "ilike":
		c.fail(t.pos, "SQLite has no ILIKE: its LIKE ignores the case of ASCII letters")
	case !sqlite && typ.Kind != row.Text && !citext:
		c.fail(t.pos, "column %s is %s, not text", t.left.text, typ.Kind)
	}
	if !sqlite {
		n.escape = `\`
	}
	if t.escape != nil {
		n.escape = *t.escape
		if utf8.RuneCountInString(n.escape) > 1 || sqlite && n.escape == "" || n.escape == "%" || n.escape == "_" {
			c.fail(t.pos, "ESCAPE takes one character that is no wildcard")
		}
	}
	if o := t.args[0]; o.kind == isParam {
		n.arg = c.param(o, row.Type{Kind: row.Text}, false)
	} else if o.kind == isColumn {
		n.col2 = o.term
	} else if o.kind == isString {
		n.arg = arg{value: row.TextValue(o.text), typ: row.Type{Kind: row.Text}}
		if _, err := newPattern(o.text, n.escape, n.fold); err != nil {
			c.fail(o.pos, "%v", err)
		}
	} else if o.kind != isNull {
		c.fail(o.pos, "a pattern must be a string")
	}
	switch {
	case sqlite && typ.Affinity != row.AffinityText:
		return c.rerun(n, "column %s: LIKE converts values that are not text", t.left.text)
	case sqlite:
	case citext:
		return c.rerun(n, "column %s: citext folds case by the database's locale", t.left.text)
	case typ.Collation == row.RTrim || typ.Collation == row.Custom:
		return c.rerun(n, "column %s: LIKE under collation %s", t.left.text, typ.Collation)
	case n.fold && typ.Collation != row.C:
		return c.rerun(n, "column %s: ILIKE folds case by the database's locale", t.left.text)
	}
	return n
}
