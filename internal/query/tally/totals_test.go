package tally_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// numerics parses rows such as "1 2.5, 1 -", in which a dash is NULL.
func numerics(text string) (rows []row.Row) {
	for line := range strings.SplitSeq(text, ",") {
		var r row.Row
		for cell := range strings.FieldsSeq(line) {
			if cell == "-" {
				r = append(r, null)
			} else {
				r = append(r, num(cell))
			}
		}
		if r != nil {
			rows = append(rows, r)
		}
	}
	return rows
}

// The source has the numeric columns g and v, and the query is SELECT g, f(v) GROUP BY g.
func TestApply(t *testing.T) {
	t.Parallel()
	const reread = "reread"
	table := &row.Table{Columns: []row.Column{{Type: numeric.column}, {Type: numeric.column}}}
	for _, c := range []struct {
		name     string
		function tally.Function
		loaded   string  // g and f(v)
		counters []int64 // as for Plan.Counters
		added    string
		removed  string
		want     string // the changes
	}{
		{"a new group", tally.Sum, "1 5", []int64{1, 1, 0}, "2 1.5", "", "[{[] [2 1.5]}]"},
		{"an emptied group", tally.Sum, "1 5", []int64{1, 1, 0}, "", "1 5", "[{[1 5] []}]"},
		{"an unchanged row", tally.Sum, "1 5.0", []int64{2, 2, 0}, "1 2.0", "1 2.0", "[]"},
		{"the last value", tally.Sum, "1 5", []int64{1, 1, 0}, "1 -", "1 5", "[{[1 5] [1 NULL]}]"},
		{"zero", tally.Sum, "1 5", []int64{1, 1, 0}, "1 0", "1 5", "[{[1 5] [1 0]}]"},
		{"one scale", tally.Sum, "1 3.75", []int64{2, 2, 2}, "1 -", "1 1.25", "[{[1 3.75] [1 2.50]}]"},
		{"several scales", tally.Sum, "1 3.75", []int64{2, 2, 1}, "1 -", "1 1.25", reread},
		{"the last value is NaN", tally.Sum, "1 NaN", []int64{1, 1, 0}, "1 -", "1 NaN", "[{[1 NaN] [1 NULL]}]"},
		{"a higher max", tally.Max, "1 5", []int64{2, 2}, "1 6", "1 5", "[{[1 5] [1 6]}]"},
		{"a lower max", tally.Max, "1 5", []int64{2, 2}, "1 4", "1 5", reread},
		{"a lower min", tally.Min, "1 5", []int64{2, 2}, "1 4", "1 5", "[{[1 5] [1 4]}]"},
		{"another spelling of the min", tally.Min, "1 5", []int64{2, 2}, "1 5.0", "", reread},
		{"another spelling of the group", tally.Min, "1 5", []int64{2, 2}, "1.0 7", "", reread},
		{"the row that may have named the group", tally.Min, "1 5", []int64{2, 2}, "", "1 7", reread},
		{"a row that was never counted", tally.Min, "1 5", []int64{2, 2}, "", "2 7", reread},
	} {
		totals := tally.New(&tally.Plan{Source: table, Result: table, GroupBy: []int{0}, Aggregates: []tally.Aggregate{{Function: c.function, Column: 1}}})
		loaded := numerics(c.loaded)[0]
		for _, n := range c.counters {
			loaded = append(loaded, row.IntValue(n))
		}
		totals.Load(loaded)
		got := reread
		if changes, ok := totals.Apply(numerics(c.added), numerics(c.removed)); ok {
			got = fmt.Sprint(changes)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
