package query

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
)

func boundOf(t *testing.T, where string) *Bound {
	t.Helper()
	table, _ := splitCatalog().Table(row.Name{Schema: "main", Table: "member"})
	q, err := Compile(Definition{Name: "q", Where: where}, table)
	if err != nil {
		t.Fatal(err)
	}
	b, err := q.Bind(Input{Text: "{}"})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestImplicationsThatLoansNeed(t *testing.T) {
	for _, c := range []struct {
		narrow, wide string
		want         bool
	}{
		{"person = 1 AND project IN (2)", "person = 1", true},
		{"project IN (2, 3) AND team IS NULL", "team IS NULL AND project IN (1, 2, 3)", true},
		{"person = 1 OR person = 2", "person IN (1, 2)", true},
		{"person = 1", "TRUE", true},
		{"person > 2 AND project <= 1", "person > 1 AND project <= 2", true},
		{"person > 1", "person > 2", false},
		{"person = 1", "person = 1 AND team IS NULL", false},
		{"project IN (2, 3)", "project = 2", false},
		{"person = 1", "project = 1", false},
		{"team LIKE 'a%'", "team LIKE 'b%'", false},
	} {
		if got := boundOf(t, c.narrow).Implies(boundOf(t, c.wide)); got != c.want {
			t.Errorf("%s implies %s = %t, want %t", c.narrow, c.wide, got, c.want)
		}
	}
}

func TestNoRowContradictsAnImplication(t *testing.T) {
	r := testenv.Rand(t)
	var condition func(depth int) string
	condition = func(depth int) string {
		if depth > 0 && r.IntN(3) > 0 {
			return "(" + condition(depth-1) + []string{" AND ", " OR "}[r.IntN(2)] + condition(depth-1) + ")"
		}
		a, b := r.IntN(2), r.IntN(3)
		tests := []string{
			fmt.Sprint("= ", a), fmt.Sprint("<> ", a), fmt.Sprint("> ", a), fmt.Sprint("<= ", b), "IS NULL", "= id", "= NULL",
			fmt.Sprintf("IN (%d, %d)", a, b), fmt.Sprintf("NOT IN (%d, NULL)", a), fmt.Sprintf("NOT IN (%d)", a),
		}
		return []string{"person ", "project "}[r.IntN(2)] + tests[r.IntN(len(tests))]
	}
	bounds := make([]*Bound, 200)
	for i := range bounds {
		bounds[i] = boundOf(t, condition(2))
	}
	values := []row.Value{{}, row.IntValue(0), row.IntValue(1), row.IntValue(2)}
	proven := 0
	for _, narrow := range bounds {
		for _, wide := range bounds {
			if narrow == wide || !narrow.Implies(wide) {
				continue
			}
			proven++
			for i := range 64 {
				candidate := row.Row{values[i%4], values[i/4%4], values[i/16], {}}
				if narrow.Match(candidate) == True && wide.Match(candidate) != True {
					t.Fatalf("%s does not imply %s for %v", narrow.Query.Definition.Where, wide.Query.Definition.Where, candidate)
				}
			}
		}
	}
	if proven < 200 {
		t.Errorf("only %d implications were proven", proven)
	}
}
