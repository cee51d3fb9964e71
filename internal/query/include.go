package query

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Bounds of the includes of one query.
const (
	maxIncludes     = sqlinfo.MaxIncludes
	maxIncludeDepth = sqlinfo.MaxIncludeDepth
)

// Include adds related rows, or an aggregate of them, to each row of a result. It has only the rows
// and columns that the related entity shows to the actor.
type Include struct {
	// Exactly one of these names the entity. Sum, Min and Max also name a column: "task.points".
	One, Many, Count, Sum, Min, Max string
	// By names the foreign key: a column of the related table or, for One, of the parent.
	By string
	// On replaces By. It maps columns of the related table to the parent's columns that they equal.
	On map[string]string
	// Through replaces By. It names a junction table, its column for the parent's key and its
	// column for the related row's key: "task_labels (task_id, label_id)".
	Through string
	// Where may use the query's inputs, $actor and parent.column.
	Where string
	Order string
	// Limit bounds the rows of a Many for each parent.
	Limit   int
	Columns []string
	Include map[string]Include
}

// Target returns the kind of the include in lower case, its entity and its aggregated column. The
// kind is empty unless exactly one is set.
func (inc Include) Target() (kind, entity, column string) {
	kinds := map[string]string{"one": inc.One, "many": inc.Many, "count": inc.Count, "sum": inc.Sum, "min": inc.Min, "max": inc.Max}
	if maps.DeleteFunc(kinds, func(_, entity string) bool { return entity == "" }); len(kinds) != 1 {
		return "", "", ""
	}
	kind = slices.Collect(maps.Keys(kinds))[0]
	if entity = kinds[kind]; cmp.Or(inc.Sum, inc.Min, inc.Max) != "" {
		entity, column, _ = strings.Cut(entity, ".")
	}
	return kind, entity, column
}

// includes compiles the includes of the compiler's query.
func (c *compiler) includes(all map[string]Include) error {
	if c.borrowIncludes() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		n, err := c.include(name, all[name])
		if err != nil {
			return fmt.Errorf("include %s: %w", name, err)
		}
		c.q.Nested = append(c.q.Nested, n)
		for _, col := range n.Parent {
			c.q.Reads = c.q.Reads.With(col)
		}
	}
	return nil
}

func (c *compiler) include(name string, inc Include) (n *Nested, err error) {
	defer catch(&err)
	root := cmp.Or(c.root, c.q)
	n = &Nested{Name: name, Index: len(root.allNested), Through: inc.Through != "", parent: c.q}
	root.allNested = append(root.allNested, n)
	var column string
	n.Kind, n.Entity, column = inc.Target()
	c.part = n.Kind
	entity, known := c.limitedEntity(n.Entity)
	switch {
	case n.Index == maxIncludes || c.level == maxIncludeDepth:
		return nil, fmt.Errorf("a query has at most %d includes, on %d levels", maxIncludes, maxIncludeDepth)
	case name == "":
		return nil, errors.New("an include needs a name")
	case n.Kind == "":
		return nil, errors.New("name an entity in exactly one of one, many, count, sum, min and max")
	case !known:
		return nil, fmt.Errorf("there is no entity %q", n.Entity)
	case entity.Policy:
		return nil, fmt.Errorf("entity %q has a policy, which an include cannot apply: move the condition to its visible", n.Entity)
	case n.Kind != "many" && inc.Limit != 0, n.Aggregate() && (inc.Order != "" || inc.Columns != nil || len(inc.Include) > 0):
		return nil, errors.New("limit is for many, and order, columns and include are for one and many")
	}
	table := c.table(entity.From, false, 0)
	entity.Visible = Restriction(entity.Visible)
	def := Definition{Name: root.Definition.Name, Entity: n.Entity, Where: inc.Where, EntityVisible: entity.Visible, Order: inc.Order, Limit: inc.Limit, Every: root.Definition.Every}
	if err := cmp.Or(n.show(&def, entity, table, inc.Columns, column), c.relate(n, inc, table)); err != nil {
		return nil, err
	}
	c.notePaddedReferences(n, table)
	if c.inherits(n, entity.Visible, table) {
		n.Inherited = true
		def.EntityVisible = ""
	}
	check := c.checkFor(n)
	if check != nil {
		def.EntityVisible = ""
	}
	err = c.compileNested(n, def, inc, table)
	if err == nil && check != nil {
		n.readChecked(check)
	}
	return n, err
}

