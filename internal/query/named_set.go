package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Set is a named SELECT of one column, for the test "column IN SET name".
type Set struct {
	Name string
	// SQL may read $actor, but no inputs.
	SQL string
	// Watch and Entities are as in [Definition].
	Watch    map[string]string
	Entities []string
	// Unfiltered makes the set read whole tables, as a subquery does. Otherwise entities apply.
	Unfiltered bool
	// Accept has the codes of the findings that do not refuse this declaration.
	Accept []string
}

// Check checks what needs no database.
func (s Set) Check() error {
	if strings.TrimSpace(s.SQL) == "" {
		return fmt.Errorf("%w: a set needs sql", ErrDefinition)
	}
	return Rule{Name: s.Name, Where: "TRUE"}.Check()
}

// testSet compiles IN SET as a subquery over a derived table. The values are thus loaded like
// other inner rows, and decide in memory about changes of the query's own table. list is nil
// unless the set is a deny list.
func (c *compiler) testSet(t syntax.Test, not bool, list *denyList) *node {
	defer c.negate()() // its statement may have any form
	before := len(c.q.sources)
	from, typ, err := c.namedSet(t.Set, list)
	for _, s := range c.q.sources[before:] {
		s.inRuleSet = s.inRuleSet || c.inAccessRule()
	}
	if at, ok := err.(*SyntaxError); ok {
		err = errors.New(at.Text)
	}
	if _, temporary := err.(tableError); temporary {
		panic(err)
	} else if err != nil {
		c.fail(t.Pos, "set %s: %v", t.Set, err)
	}
	value := "v"
	if t.Left.Kind == syntax.IsColumn {
		value, typ = comparedAs(c.typ(t.Left.Term), typ)
	} else if c.q.dialect().DynamicTypes {
		value, typ = comparedAs(typ, typ)
	}
	from.sql = slices.Concat([]any{"WITH _set(v) AS ("}, from.sql, []any{") SELECT DISTINCT " + value + ` AS "value" FROM _set`})
	if list != nil && list.countsHidden {
		from.sql = append(from.sql, " WHERE v IS NOT NULL")
	}
	src := c.sourceOf(&row.Table{Name: row.Name{Table: "set " + t.Set}, Engine: c.q.Table.Engine, Columns: []row.Column{{Name: "value", Type: typ}}, Key: []int{0}}, nil)
	src.derived = from
	src.inRule = c.inAccessRule()
	n := c.leaf([]op{opExists, opNotExists}[bit(not)])
	n.exact, n.sub = false, &subquery{sources: []*source{src}, where: conjunction(nil), result: src.base, presumed: c.part != "where"}
	n.sub.link = c.markExpressions(c.compare(t.Left, opEq, syntax.Operand{Kind: syntax.IsColumn, Text: src.table.Table, Pos: t.Pos, Resolved: true, Term: src.base}))
	c.q.planLookups(n)
	return n
}

func (c *compiler) namedSet(name string, list *denyList) (_ *derived, typ row.Type, err error) {
	set, known := c.catalog.Sets[name]
	switch {
	case !known:
		return nil, typ, errors.New("it is not declared")
	case slices.Contains(c.expanding, "set "+name) || len(c.expanding) == maxExpansions*c.scale():
		return nil, typ, fmt.Errorf("cycle through %s: give the set unfiltered: true, so that it reads whole tables", strings.Join(c.expanding, " -> "))
	}
	outer, expanding, sources := c.scope, c.expanding, len(c.q.sources)
	c.scope, c.expanding = &scope{args: map[string]syntax.Operand{}}, append(c.expanding, "set "+name)
	from, columns, err := c.statement(set, !set.Unfiltered, list)
	c.scope, c.expanding = outer, expanding
	if err != nil {
		return nil, typ, err
	}
	if len(columns) != 1 || len(c.q.sources) == sources {
		return nil, typ, errors.New("a set selects one column from at least one table")
	}
	return from, columns[0].Type, nil
}

// comparedAs converts a set's value v as its comparison with a column would, so that the comparison
// in memory agrees with the database's.
func comparedAs(column, value row.Type) (sql string, typ row.Type) {
	collate := " COLLATE BINARY"
	if column.Collation == row.NoCase || column.Collation == row.RTrim {
		collate = " COLLATE " + column.Collation.String()
	}
	switch {
	case column.Affinity.Number():
		return "CASE WHEN CAST(v AS NUMERIC) = v THEN CAST(v AS NUMERIC) ELSE v END" + collate, column
	case column.Affinity == row.AffinityText:
		return "CAST(v AS TEXT)" + collate, column
	case isDynamic(column):
		return "+v" + collate, column
	case column.Kind == row.Text && value.Kind == row.Text:
		return "v::" + castName(column) + ` COLLATE "default"`, column
	}
	return "v", value
}

// CheckSet compiles one of the catalog's sets by itself.
func (catalog Catalog) CheckSet(name string, engine row.Engine) error {
	c := &compiler{q: &Query{Definition: Definition{Every: time.Hour}, Table: &row.Table{Engine: engine}}, catalog: catalog, part: "sql"}
	c.q.addSource(c.q.Table)
	_, _, err := c.namedSet(name, nil)
	return err
}
