package tally_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/tally"
)

func TestTotalsAgreeUnlessAValueDiffers(t *testing.T) {
	t.Parallel()
	number := row.Type{Kind: row.Numeric}
	table := &row.Table{Columns: []row.Column{{Type: row.Type{Kind: row.Int}}, {Type: number}}}
	plan := &tally.Plan{Source: table, Result: table, GroupBy: []int{0}, Aggregates: []tally.Aggregate{{Function: tally.Max, Column: 1}}}
	// Each group has one row, with the given maximum.
	totalsOf := func(maxima ...string) *tally.Totals {
		totals := tally.New(plan)
		for group, text := range maxima {
			most, err := row.ParseText(number, text)
			if err != nil {
				t.Fatal(err)
			}
			totals.Load(row.Row{row.IntValue(int64(group)), most, row.IntValue(1), row.IntValue(1)})
		}
		return totals
	}
	for _, c := range []struct {
		name        string
		other       *tally.Totals
		whole, want bool
	}{
		{"another spelling", totalsOf("1.00", "2"), true, true},
		{"another value", totalsOf("1.1", "2"), false, false},
		{"a missing group", totalsOf("1.0"), true, false},
		{"a further group", totalsOf("1.0", "2", "3"), true, false},
		{"fewer spare groups", totalsOf("1.0"), false, true},
	} {
		if got := totalsOf("1.0", "2").Agree(c.other, c.whole); got != c.want {
			t.Errorf("%s: Agree = %v, want %v", c.name, got, c.want)
		}
	}
}