// show chooses the columns, and for min and max the one row that has the value.
func (n *Nested) show(def *Definition, entity Visibility, t *row.Table, columns []string, aggregated string) error {
	shown := entity.Shown(t)
	switch def.Columns = columns; {
	case n.Kind == "count":
		def.Columns = []string{}
	case n.Aggregate() && aggregated == "":
		return fmt.Errorf("write %s: %s.column", n.Kind, n.Entity)
	case n.Aggregate():
		def.Columns, n.Column = []string{aggregated}, t.Column(aggregated)
	case columns == nil:
		def.Columns = shown
	}
	for _, name := range def.Columns {
		if err := entity.checkListed(n.Entity, t, name); err != nil {
			return err
		}
		if !slices.Contains(shown, name) {
			return fmt.Errorf("entity %q does not show column %q", n.Entity, name)
		}
	}
	n.Type = t.Columns[n.Column].Type
	switch n.Kind {
	case "one":
		def.Limit = 1
	case "min", "max":
		def.Limit, def.Order = 1, sqltext.Quote(aggregated)+map[string]string{"max": " DESC"}[n.Kind]
	case "count":
		n.Type = row.Type{Kind: row.Int, Engine: t.Engine}
	case "sum":
		switch k := n.Type.Kind; {
		case k != row.Int && k != row.Float && k != row.Numeric && !n.Type.Numbers():
			return fmt.Errorf("column %s is %s, which has no sum", aggregated, k)
		case k == row.Int && n.Type.Bits == 64 && !sqldialect.Of(t.Engine).DynamicTypes:
			n.Type = row.Type{Kind: row.Numeric}
		}
		n.Type = wide(n.Type)
	}
	return nil
}

// joinOf returns the condition that relates a row to one parent (=), or to any of several (IN).
// Without an operator, it is what a row needs to be related to a parent at all.
func (c *compiler) joinOf(n *Nested, inc Include, child *row.Table, operator string) string {
	toParent := func(own tableColumn, name string, col int) string {
		parent := tableColumn{n.parent.Table, col}
		param := "$" + parentPrefix + "_" + strconv.Itoa(col)
		// A parameter has no collation of its own. The condition for several parents only narrows
		// the inner rows, so it may match more.
		if operator != "=" || !own.ignoresSpelling() {
			return name + " " + operator + " " + param
		}
		return c.equalJoin(own, parent, name, param)
	}
	var parts []string
	if m := throughSyntax.FindStringSubmatch(inc.Through); m != nil {
		related := sqltext.Quote(child.Columns[n.junctionLink.Child].Name)
		ofParent := toParent(n.junctionParent, "j."+m[2], n.junctionLink.Parent)
		parts = append(parts, fmt.Sprintf("%s IN (SELECT j.%s FROM %s j WHERE %s)", related, m[3], m[1], ofParent))
	}
	for _, l := range n.Links {
		parts = append(parts, toParent(tableColumn{child, l.Child}, sqltext.Quote(child.Columns[l.Child].Name), l.Parent))
	}
	if operator == "" {
		parts = nil
	}
	if n.Kind == "min" || n.Kind == "max" {
		parts = append(parts, sqltext.Quote(child.Columns[n.Column].Name)+" IS NOT NULL")
	}
	return strings.Join(parts, " AND ")
}

// compileNested compiles the queries of an include. They share the parameters of the root.
func (c *compiler) compileNested(n *Nested, def Definition, inc Include, table *row.Table) error {
	compile := func(def Definition, operator string) (*compiler, error) {
		def.Input = c.q.Definition.Input
		q := &Query{Definition: def, Table: table, params: c.q.params, tests: c.q.tests, sparse: true}
		inner := &compiler{q: q, catalog: c.catalog, root: cmp.Or(c.root, c.q), nested: n, level: c.level + 1, join: c.joinOf(n, inc, table, operator)}
		inner.repeats = operator == ""
		err := inner.compile()
		c.q.params, c.q.tests = q.params, q.tests
		return inner, err
	}
	one := def
	one.Include = inc.Include
	each, err := compile(one, "=")
	if err != nil {
		return err
	}
	byKeys := n.Through && n.junctionLink == Link{Child: table.Key[0], Parent: n.parent.Table.Key[0]}
	if byKeys { // the join is compiled first, so its table follows the related one
		n.Junctions = c.catalog.junctions(inc.Through, each.q.sources[1].table)
	}
	if each.whereReadsParent {
		def.Where = ""
	}
	all, err := compile(def, "IN")
	if err != nil {
		return err
	}
	if len(all.q.sources) != len(each.q.sources) {
		return errors.New("a where that reads parent.column cannot have subqueries")
	}
	n.Query, n.all, n.Exact = each.q, all.q, len(each.inexact) == 0 && !n.Through
	unjoined, err := compile(def, "")
	if err != nil {
		return err
	}
	c.planUpkeep(n, inc, each, unjoined.q)
	return nil
}

