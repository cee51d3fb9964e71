package tally

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Function is an aggregate function.
type Function uint8

// The functions.
const (
	CountRows Function = iota // count(*)
	Count                     // count(column)
	Sum
	Min
	Max
	MinScale    // min(scale(column)), which occurs only in [Plan.Counters]
	OneSpelling // 1 if all texts have the same bytes, and else 0; likewise
)

// Aggregate is a function of one column of the source. CountRows has no column.
type Aggregate struct {
	Function Function
	Column   int
}

// Plan describes a query that aggregates the rows of one table.
type Plan struct {
	Source *row.Table
	// Result has a column for each of GroupBy, and then one for each of Aggregates. A group
	// has all the spellings that the folding of its column there allows, and is named by the first.
	Result *row.Table
	// GroupBy has the columns of Source that name a group. Without any, there is exactly one group.
	GroupBy    []int
	Aggregates []Aggregate
}

// Feasible reports whether [Totals] can follow the query. It cannot if only the database can tell
// groups apart, or if a sum is of floating-point numbers.
func (p *Plan) Feasible() bool {
	incomparable := func(column int) bool { return p.Source.Columns[column].Type.Equatable() != nil }
	inexact := func(a Aggregate) bool { return a.Function == Sum && p.columnType(a).Kind == row.Float }
	return !slices.ContainsFunc(p.GroupBy, incomparable) && !slices.ContainsFunc(p.Aggregates, inexact)
}

// Counters returns the integer aggregates that [Totals.Load] needs after the columns of the result.
// They say when a group becomes empty, when an aggregate becomes NULL, and whether all values of a
// sum have the same scale, and all rows the spelling of their group.
func (p *Plan) Counters() []Aggregate {
	counters := []Aggregate{{Function: CountRows}}
	for i, column := range p.GroupBy {
		if p.Folds(i) {
			counters = append(counters, Aggregate{OneSpelling, column})
		}
	}
	for _, a := range p.Aggregates {
		if a.nullable() {
			counters = append(counters, Aggregate{Count, a.Column})
		}
		if p.hasScale(a) {
			counters = append(counters, Aggregate{MinScale, a.Column})
		}
	}
	return counters
}

// GroupOf returns the result row for the group of a source row, with absent aggregates.
func (p *Plan) GroupOf(source row.Row) row.Row {
	r := slices.Repeat(row.Row{row.AbsentValue()}, len(p.Result.Columns))
	for i, column := range p.GroupBy {
		r[i] = source[column]
	}
	return r
}

// OrdersByGroup reports whether the place of a group in an order is independent of its aggregates.
// A nil order is one that only the database knows.
func (p *Plan) OrdersByGroup(order *row.Order) bool {
	isAggregate := func(k row.OrderKey) bool { return k.Column >= len(p.GroupBy) }
	return order != nil && !slices.ContainsFunc(order.Keys(), isAggregate)
}

// Folds reports whether the i-th column of GroupBy puts several spellings into one group.
func (p *Plan) Folds(i int) bool { return p.Result.Columns[i].Type.Folding != row.FoldsNothing }

// FoldsAny reports whether any column of GroupBy does so.
func (p *Plan) FoldsAny() bool {
	folds := func(c row.Column) bool { return c.Type.Folding != row.FoldsNothing }
	return slices.ContainsFunc(p.Result.Columns[:len(p.GroupBy)], folds)
}

// mayShareGroup reports whether the database may take two names for those of one group.
func (p *Plan) mayShareGroup(a, b row.Row) bool {
	for i := range p.GroupBy {
		t := p.Result.Columns[i].Type
		if !t.Folding.MayEqual(row.Canonical(a[i], t.Collation), row.Canonical(b[i], t.Collation)) {
			return false
		}
	}
	return true
}

func (p *Plan) columnType(a Aggregate) row.Type { return p.Source.Columns[a.Column].Type }

func (p *Plan) hasScale(a Aggregate) bool {
	return a.Function == Sum && p.columnType(a).Kind == row.Numeric
}

// nullable reports whether the aggregate of no values is NULL.
func (a Aggregate) nullable() bool { return a.Function != CountRows && a.Function != Count }
