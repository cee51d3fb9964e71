package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// functionNames lists the functions of conditions for a message.
func functionNames() string {
	var names []string
	for _, f := range syntax.Functions {
		names = append(names, f.Name)
	}
	return strings.Join(names, ", ")
}

// listArg is a list parameter, passed as one array: PostgreSQL's, or JSON for SQLite.
type listArg arg

// addTerm adds an expression. Only the database evaluates expressions.
func (c *compiler) addTerm(name string, typ row.Type, sql ...any) int {
	c.q.terms = append(c.q.terms, term{Column: &row.Column{Name: name, Type: typ}, sql: sql})
	return len(c.q.terms) - 1
}

// markExpressions marks the leaves that have an expression as inexact.
func (c *compiler) markExpressions(n *node) *node {
	for _, kid := range n.kids {
		c.markExpressions(kid)
	}
	for _, col := range []int{n.col, n.col2} {
		if n.leaf() && col >= 0 && c.q.terms[col].source == nil {
			c.spend(c.q.size(col), 0)
			c.rerun(n, "the database evaluates %s", c.q.terms[col].Name)
			c.timed += bit(n.clock != nil)
		}
	}
	return n
}

// Computes reports whether a read evaluates expressions, sums or handwritten SQL, which stored
// values can make fail.
func (q *Query) Computes() bool {
	return slices.ContainsFunc(q.terms, func(t term) bool { return t.source == nil || t.source.derived != nil }) ||
		slices.ContainsFunc(q.Nested, func(n *Nested) bool { return n.Kind == "sum" || n.Query.Computes() })
}

// size counts the parts of a term. A rule can repeat an argument, so the SQL can be much longer
// than the definition.
func (q *Query) size(col int) int {
	n := 1
	for _, part := range q.terms[col].sql {
		switch part := part.(type) {
		case int:
			n += q.size(part)
		case *subquery:
			n += maxTests / maxSources / 2
		}
		if n > maxTests {
			break
		}
	}
	return n
}

func (c *compiler) spend(tests, pos int) {
	if c.tests += tests; c.tests > maxTests*c.scale() {
		c.fail(pos, "more than %d comparisons after expanding rules", maxTests*c.scale())
	}
}

// holds returns the leaf for a boolean term.
func (c *compiler) holds(col int, not bool) *node {
	n := c.leaf(opTrue)
	if n.col = col; not {
		n.op = opFalse
	}
	return n
}

func (c *compiler) kind(k row.Kind) row.Type { return row.Type{Kind: k, Engine: c.q.Table.Engine} }

func (q *Query) dialect() *sqldialect.Dialect { return sqldialect.Of(q.Table.Engine) }

func isDynamic(t row.Type) bool { return sqldialect.Of(t.Engine).DynamicTypes }

// unknownEngine rejects a declaration that needs SQL which nobody has written for its database.
func (c *compiler) unknownEngine() { c.fail(0, "%v", sqldialect.Unknown(c.q.Table.Engine)) }

// needsFullSyntax rejects a form that is written only for PostgreSQL and SQLite.
func (c *compiler) needsFullSyntax(pos int, form, advice string) {
	if c.q.dialect().OnlyPortableSyntax {
		c.fail(pos, "%s needs PostgreSQL or SQLite: %s", form, advice)
	}
}

const useGeneratedColumn = "use a generated column"

// fragment compiles an operand of an expression. Text literals stay in the SQL, so that the
// expression equals that of an index.
func (c *compiler) fragment(o syntax.Operand, t row.Type) any {
	switch {
	case o.Kind == syntax.IsColumn:
		return c.use(o)
	case o.Kind == syntax.IsString && t.Kind == row.Text && row.Valid(o.Text):
		return sqltext.Literal(o.Text)
	}
	return c.arg(o, t)
}

// fragments compiles operands, with commas between them.
func (c *compiler) fragments(before string, list []syntax.Operand, t row.Type, after string) []any {
	sql := []any{before}
	for i, o := range list {
		sql = append(sql, strings.Repeat(", ", bit(i > 0)), c.fragment(o, t))
	}
	return append(sql, after)
}

