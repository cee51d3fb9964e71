package connbudget_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/connbudget"
)

func TestDivide(t *testing.T) {
	for _, c := range []struct {
		name                       string
		connections, reads, writes int
		want                       connbudget.Database
	}{
		{"the default", 12, 0, 0, connbudget.Database{Reads: 4, Writes: 8, Together: 10}},
		{"the default beside an engine", 8, 0, 0, connbudget.Database{Reads: 4, Writes: 5, Together: 6}},
		{"the least", 4, 0, 0, connbudget.Database{Reads: 2, Writes: 1, Together: 2}},
		{"a large budget", 50, 0, 0, connbudget.Database{Reads: 16, Writes: 32, Together: 48}},
		{"both sizes raise the budget", 12, 4, 8, connbudget.Database{Reads: 4, Writes: 8, Together: 12}},
		{"many reads leave room for writes", 12, 16, 0, connbudget.Database{Reads: 16, Writes: 5, Together: 21}},
		{"many writes leave the usual reads", 12, 0, 32, connbudget.Database{Reads: 4, Writes: 32, Together: 36}},
		{"a small size raises nothing", 8, 2, 0, connbudget.Database{Reads: 2, Writes: 4, Together: 6}},
	} {
		if got := connbudget.Divide(c.connections, c.reads, c.writes); got != c.want {
			t.Errorf("%s: Divide(%d, %d, %d) = %+v, want %+v", c.name, c.connections, c.reads, c.writes, got, c.want)
		}
	}
}

func TestSharesAddUpToEveryBudget(t *testing.T) {
	for budget := connbudget.LeastDatabase + connbudget.LeastEngine; budget <= 1000; budget++ {
		engine := connbudget.Engine(budget)
		d := connbudget.Divide(budget-engine, 0, 0)
		if engine+d.Total() != budget || d.Writes < 1 || d.Writes >= d.Together || d.Reads < 2 {
			t.Errorf("a budget of %d has %d for the engine and %+v", budget, engine, d)
		}
	}
}
