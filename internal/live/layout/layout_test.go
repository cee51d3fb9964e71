package layout_test

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
)

func TestOf(t *testing.T) {
	t.Parallel()
	id := row.Column{Name: "id", Type: row.Type{Kind: row.Int}}
	small := row.Column{Name: "id", Type: row.Type{Kind: row.Int, Bits: 16}}
	title := row.Column{Name: "title", Type: row.Type{Kind: row.Text}}
	extra := row.Column{Name: "extra", Type: row.Type{Kind: row.Text}}
	table := &row.Table{Name: row.Name{Table: "t"}, Columns: []row.Column{id, title}, Key: []int{0}}
	for _, c := range []struct {
		name  string
		other row.Table
		order layout.Order
		fits  bool
	}{
		{"an equal description", *table, nil, true},
		{"a partition", row.Table{Root: table.Name, Columns: []row.Column{id, title}}, nil, true},
		{"a reordered partition", row.Table{Root: table.Name, Columns: []row.Column{title, id}}, layout.Order{1, 0}, true},
		{"a column dropped and added again", row.Table{Columns: []row.Column{title, id}, Key: []int{1}}, nil, false},
		{"an added column", row.Table{Columns: []row.Column{id, title, extra}, Key: []int{0}}, nil, false},
		{"a dropped column", row.Table{Columns: []row.Column{id}, Key: []int{0}}, nil, false},
		{"another width", row.Table{Columns: []row.Column{small, title}, Key: []int{0}}, nil, false},
		{"another key", row.Table{Columns: []row.Column{id, title}, Key: []int{1}}, nil, false},
	} {
		order, fits := layout.Of(table, &c.other)
		if fits != c.fits || !slices.Equal(order, c.order) {
			t.Errorf("%s: Of = %v, %t, want %v, %t", c.name, order, fits, c.order, c.fits)
		}
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	one, two := row.IntValue(1), row.IntValue(2)
	order := layout.Order{1, 0}
	if got := order.Apply(row.Row{one, two}); !slices.Equal(got, row.Row{two, one}) {
		t.Errorf("Apply = %v, want the values swapped", got)
	}
	if got := order.Apply(nil); got != nil {
		t.Errorf("Apply(nil) = %v, want nil", got)
	}
}
