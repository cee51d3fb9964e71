package queries

import (
	"context"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/live"
)

// enterAligned enters an entry over several tables while the client's other such entries stand at
// the same commit, so that its first snapshot agrees with them.
func (s *subscription) enterAligned(e *live.Entry) {
	ctx, resume := context.WithTimeout(s.queries.ctx, timing.MaxAlign.Duration())
	defer resume()
	s.lists.aligning.Lock()
	defer s.lists.aligning.Unlock()
	entries := []*live.Entry{e}
	for _, other := range s.lists.all() {
		if held := other.held(); held != nil {
			entries = append(entries, held)
		}
	}
	if len(entries) > 1 && ctx.Err() == nil {
		_ = s.queries.engine.Pause(ctx, entries...) // after MaxAlign, the snapshot is sent as it is
	}
	open := s.client.Later(s, func() {
		s.enter(e, nil)
		if !s.client.Conn().Must(Prefix+e.ID(), resume) { // behind the task that queues the snapshot
			resume()
		}
	})
	if !open {
		e.Release()
		return
	}
	<-ctx.Done()
}
