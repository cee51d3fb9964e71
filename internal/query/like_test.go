package query_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Clients choose patterns, and the feed waits while each change is matched with them.
func TestAPatternCostsNoMoreThanTheTextIsLong(t *testing.T) {
	t.Parallel()
	tab := &row.Table{
		Name:    row.Name{Schema: "public", Table: "t"},
		Columns: []row.Column{{Name: "id", Type: pgType(20, 0), NotNull: true}, {Name: "body", Type: pgType(25, row.C)}},
		Key:     []int{0},
	}
	q, err := query.Compile(query.Definition{Name: "q", Where: "body ILIKE $p"}, tab)
	if err != nil {
		t.Fatal(err)
	}
	text := row.Row{row.IntValue(1), row.TextValue(strings.Repeat("a", 16<<10))}
	match := func(pattern string) (query.Truth, time.Duration) {
		raw, _ := json.Marshal(map[string]string{"p": pattern})
		in, err := q.Input(raw, nil)
		if err != nil {
			t.Fatal(err)
		}
		b, err := q.Bind(in)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		return b.Match(text), time.Since(began)
	}
	began := time.Now()
	for range 500 {
		match("%b%") // looks at each character once
	}
	most := 2 * time.Since(began)
	for name, pattern := range map[string]string{
		"never met":      "%" + strings.Repeat("a", 4000) + "b%",
		"met at the end": "%" + strings.Repeat("a", 4000),
		"with any":       "%" + strings.Repeat("a", 200) + "_b%",
		"many":           strings.Repeat("%a", 2000) + "b",
	} {
		got, took := match(pattern)
		if want := name == "met at the end"; (got == query.True) != want {
			t.Errorf("%s: Match = %v", name, got)
		}
		if took > most {
			testenv.TooSlow(t, "%s: a text takes %s, and a short pattern %s for each", name, took, most/1000)
		}
	}
}
