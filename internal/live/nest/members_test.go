package nest

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestCrowdsFindEveryHolderOnce(t *testing.T) {
	inc := &include{
		links: []query.Link{{}}, keyer: row.Table{Columns: make([]row.Column, 1), Key: []int{0}},
		crowds: map[row.Value]crowd{},
	}
	cells := make([]*cell, 6)
	for i := range cells {
		cells[i] = &cell{parent: row.Row{row.IntValue(int64(i % 2))}, group: &Group{}}
		inc.byLink.add(inc.linkOfParent(cells[i].parent), cells[i])
	}
	key, random := row.IntValue(7), rand.New(rand.NewPCG(1, 2))
	want, bytes := map[*cell]int{}, 0
	for step := range 2000 {
		if c := cells[random.IntN(len(cells))]; want[c] == 0 {
			c.group.rows = []*member{{key: key}}
			bytes += inc.indexMember(key, c)
			want[c] = 1
		} else {
			bytes -= inc.unindexMember(key, c)
			c.group.rows = nil
			delete(want, c)
		}
		got := map[*cell]int{}
		for c := range inc.eachHolder(key) {
			got[c]++
		}
		if held := len(want) > 0; !maps.Equal(got, want) || inc.hasMember(key) != held || (bytes != 0) != held {
			t.Fatalf("step %d: holders %v with %d bytes, want %v", step, got, bytes, want)
		}
	}
}
