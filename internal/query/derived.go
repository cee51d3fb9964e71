package query

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// derived is a SELECT in the place of a table: that of sql, of an aggregate or of a set.
type derived struct {
	owner *Query // whose terms the fragments name
	sql   []any  // as for [writer.fragments], and also sources, conditions and *sqlParam

	tables      []*row.Table // that sql reads, if a user wrote it
	aggregation *Aggregation // nil unless memory can keep the aggregates
}

// Derived reports whether the database computes the rows, from SQL or from Group and Values. Such
// a query finds its tables in the catalog, and [Query.Table] describes its result.
func (d Definition) Derived() bool { return d.SQL != "" || len(d.Group)+len(d.Values) > 0 }

// Exposed returns the columns of From that a result shows as they are stored. Nil means all.
func (d Definition) Exposed() []string {
	if d.Derived() {
		return append([]string{}, d.Group...)
	}
	return d.Columns
}

// Audited reports whether the query relies on a declared watch, which may be too narrow.
func (q *Query) Audited() bool {
	return q.audited || slices.ContainsFunc(q.allNested, func(n *Nested) bool { return n.Query.audited })
}

// dependOn registers a subquery to be watched, or a parameter to be checked, outside the predicate.
func (c *compiler) dependOn(part any) { c.addTerm("", row.Type{}, part) }

// compileDerived compiles an unconditional query over a derived table. The tables below that
// belong to a query of their own, which lends its parameters and watches.
func (c *compiler) compileDerived() (err error) {
	q, def := c.q, &c.q.Definition
	if def.paged() || len(def.Include) > 0 {
		return errors.New("sql, group and values cannot have page or include")
	}
	inner := &compiler{q: &Query{Definition: *def, Table: &row.Table{Engine: q.Table.Engine}, where: conjunction(nil)}, catalog: c.catalog, part: "where", scope: &scope{}}
	inner.q.addSource(inner.q.Table)
	if err := inner.declare(); err != nil {
		return err
	}
	build, reason := inner.aggregate, "the database computes the aggregates"
	if def.SQL != "" {
		build, reason = inner.selectResult, "the database runs the statement"
	}
	q.Table = &row.Table{Name: row.Name{Table: def.Name}, Engine: q.Table.Engine}
	from, err := build(q.Table)
	if err = cmp.Or(err, inner.finishParams(), inner.q.checkReadable()); err != nil {
		return err
	}
	inner.q.planWatches()
	q.addSource(q.Table).derived = from
	q.sources = append(q.sources, inner.q.sources[1:]...)
	q.params, q.tests, q.watches, q.audited = inner.q.params, inner.q.tests, inner.q.watches, inner.q.audited
	q.ClockLiteral = inner.q.ClockLiteral
	q.Clock = inner.q.Clock
	q.WholeAsRole = inner.q.WholeAsRole
	q.Pins = inner.q.Pins
	q.Missed = inner.q.Missed
	q.Unprepared = true
	q.where, def.Columns = conjunction(nil), nil
	if err := c.project(); err != nil {
		return err
	}
	if q.Table.Key == nil {
		q.Table.Key = q.Columns
	}
	if def.SQL == "" {
		rows := inner.q.sources[1].table
		err = cmp.Or(c.orderBy(), c.paginate(), c.planOffer(rows, inner.q.Definition.shown().Shown(rows)))
	}
	q.planCounted()
	if from.aggregation != nil {
		reason = "the database computes the aggregates, and most changes are then applied in memory"
	}
	q.Class, q.Reason = Rerun, reason
	return err
}

// renamedColumn matches what SQLite makes of a repeated name.
var renamedColumn = regexp.MustCompile(`:\d+$`)

