package tally

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// Totals holds the aggregates of the groups of one result. It is not safe for concurrent use.
type Totals struct {
	plan   *Plan
	keyer  row.Table            // its key is the group columns of the result
	groups map[row.Value]*group // by the key of keyer
	bytes  int
}

// group is the state of one row of the result.
type group struct {
	name  row.Row // the values of the group columns
	rows  int64
	cells []cell // by aggregate
	// witnesses is a lower bound on the number of rows whose group columns are identical to name.
	// Other rows may be equal in another spelling, as 'A' is to 'a' under NOCASE.
	witnesses int64
}

// Change is the result row of one group before and after [Totals.Apply]. Old is nil for a new
// group, and New for one that has become empty.
type Change struct{ Old, New row.Row }

// New returns totals without groups.
func New(p *Plan) *Totals {
	t := &Totals{plan: p, keyer: row.Table{Columns: p.Result.Columns}, groups: map[row.Value]*group{}}
	for i := range p.GroupBy {
		t.keyer.Key = append(t.keyer.Key, i)
	}
	return t
}

// Len returns the number of groups.
func (t *Totals) Len() int { return len(t.groups) }

// Rows returns the number of rows in all groups.
func (t *Totals) Rows() (rows int) {
	for _, g := range t.groups {
		rows += int(g.rows)
	}
	return rows
}

// Bytes estimates the memory of the groups.
func (t *Totals) Bytes() int { return t.bytes }

// Has reports whether the totals hold the group of a result row.
func (t *Totals) Has(result row.Row) bool { return t.groups[t.keyer.KeyOf(result)] != nil }

// Agree reports whether two totals of one plan have equal aggregates in the groups that both hold.
// With whole, they must also hold the same groups. Equal values may be spelled differently.
func (t *Totals) Agree(other *Totals, whole bool) bool {
	for key, g := range t.groups {
		o := other.groups[key]
		if o == nil && whole || o != nil && !t.sameAggregates(g, o) {
			return false
		}
	}
	return !whole || t.Len() == other.Len()
}

func (t *Totals) sameAggregates(a, b *group) bool {
	for i, aggregate := range t.plan.Aggregates {
		x, y := a.cells[i], b.cells[i]
		if x.count != y.count {
			return false
		}
		// The database may return either of two values that only it knows to be equal, and the
		// digits of a floating-point sum depend on the order of its rows.
		column := t.plan.columnType(aggregate)
		inexact := aggregate.Function == Sum && x.value.Kind() == row.Float && y.value.Kind() == row.Float
		if !aggregate.nullable() || inexact || column.Equatable() != nil {
			continue
		}
		if row.Canonical(x.value, column.Collation) != row.Canonical(y.value, column.Collation) {
			return false
		}
	}
	return a.rows == b.rows
}

// Load adds a group as the database has computed it: the columns of the result, followed by
// [Plan.Counters].
func (t *Totals) Load(r row.Row) {
	p := t.plan
	values, counters := r[len(p.GroupBy):], r[len(p.Result.Columns):]
	next := func() row.Value {
		v := counters[0]
		counters = counters[1:]
		return v
	}
	g := t.newGroup(r)
	g.rows = next().Int()
	g.witnesses = g.rows
	for i, v := range g.name {
		isMixed := p.Folds(i) && next().Int() == 0
		if isMixed || hasOtherSpellings(p.Result.Columns[i].Type, v) {
			g.witnesses = 1
		}
	}
	for i, a := range p.Aggregates {
		if !a.nullable() {
			g.cells[i].count = values[i].Int()
			continue
		}
		c := cell{count: next().Int(), value: values[i]}
		c.witnesses = min(c.count, 1)
		if p.hasScale(a) && hasScale(c.value, next()) {
			c.witnesses = c.count
		}
		g.cells[i] = c
	}
}

// hasScale reports whether a sum has the given scale.
func hasScale(sum, scale row.Value) bool {
	d, ok := decimalOf(sum)
	return ok && int64(d.scale) == scale.Int()
}

// hasOtherSpellings reports whether a column may hold a value that equals v but is shown otherwise.
func hasOtherSpellings(t row.Type, v row.Value) bool {
	untyped := sqldialect.Of(t.Engine).DynamicTypes && t.Affinity == row.AffinityNone // it keeps 1 and 1.0 apart
	switch v.Kind() {
	case row.Numeric:
		return true
	case row.Int:
		return untyped
	case row.Float:
		return untyped || v.Float() == 0
	case row.Text:
		return t.Collation == row.NoCase || t.Collation == row.RTrim
	}
	return false
}

