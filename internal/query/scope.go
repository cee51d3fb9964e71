package query

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Bounds of a predicate after its rules and entities are expanded.
const (
	maxSources    = 32 // tables in subqueries
	maxSubqueries = 8  // within each other
	maxExpansions = 16 // rules and entities within each other
	maxTests      = 4096
)

// generatedScale multiplies the bounds for a condition that joins declared ones. It is more than
// they can add up to, and only ends a rule that expands exponentially.
const generatedScale = 64

// scale returns the factor for the bounds of the current condition.
func (c *compiler) scale() int {
	if c.generates || c.q.Definition.Generated {
		return generatedScale
	}
	return 1
}

// source is one mention of a table. The first source of a query is its own table.
type source struct {
	table  *row.Table
	index  int      // in Query.sources
	base   int      // the term of its first column
	reads  row.Mask // the columns that the predicate uses
	named  row.Mask // those of them that it uses outside access rules
	ruled  row.Mask // those that it uses inside them
	lookup *lookup

	evaluated, negated bool   // see [Source]
	inRule             bool   // an access rule reads it, or applies to it
	inRuleSet          bool   // the statement of a named set reads it for an access rule
	unread             bool   // see [Unread]
	reported           bool   // see [compiler.reportTable]
	onPath             bool   // it is a junction of a [recordPath]
	entity             string // by which a subquery names it

	derived  *derived // nil for a stored table
	compared []int    // the columns by which a statement seems to look its rows up
	// withheld means that it is unread, and that the role may not even be able to name its type.
	withheld bool
}

// term is a column of a source, or an expression. The col of a node is an index into Query.terms,
// which begins with the columns of the query's own table.
type term struct {
	*row.Column         // shared with the table, unless the term is an expression
	source      *source // nil for an expression
	sql         []any   // of an expression: see [writer.fragments]
}

// scope is the names that one level of a condition can use.
type scope struct {
	outer   *scope
	aliases []string
	sources []*source
	args    map[string]syntax.Operand // not nil inside a rule or an entity, where inputs are out of reach
}

func (q *Query) addSource(t *row.Table) *source {
	s := &source{table: t, index: len(q.sources), base: len(q.terms)}
	if s.index == 0 {
		q.inUnions = true
	}
	q.sources = append(q.sources, s)
	q.terms = slices.Grow(q.terms, len(t.Columns))
	for i := range t.Columns {
		q.terms = append(q.terms, term{Column: &t.Columns[i], source: s})
	}
	return s
}

// scopeOf returns the scope of a condition on one table.
func scopeOf(s *source) *scope {
	return &scope{aliases: []string{s.table.Identity().Table}, sources: []*source{s}}
}

// findColumn applies the database's rule for names: PostgreSQL lowers unquoted ones, and SQLite
// ignores case. If that finds nothing, the name counts as written, so createdAt needs no quotes.
func findColumn(t *row.Table, o syntax.Operand) int {
	if i := t.Column(strings.ToLower(o.Text)); i >= 0 && o.Bare && !sqldialect.Of(t.Engine).FoldsNames {
		return i
	}
	if i := t.Column(o.Text); i >= 0 || !sqldialect.Of(t.Engine).FoldsNames {
		return i
	}
	return slices.IndexFunc(t.Columns, func(c row.Column) bool { return strings.EqualFold(c.Name, o.Text) })
}

// lookup finds the term of a column, from the innermost scope outwards.
func (c *compiler) lookup(o syntax.Operand) int {
	var nearest *row.Table
	for in := c.scope; in != nil && (o.Table == "" || nearest == nil); in = in.outer {
		found := -1
		for i, s := range in.sources {
			outer := strings.EqualFold(o.Table, "outer") && in != c.scope
			if o.Table != "" && !strings.EqualFold(o.Table, in.aliases[i]) && !outer {
				continue
			}
			if nearest == nil {
				nearest = s.table
			}
			if col := findColumn(s.table, o); col >= 0 {
				if found >= 0 {
					c.fail(o.Pos, "column %q is ambiguous: write %s.%s", o.Text, in.aliases[i], o.Text)
				}
				found = s.base + col
			}
		}
		if found >= 0 {
			return found
		}
	}
	switch _, isArg := c.scope.args[o.Text]; {
	case isArg:
		c.fail(o.Pos, "write the argument as $%s", o.Text)
	case nearest != nil && nearest.Name == NoTable:
		c.fail(o.Pos, "this condition is about no row, so it has no column %q: write an input as $%[1]s", o.Text)
	case nearest != nil:
		c.fail(o.Pos, "%s", noColumn(nearest, o.Text))
	case o.Table != "":
		c.fail(o.Pos, "there is no table or alias %q here", o.Table)
	}
	c.fail(o.Pos, "a rule cannot see column %q: pass it as an argument", o.Text)
	return -1
}