// selectResult compiles a query's SQL, and describes its result.
func (c *compiler) selectResult(result *row.Table) (from *derived, err error) {
	def := &c.q.Definition
	if def.From+def.Where+def.Visible+def.EntityVisible+def.Order != "" || def.Limit+len(def.Orders)+len(def.Columns)+len(def.Group)+len(def.Values) > 0 {
		return nil, errors.New("sql replaces entity, from, where, visible, order, orders, limit, columns, group and values")
	}
	if len(def.Filter)+len(def.Sort) > 0 {
		return nil, errors.New("filter and sort need an entity, and cannot be combined with sql")
	}
	from, result.Columns, err = c.statement(Set{Name: def.Name, SQL: def.SQL, Watch: def.Watch, Entities: def.Entities, Unfiltered: def.Unfiltered}, true, nil)
	if at, ok := err.(*SyntaxError); ok {
		at.Part = "sql"
	}
	if err != nil {
		return nil, err
	}
	if len(result.Columns) == 0 {
		return nil, errors.New("the statement selects no column")
	}
	for i, col := range result.Columns {
		if name := renamedColumn.ReplaceAllString(col.Name, ""); result.Column(name) >= 0 && result.Column(name) < i {
			return nil, fmt.Errorf("the result has two columns %q: rename one with AS", name)
		}
	}
	for _, name := range def.Key {
		i := result.Column(name)
		if i < 0 || slices.Contains(result.Key, i) {
			return nil, fmt.Errorf("key: %q is repeated, or no column of the result", name)
		}
		result.Key = append(result.Key, i)
	}
	return from, nil
}

// table writes the table of a source, without an alias.
func (w *writer) table(s *source) {
	if s.withheld {
		w.text("(", selectNone(s.table.Columns), ")")
		return
	}
	if s.unread {
		w.noRowsOf(s.table)
		return
	}
	if s.derived == nil {
		name := s.table.Identity()
		w.text(sqltext.QuoteTable(name))
		return
	}
	q, lock, single := w.q, w.lock, w.single
	w.q, w.lock, w.single = s.derived.owner, false, false
	var inputs, times []int
	sql := w.captured(func() { inputs, times = w.derived(s.derived) })
	if w.q.dialect().DynamicTypes {
		rewritten := CompareInstants(Statement{sql, w.args}, inputs, s.derived.tables, times...)
		if rewritten.SQL != sql {
			sql, w.args = withColumnNames(rewritten.SQL, s.table.Columns), rewritten.Args
		}
	}
	w.text("(", sql, ")")
	w.q, w.lock, w.single = q, lock, single
}

// withColumnNames keeps the names of a rewritten SELECT. A column without AS is named by its SQL.
func withColumnNames(sql string, columns []row.Column) string {
	hasParam := func(c row.Column) bool { return strings.Contains(c.Name, "?") }
	if !slices.ContainsFunc(columns, hasParam) {
		return sql
	}
	var names []string
	for _, c := range columns {
		names = append(names, sqltext.Quote(c.Name))
	}
	return "WITH _named (" + strings.Join(names, ", ") + ") AS (" + sql + ") SELECT * FROM _named"
}

// derived writes a SELECT, and returns the positions of its own parameters among the arguments.
// times has those that are declared as times.
func (w *writer) derived(d *derived) (inputs, times []int) {
	placeholders := map[*sqlParam]string{}
	for i, part := range d.sql {
		switch part := part.(type) {
		case *source:
			w.table(part)
			w.text(" AS ", part.alias())
		case *node:
			w.node(part)
		case *sqlParam:
			if placeholders[part] == "" {
				position := len(w.args)
				placeholders[part] = w.captured(func() { w.sqlParam(part) })
				if len(w.args) > position {
					inputs = append(inputs, position)
				}
				if len(w.args) > position && d.owner.isDeclaredTime(part.arg) {
					times = append(times, position)
				}
			}
			w.text(placeholders[part])
		default:
			w.fragments(d.sql[i : i+1])
		}
	}
	return inputs, times
}

func (w *writer) sqlParam(p *sqlParam) {
	if w.text("("); p.list {
		w.array(p.arg)
	} else {
		w.arg(p.arg)
	}
	w.text(strings.Repeat("::", bit(p.cast != "")), p.cast, ")")
}

// manyInOrder completes [Bound.Many] for SQL, whose order is known only by the rows' positions.
func (w *writer) manyInOrder(inputs, read string) string {
	var columns []string
	for i := range w.q.Table.Columns {
		columns = append(columns, "c"+strconv.Itoa(i))
	}
	list := strings.Join(columns, ", ")
	return "SELECT _p.n, " + list + inputs + "SELECT *, row_number() OVER () FROM (" + read + ") AS t) AS t(" + list + ", i) ORDER BY _p.n, t.i"
}