// coalesceTerm is the name of the term for a call of coalesce.
const coalesceTerm = "coalesce()"

// expression compiles a computed operand to a term.
func (c *compiler) expression(o syntax.Operand) int {
	name, text := o.Call.Name, c.kind(row.Text)
	if name == "select" {
		return c.scalar(o.Call.Scalar)
	}
	args := c.resolveAll(o.Call.Args)
	switch name {
	case "lower", "upper":
		if len(args) != 1 {
			c.fail(o.Pos, "%s takes one argument", name)
		}
		return c.addTerm(name+"()", text, c.fragments(name+"(", args, text, ")")...)
	case "coalesce":
		i := slices.IndexFunc(args, func(a syntax.Operand) bool { return a.Kind == syntax.IsColumn })
		if i < 0 || len(args) < 2 {
			c.fail(o.Pos, "coalesce takes a column and at least one more argument")
		}
		typ := c.typ(args[i].Term)
		sql := c.fragments("coalesce(", args, typ, ")")
		for at, part := range sql {
			if term, isTerm := part.(int); isTerm && typ.Kind == row.Enum && c.q.dialect().NumberedEnums {
				sql[at] = c.addTerm(coalesceTerm, typ, term, " + 0") // Its parameters are positions.
			}
		}
		return c.addTerm(coalesceTerm, typ, sql...)
	case "||":
		return c.addTerm("||", text, "(", c.fragment(args[0], text), " || ", c.fragment(args[1], text), ")")
	case "::":
		return c.castTerm(args[0], o.Call.Type)
	case "->", "->>", "?":
		return c.jsonField(name, args[0], args[1])
	case "@>", "<@", "&&":
		return c.containment(name, args[0], args[1])
	case "@@", "to_tsvector", "websearch_to_tsquery", "plainto_tsquery", "phraseto_tsquery":
		return c.fullText(o, args)
	case "to_tsquery", "now", "datetime", "unixepoch":
		c.fail(o.Pos, "%s", unsupportedFunction(o))
	}
	if _, rule := c.catalog.Rules[o.Text]; rule || o.Function().IsCondition {
		c.fail(o.Pos, "%s() is a condition: use it alone, or with NOT", o.Text)
	}
	if c.q.dialect().OnlyPortableSyntax {
		c.fail(o.Pos, "function %q is not supported: %s, $now, a declared rule, or lower, upper, coalesce or contains", o.Text, useGeneratedColumn)
	}
	c.fail(o.Pos, "%s", unsupportedFunction(o))
	return -1
}

func (c *compiler) castTerm(o syntax.Operand, name string) int {
	c.needsFullSyntax(o.Pos, "a cast", useGeneratedColumn)
	typ := c.kind(syntax.KindOf(name))
	sql := castName(typ)
	switch c.q.Table.Engine {
	case row.PostgreSQL:
		if name == "int" || name == "integer" {
			sql = "integer"
		}
	case row.SQLite:
		sql = map[row.Kind]string{row.Int: "INTEGER", row.Bool: "INTEGER", row.Float: "REAL", row.Numeric: "NUMERIC", row.Text: "TEXT"}[typ.Kind]
		if typ = row.SQLiteType(sql, "", false); sql == "" {
			c.fail(o.Pos, "SQLite has no type %s", name)
		}
	default:
		c.unknownEngine()
	}
	return c.addTerm("a cast", typ, "CAST(", c.fragment(o, typ), " AS "+sql+")")
}

// jsonFieldTerm is the name of the term for ->, ->> and ?.
const jsonFieldTerm = "JSON fields"

