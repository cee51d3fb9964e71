package query_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestReasonSaysHowToAvoidTheCollation(t *testing.T) {
	t.Parallel()
	text := row.Type{Kind: row.Text, Collation: row.Locale}
	table := &row.Table{
		Name:    row.Name{Schema: "public", Table: "t"},
		Columns: []row.Column{{Name: "id", Type: text}, {Name: "created", Type: row.Type{Kind: row.Int}}, {Name: "title", Type: text}},
		Key:     []int{0},
	}
	for order, want := range map[string]string{
		"created, id": "leave the key out",
		"title, id":   `COLLATE "C"`,
		"id":          `COLLATE "C"`,
	} {
		q, err := query.Compile(query.Definition{Name: "q", Order: order}, table)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(q.Reason, want) {
			t.Errorf("order %s: the reason is %q, want %q in it", order, q.Reason, want)
		}
	}
}
