package query

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// maxAggregates bounds Group and Values together.
const maxAggregates = 64

var aggregateSyntax = regexp.MustCompile(`^\s*(?i:(count|sum|min|max))\s*\(\s*(\*|[\pL\pN_]+|"[^"]+")\s*\)\s*$`)

// aggregateNames are the names of the functions of a column, by [tally.Function].
var aggregateNames = []string{tally.Count: "count", tally.Sum: "sum", tally.Min: "min", tally.Max: "max"}

// aggregate compiles Group and Values, and describes their result.
func (c *compiler) aggregate(result *row.Table) (_ *derived, err error) {
	defer catch(&err)
	def := &c.q.Definition
	if len(def.Group)+len(def.Values) > maxAggregates {
		return nil, fmt.Errorf("more than %d columns in group and values", maxAggregates)
	}
	c.part = "from"
	src := c.q.addSource(c.table(def.From, false, 0))
	if src.table.Keyless {
		return nil, errKeyless(src.table)
	}
	c.reportOwnTable(src)
	var parts, access, rest []*node
	for _, p := range [][2]string{{"where", def.Where}, {"visible", def.Visible}, {"entity", def.EntityVisible}} {
		if c.part, c.scope = p[0], scopeOf(src); strings.TrimSpace(p[1]) != "" {
			n, err := c.condition(p[1], false)
			if err == nil {
				err = c.checkNotSearched(n)
			}
			if err != nil {
				return nil, err
			}
			parts = append(parts, n)
			if p[0] == "where" {
				if err := c.checkGranted(src.table, src.reads.Has); err != nil {
					return nil, err
				}
				rest = append(rest, n)
				continue
			}
			access = append(access, n)
			c.q.accessRules = append(c.q.accessRules, accessRule{src, n})
		}
	}
	c.q.guard(access, rest)
	var list, groups []string
	plan := &tally.Plan{Source: src.table, Result: result}
	for i, name := range slices.Concat(def.Group, slices.Sorted(maps.Keys(def.Values))) {
		var col row.Column
		var sql string
		if i < len(def.Group) {
			col, sql, err = c.shownColumn(src, name)
			var folding row.Folding
			if err == nil {
				folding = c.shownFolding(tableColumn{src.table, src.table.Column(col.Name)})
			}
			switch exact := c.q.dialect().Exact(col.Type, sql); {
			case folding != row.FoldsNothing:
				groups = append(groups, sql)
				sql = c.q.dialect().FirstSpelling(col.Type, sql)
			case exact != sql && col.Type.Kind == row.Text:
				groups = append(groups, sql, exact)
			default:
				sql = exact
				groups = append(groups, sql)
			}
			col.Type.Folding = folding
			result.Key = append(result.Key, i)
			c.q.groupBy = append(c.q.groupBy, src.table.Column(col.Name))
		} else {
			var a tally.Aggregate
			col, a, err = c.aggregateValue(src, def.Values[name])
			col.Name = name
			sql = aggregateSQL(src, a)
			plan.Aggregates = append(plan.Aggregates, a)
		}
		if err == nil && (name == "" || findColumn(result, syntax.Operand{Text: col.Name}) >= 0) {
			err = errors.New("each needs a name of its own")
		}
		if err != nil {
			return nil, fmt.Errorf("group and values: %s: %w", name, err)
		}
		result.Columns, list = append(result.Columns, col), append(list, sql+" AS "+sqltext.Quote(col.Name))
	}
	if groups == nil {
		c.q.emptyTotals = emptyTotals(result)
	}
	where := conjunction(parts)
	c.dependOn(&subquery{sources: []*source{src}, where: where, result: -1})
	groupBy := strings.Repeat(" GROUP BY ", bit(groups != nil)) + strings.Join(groups, ", ")
	from := &derived{owner: c.q, sql: []any{"SELECT " + strings.Join(list, ", "), " FROM ", src, " WHERE ", where, groupBy}}
	plan.GroupBy = c.q.groupBy
	// A difference would not show the boundary of a new row: only a read finds that.
	timed := slices.ContainsFunc(c.q.clocks.tests, func(t *clockTest) bool { return t.source == src })
	if plan.Feasible() && !timed {
		from.aggregation = &Aggregation{Plan: plan, source: src, where: where}
	}
	return from, nil
}

