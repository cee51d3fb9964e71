package nest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func testCell(n *nested, key int) *cell {
	return &cell{level: &level{include: &include{nested: n}}, key: row.IntValue(int64(key)), group: &Group{}}
}

func TestTableAgreesWithAMap(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	includes := []*nested{{}, {}, {Index: 1}} // The first two have equal hashes.
	var cells table[*cell]
	model := map[groupID]*cell{}
	for step := range 20_000 {
		c := testCell(includes[random.IntN(3)], random.IntN(60))
		if cells.get(c.id()) != model[c.id()] || cells.size != len(model) {
			t.Fatalf("step %d: the table has %d cells or a wrong one, want %d", step, cells.size, len(model))
		}
		if model[c.id()] != nil && random.IntN(2) == 0 {
			cells.remove(c.id())
			delete(model, c.id())
		} else {
			cells.put(c)
			model[c.id()] = c
		}
	}
	if all := slices.Collect(cells.all()); len(all) != len(model) {
		t.Errorf("all yields %d cells, want %d", len(all), len(model))
	}
}

func TestIdleProofsAreBoundedInSizeAndAge(t *testing.T) {
	t.Parallel()
	proof := &nested{}
	proof.Proof = &query.Proof{}
	idle := idleProofs{users: 1}
	if idle.keep(testCell(&nested{}, 0), 0) {
		t.Error("it keeps a cell that is no proof")
	}
	var cells []*cell
	for key := range maxIdleBytes/cellBytes + 1 {
		cells = append(cells, testCell(proof, key))
		idle.keep(cells[key], 0)
	}
	idle.refresh(cells[0], 1)
	if idle.evict(1) != cells[1] || idle.evict(1) != nil {
		t.Fatal("beyond its bound, it does not evict the longest unused cell alone")
	}
	evicted := 0
	for idle.evict(2) != nil {
		evicted++
	}
	if evicted != len(cells)-2 {
		t.Errorf("%d cells have aged, want all %d that were not used", evicted, len(cells)-2)
	}
}
