package queries

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestOriginNamesNoTableOrHiddenColumn(t *testing.T) {
	t.Parallel()
	integer := row.Type{Kind: row.Int, Bits: 32}
	table := &row.Table{
		Name: row.Name{Schema: "public", Table: "secrets"}, Engine: row.PostgreSQL, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: integer}, {Name: "secret", Type: integer}},
	}
	for _, order := range []string{"id", "secret"} {
		q, err := query.Compile(query.Definition{Name: "q", Columns: []string{"id"}, Where: "secret > 1", Order: order}, table)
		if err != nil {
			t.Fatal(err)
		}
		got := originOf(q, nil)
		raw, err := json.Marshal(got)
		if err != nil || got.Of == "" || strings.Contains(string(raw), "secret") {
			t.Errorf("origin with the order %s = %s, %v", order, raw, err)
		}
	}
	entities := map[string]query.Visibility{"a": {From: "secrets"}, "b": {From: "public.secrets"}, "c": {From: "others"}}
	got := namesOfTables([]*row.Table{table, table}, entities)
	if want := []string{tableID(table), "a", "b"}; !slices.Equal(got, want) {
		t.Errorf("namesOfTables = %v, want %v", got, want)
	}
}