// aggregateSQL writes an aggregate of a source.
func aggregateSQL(src *source, a tally.Aggregate) string {
	d, c := sqldialect.Of(src.table.Engine), src.table.Columns[a.Column]
	column := src.alias() + "." + sqltext.Quote(c.Name)
	isExtreme := a.Function == tally.Min || a.Function == tally.Max
	switch {
	case a.Function == tally.CountRows:
		return "count(*)"
	case a.Function == tally.OneSpelling:
		return fmt.Sprintf("coalesce(min(%[1]s) = max(%[1]s), 1)", d.Exact(c.Type, column))
	case a.Function == tally.MinScale:
		return fmt.Sprintf(d.MinScale, column)
	case isExtreme && d.NumberedEnums && c.Type.Kind == row.Enum:
		return "elt(" + aggregateNames[a.Function] + "(" + column + " + 0), " + labelsOf(c.Type) + ")"
	}
	return aggregateNames[a.Function] + "(" + column + ")"
}

// labelsOf returns the labels of an enum as a list of literals.
func labelsOf(t row.Type) string {
	literals := make([]string, len(t.Labels))
	for i, label := range t.Labels {
		literals[i] = sqltext.Literal(label)
	}
	return strings.Join(literals, ", ")
}

// emptyTotals returns the aggregates of no rows. Only a count cannot be NULL.
func emptyTotals(result *row.Table) row.Row {
	r := make(row.Row, len(result.Columns))
	for i, col := range result.Columns {
		if col.NotNull {
			r[i] = row.IntValue(0)
		}
	}
	return r
}

// shownColumn finds a column whose values clients may learn.
func (c *compiler) shownColumn(src *source, name string) (col row.Column, sql string, err error) {
	i := findColumn(src.table, syntax.Operand{Text: strings.Trim(name, `"`), Bare: !strings.HasPrefix(name, `"`)})
	if i < 0 {
		return col, "", errors.New(noColumn(src.table, name))
	}
	col = src.table.Columns[i]
	if err := c.checkListed(c.q.Definition.Entity, src.table, col.Name); err != nil {
		return col, "", err
	}
	if !slices.Contains(c.q.Definition.shown().Shown(src.table), col.Name) {
		return col, "", fmt.Errorf("column %q is not shown", col.Name)
	}
	src.reads = src.reads.With(i)
	c.reportAccess(src, sqlinfo.Access{Column: col.Name})
	return col, src.alias() + "." + sqltext.Quote(col.Name), nil
}

func (c *compiler) aggregateValue(src *source, text string) (col row.Column, a tally.Aggregate, err error) {
	m := aggregateSyntax.FindStringSubmatch(text)
	if m == nil || m[2] == "*" && !strings.EqualFold(m[1], "count") {
		advice := "use sql for anything else"
		if c.q.dialect().OnlyPortableSyntax {
			advice = "divide a sum by a count for an average"
		}
		return col, a, errors.New("expected count(*), or count, sum, min or max of a column; " + advice)
	}
	function := strings.ToLower(m[1])
	if m[2] != "*" {
		col, _, err = c.shownColumn(src, m[2])
		if err != nil {
			return col, a, err
		}
		a = tally.Aggregate{Function: tally.Function(slices.Index(aggregateNames, function)), Column: src.table.Column(col.Name)}
	}
	typ := col.Type
	switch k := typ.Kind; {
	case function == "count":
		typ = c.kind(row.Int)
	case function != "sum":
		if c.q.dialect().DynamicTypes { // the result of a function has no collation
			typ.Collation = row.C
		} else if k == row.Bool || k == row.UUID || k == row.JSON {
			err = fmt.Errorf("column %s is %s, which has no %s", col.Name, k, function)
		}
	case k != row.Int && k != row.Float && k != row.Numeric && !typ.Numbers():
		err = fmt.Errorf("column %s is %s, which has no sum", col.Name, k)
	case k == row.Int && typ.Bits == 64 && !c.q.dialect().DynamicTypes:
		typ = row.Type{Kind: row.Numeric}
	}
	notNull := function == "count" || col.NotNull && len(c.q.Definition.Group) > 0
	return row.Column{Type: wide(typ), NotNull: notNull}, a, err
}