// shadowColumns takes the columns out of the result that have the name of an include, so that a
// migration which adds one does not end the query. Clients need the columns that the query uses.
func (c *compiler) shadowColumns() error {
	q := c.q
	for _, n := range q.Nested {
		i := q.Table.Column(n.Name)
		if i < 0 {
			continue
		}
		sorts := slices.ContainsFunc(q.order, func(k row.OrderKey) bool { return k.Column == i })
		joins := slices.ContainsFunc(q.Nested, func(o *Nested) bool { return slices.Contains(o.Parent, i) })
		if sorts || joins || q.Filter.Has(i) {
			return fmt.Errorf("include %s: the query uses the column of this name: choose another", n.Name)
		}
		q.Columns = slices.DeleteFunc(q.Columns, func(col int) bool { return col == i })
		q.Projection = row.NewProjection(q.Table, q.Columns)
	}
	return nil
}

// asStored returns the type with which a parent's value passes through an input unchanged. SQLite
// stores JSON as text, and compares that text.
func asStored(t row.Type) row.Type {
	if sqldialect.Of(t.Engine).DynamicTypes && t.Kind == row.JSON {
		t.Kind = row.Dynamic
	}
	return t
}

// withParentTerm lets a column of the parent be compared with values alone, as in
// parent.subject_type = 'page'. It becomes an expression, which the database evaluates.
func (c *compiler) withParentTerm(t syntax.Test) syntax.Test {
	operands := append([]syntax.Operand{t.Left}, t.Args...)
	isColumn := func(o syntax.Operand) bool { return o.Kind == syntax.IsColumn }
	i := slices.IndexFunc(operands, func(o syntax.Operand) bool {
		return o.Kind == syntax.IsParam && strings.HasPrefix(o.Text, parentPrefix)
	})
	if i < 0 || len(t.Args) == 0 || c.nested == nil || c.part != "where" || slices.ContainsFunc(operands, isColumn) {
		return t
	}
	parent, name := c.nested.parent.Table, strings.TrimPrefix(operands[i].Text, parentPrefix)
	column := findColumn(parent, syntax.Operand{Text: name, Bare: true})
	if column < 0 {
		c.fail(operands[i].Pos, "%s", noColumn(parent, name))
	}
	typ := parent.Columns[column].Type
	operands[i].Term = c.addTerm(operands[i].Text, typ, "(", c.arg(operands[i], typ), ")")
	operands[i].Kind = syntax.IsColumn
	t.Left, t.Args = operands[0], operands[1:]
	return t
}

// parentParam compiles a column of the parent row, which is a parameter of an include's query.
func (c *compiler) parentParam(o syntax.Operand, t row.Type) arg {
	parent, name := c.nested.parent.Table, strings.TrimPrefix(o.Text, parentPrefix)
	col := findColumn(parent, syntax.Operand{Text: name, Bare: true})
	if c.part == "by" {
		col, _ = strconv.Atoi(name[1:])
		c.notePaddedLink(col, t)
	} else if c.whereReadsParent = true; col < 0 {
		c.fail(o.Pos, "%s", noColumn(parent, name))
	}
	if kind := parent.Columns[col].Type.Kind; t.Kind != row.Null && t.Kind != kind && !c.q.dialect().DynamicTypes {
		c.fail(o.Pos, "column %s of the parent is %s, not %s", parent.Columns[col].Name, kind, t.Kind)
	}
	if !slices.Contains(c.nested.Parent, col) {
		c.nested.Parent = append(c.nested.Parent, col)
	}
	return arg{param: parentPrefix + parent.Columns[col].Name, typ: asStored(wide(t))}
}