func (c *compiler) jsonField(operator string, object, key syntax.Operand) int {
	c.needsFullSyntax(object.Pos, "the operator "+operator, useGeneratedColumn)
	if object.Kind != syntax.IsColumn || !c.q.dialect().DynamicTypes && c.typ(object.Term).Kind != row.JSON {
		c.fail(object.Pos, "%s needs a JSON column on its left; a nested claim is written $actor.a.b", operator)
	}
	var field any = key.Text
	if _, err := strconv.ParseInt(key.Text, 10, 32); key.Kind != syntax.IsNumber || err != nil {
		field = c.fragment(key, c.kind(row.Text))
	}
	kind := map[string]row.Kind{"->": row.JSON, "->>": row.Text, "?": row.Bool}[operator]
	if c.q.dialect().DynamicTypes {
		if kind = row.Dynamic; operator == "?" {
			c.fail(key.Pos, "SQLite has no operator ?: write column -> 'key' IS NOT NULL, or value = ANY (column)")
		}
	}
	return c.addTerm(jsonFieldTerm, c.kind(kind), "(", c.use(object), " "+operator+" ", field, ")")
}

// containment compiles @>, <@ and &&, for PostgreSQL's arrays and jsonb and SQLite's JSON arrays.
func (c *compiler) containment(operator string, left, right syntax.Operand) int {
	c.needsFullSyntax(left.Pos, "the operator "+operator, useGeneratedColumn)
	column := left
	if column.Kind != syntax.IsColumn {
		column = right
	}
	typ := c.typ(column.Term)
	if column.Kind != syntax.IsColumn || !c.q.dialect().DynamicTypes && typ.Elem == nil && (typ.Kind != row.JSON || operator == "&&") {
		c.fail(left.Pos, "%s needs an array column, or for containment a jsonb column", operator)
	}
	a, b := c.collection(left, typ), c.collection(right, typ)
	switch c.q.Table.Engine {
	case row.PostgreSQL:
		return c.addTerm(operator, c.kind(row.Bool), "(", a, " "+operator+" ", b, ")")
	case row.SQLite:
	default:
		c.unknownEngine()
	}
	if operator == "<@" {
		a, b = b, a
	}
	not := strings.Repeat("NOT ", bit(operator != "&&"))
	return c.addTerm(operator, c.kind(row.Bool), "(CASE WHEN json_type(", a, ") = 'array' AND json_type(", b, ") = 'array' THEN "+not+"EXISTS (SELECT 1 FROM json_each(", b,
		") AS _b WHERE "+not+"EXISTS (SELECT 1 FROM json_each(", a, ") AS _a WHERE _a.value = _b.value)) END)")
}

// collection compiles one side of a containment test on a column of the type.
func (c *compiler) collection(o syntax.Operand, t row.Type) any {
	switch {
	case c.q.dialect().DynamicTypes && o.Kind == syntax.IsParam:
		return listArg(c.param(o, c.kind(row.Dynamic), true))
	case c.q.dialect().DynamicTypes && o.Kind == syntax.IsArray:
		return c.addTerm("ARRAY", t, c.fragments("json_array(", o.Call.Args, c.kind(row.Dynamic), ")")...)
	case c.q.dialect().DynamicTypes && o.Kind != syntax.IsColumn && !strings.HasPrefix(o.Text, "["):
		c.fail(o.Pos, "on SQLite, containment is for JSON arrays: write ARRAY['a'], or compare column ->> 'key'")
	case t.Elem != nil && o.Kind == syntax.IsParam:
		return c.addTerm("ARRAY", t, listArg(c.param(o, *t.Elem, true)), "::"+castName(t))
	case t.Elem != nil && o.Kind == syntax.IsArray:
		return c.addTerm("ARRAY", t, c.fragments("ARRAY[", o.Call.Args, *t.Elem, "]::"+castName(t))...)
	}
	return c.fragment(o, t)
}

// element compiles value = ANY (array) for a JSON array, or for a value that is a column.
func (c *compiler) element(value, array syntax.Operand) int {
	c.needsFullSyntax(array.Pos, "ANY over a column", useGeneratedColumn)
	a, boolean := c.use(array), c.kind(row.Bool)
	switch c.q.Table.Engine {
	case row.PostgreSQL:
		if c.typ(a).Elem == nil {
			c.fail(array.Pos, "expected column = ANY ($list), or value = ANY (column) with an array column; for jsonb, write column ? value")
		}
	case row.SQLite:
		return c.addTerm("ANY", boolean, "(CASE WHEN json_type(", a, ") = 'array' THEN ", c.fragment(value, c.kind(row.Dynamic)), " IN (SELECT _a.value FROM json_each(", a, ") AS _a) END)")
	default:
		c.unknownEngine()
	}
	return c.addTerm("ANY", boolean, "(", c.use(value), " = ANY(", a, "))")
}