func (t *Totals) newGroup(result row.Row) *group {
	g := &group{name: slices.Clone(result[:len(t.plan.GroupBy)]), cells: make([]cell, len(t.plan.Aggregates))}
	t.groups[t.keyer.KeyOf(result)] = g
	t.bytes += g.size()
	return g
}

func (g *group) size() int {
	const groupSize, valueSize, cellSize = 128, 32, 48
	size := groupSize + cellSize*len(g.cells)
	for _, v := range g.name {
		size += valueSize + len(v.Text())
	}
	return size
}

// Apply applies one transaction, and returns the groups whose result rows have changed. An update
// is its old row in removed and its new row in added. A group that the totals do not hold counts as
// empty. ok is false if only the database knows the outcome; the totals are unusable then.
//
// Additions are applied first. So an update that leaves a value as it is, or that raises a max,
// never removes the last witness of an aggregate.
func (t *Totals) Apply(added, removed []row.Row) (changes []Change, ok bool) {
	var touched []*group
	before := map[*group]row.Row{}
	groupOf := func(source row.Row) (g *group, sameName bool) {
		result := t.plan.GroupOf(source)
		g = t.groups[t.keyer.KeyOf(result)]
		if g == nil && t.mayHaveOtherSpelling(result) {
			return nil, false
		}
		if g == nil {
			g = t.newGroup(result)
		}
		if _, seen := before[g]; !seen {
			before[g] = t.result(g)
			touched = append(touched, g)
		}
		return g, slices.Equal(g.name, result[:len(g.name)])
	}
	for _, r := range added {
		g, sameName := groupOf(r)
		if !sameName { // The database may name the group after either row.
			return nil, false
		}
		g.witnesses++
		t.add(g, r)
	}
	for _, r := range removed {
		g, sameName := groupOf(r)
		if g == nil {
			return nil, false
		}
		if sameName {
			g.witnesses--
		}
		t.remove(g, r)
	}
	for _, g := range touched {
		if !g.known() {
			return nil, false
		}
		now := t.result(g)
		if now == nil {
			delete(t.groups, t.keyer.KeyOf(g.name))
			t.bytes -= g.size()
		}
		if !slices.Equal(before[g], now) {
			changes = append(changes, Change{before[g], now})
		}
	}
	return changes, true
}

// mayHaveOtherSpelling reports whether a result row may belong to a group with another name.
func (t *Totals) mayHaveOtherSpelling(result row.Row) bool {
	if !t.plan.FoldsAny() {
		return false
	}
	for _, g := range t.groups {
		if t.plan.mayShareGroup(g.name, result) {
			return true
		}
	}
	return false
}

func (t *Totals) add(g *group, source row.Row) {
	g.rows++
	for i, a := range t.plan.Aggregates {
		c, v := &g.cells[i], source[a.Column]
		if a.Function != CountRows && v.IsNull() {
			continue
		}
		c.count++
		switch {
		case !a.nullable(), c.lost():
		case a.Function == Sum:
			c.addToSum(t.plan.columnType(a), t.resultType(i), v)
		default:
			c.addToExtreme(a.Function, t.plan.columnType(a), v)
		}
	}
}

func (t *Totals) remove(g *group, source row.Row) {
	g.rows--
	for i, a := range t.plan.Aggregates {
		c, v := &g.cells[i], source[a.Column]
		if a.Function != CountRows && v.IsNull() {
			continue
		}
		c.count--
		switch {
		case c.count == 0:
			*c = cell{}
		case !a.nullable(), c.lost():
		case a.Function == Sum:
			c.removeFromSum(t.plan.columnType(a), t.resultType(i), v)
		default:
			c.removeFromExtreme(t.plan.columnType(a), v)
		}
	}
}

func (t *Totals) resultType(aggregate int) row.Type {
	return t.plan.Result.Columns[len(t.plan.GroupBy)+aggregate].Type
}

// known reports whether the state of a group determines its result row. A negative count means that
// a row was removed which had never been counted.
func (g *group) known() bool {
	unknown := func(c cell) bool { return c.lost() || c.count < 0 }
	named := g.rows == 0 || g.rows > 0 && g.witnesses > 0
	return named && !slices.ContainsFunc(g.cells, unknown)
}

// result returns the row of a group. An empty group has none, unless the query has no GROUP BY.
func (t *Totals) result(g *group) row.Row {
	if g.rows == 0 && len(g.name) > 0 {
		return nil
	}
	r := append(make(row.Row, 0, len(t.plan.Result.Columns)), g.name...)
	for i, a := range t.plan.Aggregates {
		if a.nullable() {
			r = append(r, g.cells[i].value)
		} else {
			r = append(r, row.IntValue(g.cells[i].count))
		}
	}
	return r
}
