package query_test

import (
	"errors"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestPageSizeLowersTheWindow(t *testing.T) {
	t.Parallel()
	table := &row.Table{Engine: row.SQLite, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}, NotNull: true}}}
	for _, c := range []struct {
		where, input string
		rows         int // zero if the input is invalid
	}{
		{"", `{"limit":4}`, 50},
		{"", `{"pageSize":7}`, 4},
		{"", `{"pageSize":4,"limit":9}`, 16},
		{"", `{"pageSize":1,"limit":800}`, 800},
		{"", `{"pageSize":1000}`, 50},
		{"", `{"pageSize":0}`, 0},
		{"", `{"pageSize":"4"}`, 0},
		{"id = $pageSize", `{"pageSize":4}`, 50},
	} {
		def := query.Definition{Name: "q", Where: c.where, Order: "id", Page: query.Page{Size: 50}}
		q, err := query.Compile(def, table)
		if err != nil {
			t.Fatal(err)
		}
		window, _, err := q.Window([]byte(c.input))
		if c.rows == 0 && errors.Is(err, query.ErrInput) {
			continue
		}
		if err == nil {
			q, err = query.Compile(def.In(window), table)
		}
		if err != nil {
			t.Fatalf("%s: %v", c.input, err)
		}
		if got := q.Definition.Limit - 1; got != c.rows {
			t.Errorf("the window of %s has %d rows, want %d", c.input, got, c.rows)
		}
	}
}
