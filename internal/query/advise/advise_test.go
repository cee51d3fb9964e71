package advise

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

func TestFullIdentityIsNeededOnlyBeyondBothBounds(t *testing.T) {
	t.Parallel()
	number := row.Type{Kind: row.Int}
	table := &row.Table{Key: []int{0}, Columns: []row.Column{{Name: "id", Type: number}, {Name: "project", Type: number}, {Name: "owner", Type: row.Type{Kind: row.UUID}}}}
	for _, c := range []struct {
		name             string
		lookup           sqlinfo.Lookup
		rows, perProject int
		want             bool
	}{
		{"a table that the index holds", sqlinfo.Lookup{Equal: []int{1}}, 1e6, 1e6, false},
		{"a table that takes half of the index", sqlinfo.Lookup{Equal: []int{1}}, 3e6, 1e6, true},
		{"a filter that would widen the index", sqlinfo.Lookup{Equal: []int{1}, Filtered: []int{2}}, 1e6, 1e6, true},
		{"a large project", sqlinfo.Lookup{Equal: []int{1}}, 1e8, 1e6, true},
		{"one small project", sqlinfo.Lookup{Equal: []int{1}}, 1e8, 700, false},
		{"the small projects of an actor", sqlinfo.Lookup{Among: []int{1}}, 1e8, 700, true},
	} {
		l := c.lookup
		l.Table, l.Reads, l.Watched = table, row.Mask{}.With(1), true
		p := &sqlinfo.Profile{Rows: c.rows, Commonest: map[string]int{"project": c.perProject}}
		if got := exceedsResult(l, p) && New(nil).strainsIndex(l, p); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