func (c *compiler) fullText(o syntax.Operand, args []syntax.Operand) int {
	const label = "full-text search"
	if c.q.dialect().OnlyPortableSyntax {
		c.fail(o.Pos, "full-text search needs PostgreSQL: use contains")
	}
	name := o.Call.Name
	switch c.q.Table.Engine {
	case row.PostgreSQL:
	case row.SQLite:
		c.fail(o.Pos, "full-text search needs PostgreSQL: use search(column, $text) or contains(column, $text)")
	default:
		c.unknownEngine()
	}
	switch {
	case name == "@@" && (args[0].Kind != syntax.IsColumn || args[1].Kind != syntax.IsColumn):
		c.fail(o.Pos, "expected column @@ websearch_to_tsquery('english', $text)")
	case name == "@@":
		return c.addTerm(label, c.kind(row.Bool), "(", c.use(args[0]), " @@ ", c.use(args[1]), ")")
	case len(args) != 1 && (len(args) != 2 || args[0].Kind == syntax.IsParam):
		c.fail(o.Pos, "expected %s('english', text)", name)
	}
	return c.addTerm(label, c.kind(row.Opaque), c.fragments(name+"(", args, c.kind(row.Text), ")")...)
}

// substring compiles contains(column, text): a LIKE that ignores case and has no wildcards.
func (c *compiler) substring(o syntax.Operand, not bool) *node {
	args := c.resolveAll(o.Call.Args)
	if len(args) != 2 || args[0].Kind != syntax.IsColumn || args[1].Kind != syntax.IsParam && args[1].Kind != syntax.IsString {
		c.fail(o.Pos, "expected contains(column, $text)")
	}
	t := syntax.Test{Left: args[0], Op: "ilike", Args: args[1:], Escape: new(`\`), Pos: o.Pos}
	if c.q.dialect().LikeFoldsCase {
		t.Op = "like"
	}
	if args[1].Kind == syntax.IsString {
		args[1].Text = substringPattern(args[1].Text)
	}
	n := c.collate(c.like(t, not))
	n.arg.substring = args[1].Kind == syntax.IsParam
	return n
}

var likeEscaper = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`)

func substringPattern(text string) string { return "%" + likeEscaper.Replace(text) + "%" }

// checkTerms checks that the expressions can use their parameters.
func (in values) checkTerms(terms []term) (err error) {
	for i := range terms {
		for _, part := range terms[i].sql {
			switch part := part.(type) {
			case arg:
				_, err = in.resolve(part)
			case listArg:
				_, _, err = in.list(arg(part))
			case *subquery:
				_, err = in.bind(part.where)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// fragments writes an expression: SQL text, other terms, values and subqueries.
func (w *writer) fragments(sql []any) {
	w.nested++
	for _, part := range sql {
		switch part := part.(type) {
		case string:
			w.text(part)
		case int:
			w.column(part)
		case arg:
			w.arg(part)
		case listArg:
			w.array(arg(part))
		case clock:
			w.clock(part)
		case fence:
			w.fence()
		case *subquery:
			w.subquery(part)
		}
	}
	w.nested--
}

func (w *writer) array(a arg) {
	values, given, _ := w.inputOf(a).list(a) // Bind has checked it
	switch asJSON := !w.q.dialect().ArrayParams; {
	case asJSON && given:
		w.value(row.TextValue(string(w.inputOf(a)[a.param])), a.typ, true)
	case asJSON:
		w.text("NULL")
	case given:
		w.cast(ArrayText(values), castName(a.typ)+"[]", true)
	default:
		w.cast(nil, castName(a.typ)+"[]", true)
	}
}
