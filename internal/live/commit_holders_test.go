package live

import (
	"runtime"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

// The test measures the heap, so it does not run in parallel.
func TestHoldersKeepNoCopyOfAKey(t *testing.T) {
	liveHeap := func() int {
		runtime.GC()
		runtime.GC() // The first only moves the contents of pools to their reserve.
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	const keys, most = 50_000, 110
	var h holders
	en, before := &Entry{}, liveHeap()
	for i := range int64(keys) {
		h.addLocked(en, row.IntValue(i))
	}
	if each := (liveHeap() - before) / keys; each > most {
		t.Errorf("a key takes %d bytes, want at most %d", each, most)
	}
	h.remove(en, row.IntValue(1))
	for key, want := range map[row.Value]bool{row.IntValue(0): true, row.IntValue(1): false, {}: false} {
		if got := h.has(key); got != want {
			t.Errorf("has(%s) = %t, want %t", key, got, want)
		}
	}
}
