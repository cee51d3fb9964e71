package query

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query/like"
	"github.com/tidewire/tidewire/internal/query/syntax"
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
	opInstant     // only in a bound: col compared with an instant
)

var opNames = [...]string{
	"and", "or", "const", "param", "not param", "param is null", "param is not null", "true", "false", "=", "<>", "<", "<=", ">", ">=", "is not distinct", "is distinct", "in", "not in",
	"is null", "is not null", "like", "not like", "contains", "not contains", "set", "not set", "instant",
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

// holdsAt reports whether a comparison holds for two values whose [cmp.Compare] is order.
func (o op) holdsAt(order int) bool {
	switch o {
	case opEq, opNotDistinct:
		return order == 0
	case opNe, opDistinct:
		return order != 0
	case opLt:
		return order < 0
	case opLe:
		return order <= 0
	case opGt:
		return order > 0
	}
	return order >= 0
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
	byLocale bool   // it does so for a stored column, by a locale that only the database knows
	exact    bool   // the leaf can be matched here
	dynamic  bool   // the database has dynamic types
	bare     bool   // SQLite: the column is on the right side of an IN, where affinity and collation do not apply
	collate  row.Collation
	sub      *subquery
	search   *PredicateSearch
	guard    *node // in a guarded statement, the node is evaluated only where this holds
	optional bool  // the list has the values of a watch, and allows every row if they are unknown
	bytes    bool  // text is compared by its bytes, as in [row.OrderKey]
	asKey    bool  // the equality is exact whatever the collation: see [compiler.joinsLoosely]
	ofInput  bool  // in an admission, this IS NOT NULL stands for the comparison with an input
	collated bool  // text is compared by its collation: see [compiler.collate]
	reading  reading
	folding  row.Folding // of a collated leaf that memory decides for most rows
	role     string      // of a constant: in a statement it holds only under this role
	// clock is set if col2 is the clock and [Sets] can decide the leaf. Such a leaf is exact only
	// in a watch, so that elsewhere a row is routed to a result whatever the time is.
	clock *clockTest
	// timeInput is set if arg may be an instant.
	timeInput *timeInput
	// nonzero means that the boolean column holds numbers, so that several values are true.
	nonzero bool
}

// arg is a constant or a parameter, to be compared with a column of the type.
type arg struct {
	param     string
	value     row.Value
	typ       row.Type
	substring bool // the parameter becomes a pattern that finds it anywhere
	words     bool // the parameter becomes a search for its words, and NULL if it has none
	isDay     bool // an instant at midnight becomes its date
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

func (c *compiler) in(t syntax.Test, not bool) *node {
	n := c.leaf(opIn)
	if not {
		n.op = opNotIn
	}
	c.asReal(t)
	byColumn := t.Left.Kind != syntax.IsColumn || slices.ContainsFunc(t.Args, func(o syntax.Operand) bool { return o.Kind == syntax.IsColumn })
	if t.List {
		if t.Left.Kind != syntax.IsColumn {
			if n = c.valueTest(t.Left, opIn, t.Args[0]); not {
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

func isCitext(t row.Type) bool { return t.Name == "citext" || strings.HasSuffix(t.Name, ".citext") }

func (c *compiler) like(t syntax.Test, not bool) *node {
	n := c.leaf(opLike)
	if not {
		n.op = opNotLike
	}
	if t.Left.Kind != syntax.IsColumn || t.Args[0].Kind == syntax.IsColumn && c.q.terms[t.Args[0].Term].source != nil {
		c.fail(t.Left.Pos, "LIKE needs a column before it and a pattern after it")
	}
	n.col = c.use(t.Left)
	typ := c.typ(n.col)
	n.collate = typ.Collation
	dynamic, folds := isDynamic(typ), sqldialect.Of(typ.Engine).LikeFoldsCase
	citext := isCitext(typ)
	n.fold = folds || t.Op == "ilike"
	switch {
	case folds && t.Op == "ilike":
		c.fail(t.Pos, "SQLite has no ILIKE: its LIKE ignores the case of ASCII letters")
	case !dynamic && typ.Kind != row.Text && !citext:
		c.fail(t.Pos, "column %s is %s, not text", t.Left.Text, typ.Kind)
	}
	if !folds {
		n.escape = `\`
	}
	if t.Escape != nil {
		n.escape = *t.Escape
		if utf8.RuneCountInString(n.escape) > 1 || folds && n.escape == "" || n.escape == "%" || n.escape == "_" {
			c.fail(t.Pos, "ESCAPE takes one character that is no wildcard")
		}
	}
	if o := t.Args[0]; o.Kind == syntax.IsParam {
		n.arg = c.param(o, row.Type{Kind: row.Text}, false)
	} else if o.Kind == syntax.IsColumn {
		n.col2 = o.Term
	} else if o.Kind == syntax.IsString {
		n.arg = arg{value: row.TextValue(o.Text), typ: row.Type{Kind: row.Text}}
		if _, err := like.Compile(o.Text, n.escape, n.fold); err != nil {
			c.fail(o.Pos, "%v", err)
		}
	} else if o.Kind != syntax.IsNull {
		c.fail(o.Pos, "a pattern must be a string")
	}
	switch {
	case dynamic && typ.Affinity != row.AffinityText:
		return c.rerun(n, "column %s: LIKE converts values that are not text", t.Left.Text)
	case dynamic:
	case citext:
		return c.rerun(n, "column %s: citext folds case by the database's locale", t.Left.Text)
	case typ.Collation == row.RTrim || typ.Collation == row.Custom:
		return c.rerun(n, "column %s: LIKE under collation %s", t.Left.Text, typ.Collation)
	case n.fold && typ.Collation != row.C:
		n.byLocale = c.q.terms[n.col].source != nil
		return c.rerun(n, "column %s: ILIKE folds case by the database's locale", t.Left.Text)
	}
	return n
}
