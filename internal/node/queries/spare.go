package queries

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/spare"
)

// maxSpareWait bounds the wait for spare subscriptions to end. One may be behind a slow guard.
const maxSpareWait = time.Second

// spares are the subscriptions that give way at the limits of the engine. They implement
// [live.Room].
type spares struct {
	all    spare.Queues // in one group
	ending sync.Mutex   // held while some are being ended
	freed  atomic.Uint64
	// lastEnded is when some were last told to end, or nil.
	lastEnded atomic.Pointer[time.Time]
}

func (sp *spares) Freed() uint64 { return sp.freed.Load() }

// mayMakeRoom reports whether there are spare subscriptions, or were a moment ago: the last may
// just have ended for another subscriber of the same result.
func (sp *spares) mayMakeRoom() bool {
	if sp.all.Has(nil) {
		return true
	}
	last := sp.lastEnded.Load()
	return last != nil && time.Since(*last) < maxSpareWait
}

func (sp *spares) Make(ctx context.Context, freed uint64, most int) bool {
	sp.ending.Lock()
	defer sp.ending.Unlock()
	if ctx.Err() != nil {
		return false
	}
	if sp.freed.Load() != freed {
		return true
	}
	if sp.all.Has(nil) {
		sp.lastEnded.Store(new(time.Now()))
	}
	var ending []<-chan struct{}
	for range most {
		if end := sp.all.TakeOldest(nil); end != nil {
			ending = append(ending, end())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, maxSpareWait)
	defer cancel()
	for _, ended := range ending {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
	sp.freed.Add(uint64(len(ending)))
	return len(ending) > 0
}

// SetSpare implements [spare.Subscription].
func (s *subscription) SetSpare(end spare.End) {
	if end != nil {
		s.giveWay.Store(&end)
	}
	s.spare.Store(end != nil)
	s.queries.spares.all.Set(nil, s, end)
}

// displaceSpareOf ends the client's spare subscription to an entry, so that this subscription needs
// no copy of it: see [subscription.claim].
func (s *subscription) displaceSpareOf(e *live.Entry) {
	for _, other := range s.lists.all() {
		if other != s && other.spare.Load() && other.held() == e {
			end := *other.giveWay.Load()
			end()
		}
	}
}
