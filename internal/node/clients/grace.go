package clients

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// Grace is the time for which a client keeps its access while a check of it fails. It lasts between
// half and all of [timing.Undecided], so that an outage does not end all clients at once. The zero
// value has not begun. It is safe for concurrent use.
type Grace struct {
	end atomic.Uint32 // in Unix seconds, because each subscription has one
}

// Note takes the outcome of a check, which is nil if it has decided. It reports whether the checks
// have failed for too long.
func (g *Grace) Note(failure error) (over bool) {
	if failure == nil {
		g.Reset()
		return false
	}
	now, half := time.Now(), timing.Undecided.Duration()/2
	g.end.CompareAndSwap(0, uint32(now.Add(half+rand.N(half+1)).Unix()))
	end := g.end.Load()
	return end != 0 && now.Unix() >= int64(end)
}

// Reset forgets the failures.
func (g *Grace) Reset() { g.end.Store(0) }

// Begun reports whether the last check has failed, and so has to be repeated.
func (g *Grace) Begun() bool { return g.end.Load() != 0 }
