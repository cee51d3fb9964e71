package resources

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Live queries consist of many small objects, and every garbage collection has to visit them all.
// A small heap may therefore grow by twice its live data between two collections, which halves
// their cost. For a large heap that would take hundreds of megabytes, so it gets Go's default.
const (
	smallHeapPercent = 200
	largeHeapPercent = 100
	// heapRoom is what a heap between the two may grow by.
	heapRoom = 128 << 20
)

// gcPercentFor returns the value of GOGC for a heap with so many live bytes. It changes in steps of
// ten, because each change stops the world.
func gcPercentFor(live uint64) int {
	percent := heapRoom * 100 / max(live, 1) / 10 * 10
	return int(max(largeHeapPercent, min(percent, smallHeapPercent)))
}

// PaceCollector adapts Go's collector to the size of the heap until ctx ends. Compiling and
// checking a configuration makes much garbage, so the heap gets half the room until that is done.
func PaceCollector(ctx context.Context, hasStarted func() bool) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	current := 0
	for {
		metrics.Read(live)
		percent := gcPercentFor(live[0].Value.Uint64())
		pause := time.Second
		if !hasStarted() {
			percent /= 2
			pause /= 20 // The first clients get the usual room at once.
		}
		if percent != current {
			debug.SetGCPercent(percent)
			current = percent
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}
