package nest

import (
	"runtime"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestCellIndexTellsKindsApart(t *testing.T) {
	keys := []row.Value{{}, row.IntValue(0), row.IntValue(1), row.BoolValue(true), row.TextValue("1")}
	cells := make([]cell, len(keys))
	var x cellIndex
	for i, key := range keys {
		x.add(key, &cells[i])
	}
	for i, key := range keys {
		if got := x.list(key); !slices.Equal(got, []*cell{&cells[i]}) {
			t.Errorf("the %s %s has %d cells, want only its own", key.Kind(), key, len(got))
		}
		x.remove(key, &cells[i])
		if got, want := len(x.listAll()), len(keys)-i-1; got != want {
			t.Errorf("%d cells are left, want %d", got, want)
		}
	}
}

// The test measures the heap, so it does not run in parallel.
func TestCellIndexOfIntegersIsSmall(t *testing.T) {
	liveHeap := func() int {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	const keys, most = 50_000, 50
	var x cellIndex
	c, before := &cell{}, liveHeap()
	for i := range int64(keys) {
		x.add(row.IntValue(i), c)
	}
	if each := (liveHeap() - before) / keys; each > most {
		t.Errorf("a key takes %d bytes, want at most %d", each, most)
	}
	runtime.KeepAlive(&x)
}