func noColumn(t *row.Table, name string) string {
	text := "table " + t.Name.String() + " has no column " + sqltext.Quote(name)
	for _, c := range t.Columns {
		if strings.EqualFold(strings.ReplaceAll(c.Name, "_", ""), strings.ReplaceAll(name, "_", "")) {
			return text + "; did you mean " + c.Name + "?"
		}
	}
	return text
}

// resolve replaces the argument of a rule by its value, and gives a column or an expression its
// term. The result means the same in every scope.
func (c *compiler) resolve(o syntax.Operand) syntax.Operand {
	o = c.admitted(o)
	if o.Kind == syntax.IsString || o.Kind == syntax.IsTyped {
		if err := c.q.dialect().CheckText(o.Text); err != nil {
			c.fail(o.Pos, "%v", err)
		}
	}
	switch value, isArg := c.scope.args[o.Text]; {
	case o.Resolved:
		return o
	case o.Kind == syntax.IsParam && isArg:
		value.Pos = o.Pos
		return value
	case o.IsNow():
		o.Kind = syntax.IsClock
		if !c.inAccessRule() {
			cmp.Or(c.root, c.q).needsInterval = true
		}
	case o.Kind == syntax.IsParam && c.scope.args != nil && !strings.HasPrefix(o.Text, actorPrefix):
		c.fail(o.Pos, unknownArgument, o.Text)
	case o.Table == "parent" && c.nested != nil && c.part == "where" && c.scope.args == nil:
		o.Kind, o.Text = syntax.IsParam, parentPrefix+o.Text
	case o.Calls("array"):
		o.Kind, o.Call = syntax.IsArray, &syntax.Call{Name: "array", Args: c.resolveAll(o.Call.Args)}
	case o.Call != nil:
		o.Term, o.Call = c.expression(o), nil
	case o.Kind == syntax.IsColumn:
		o.Term = c.lookup(o)
	}
	o.Resolved = true
	return o
}

func (c *compiler) resolveAll(list []syntax.Operand) []syntax.Operand {
	out := make([]syntax.Operand, len(list))
	for i, o := range list {
		out[i] = c.resolve(o)
	}
	return out
}

// use returns the term of a resolved operand, and notes that the predicate reads it.
func (c *compiler) use(o syntax.Operand) int {
	if s := c.q.terms[o.Term].source; s != nil {
		s.reads = s.reads.With(o.Term - s.base)
		if c.inAccessRule() {
			s.ruled = s.ruled.With(o.Term - s.base)
		} else {
			s.named = s.named.With(o.Term - s.base)
			c.reportAccess(s, sqlinfo.Access{Column: c.q.terms[o.Term].Name, Compared: true})
		}
		if s.index == 0 {
			c.q.Reads, c.q.Filter = c.q.Reads.With(o.Term), c.q.Filter.With(o.Term)
		}
	}
	return o.Term
}

func (c *compiler) typ(col int) row.Type { return c.q.terms[col].Type }

// hasExpression reports whether a leaf compares something other than columns and values.
func (q *Query) hasExpression(n *node) bool {
	return n.col >= 0 && q.terms[n.col].source == nil || n.col2 >= 0 && q.terms[n.col2].source == nil
}

// checkReadable rejects the use of a column that the role may not select. The feed has its values
// all the same.
func (q *Query) checkReadable() error {
	for _, s := range q.sources {
		for i, c := range s.table.Columns {
			if c.Unreadable && (s.reads.Has(i) || slices.Contains(s.table.Key, i) || s.index == 0 && q.Reads.Has(i)) {
				return fmt.Errorf("the database role may not read %s.%s: hide the column and do not use it, or grant SELECT on it", s.table.Name, c.Name)
			}
		}
	}
	return nil
}
