package channels

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// heldEntry returns the delivery of a history's entry on a channel with a barrier. If it is
// dropped, the subscribers catch up from the history.
func (f *follower) heldEntry(epoch string, e stream.Entry, rewound bool) delivery {
	cs, at := f.channels, stream.Position{Offset: e.Offset, Epoch: epoch}
	e.Data = slices.Clone(e.Data) // the store may reuse it after the call
	r := wire.Record(e.Data)
	p, err := r.Publication(f.channel)
	fromClient := err == nil && p.From != nil
	rewinds := rewound || !cs.deliverable(f.channel, r)
	// Whatever rewinds the subscribers is guarded too, because clearPage relies on that.
	guarded := !fromClient || rewinds
	return delivery{
		bytes:   len(r),
		guarded: guarded,
		send: func() {
			if guarded {
				f.clear(at)
			}
			f.deliverLogged(epoch, e, rewound)
		},
		dropped: func(uint64) {
			f.clear(at)
			cs.Hub.Rewind(f.channel)
		},
	}
}

func (f *follower) clear(through stream.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cleared = through
}

// clearPage returns the part of a page that may be replayed, and whether the replay may end there.
//
// A page normally takes the barrier. But under steady traffic the channel would then always be one
// round ahead, and the subscriber would never be live again. So a page that begins with entries
// which have passed the barrier ends with them, and the follower delivers the rest.
func (s *subscription) clearPage(ctx context.Context, page stream.Page, end bool) ([]stream.Entry, bool, error) {
	entries := page.Entries
	if s.pass == nil || len(entries) == 0 {
		return entries, end, nil
	}
	s.log.mu.Lock()
	cleared := s.log.cleared
	s.log.mu.Unlock()
	// A pass is held back before the entries that it was not confirmed for count as cleared.
	if cleared.Epoch != page.Head.Epoch || entries[0].Offset > cleared.Offset || !s.pass.isFlowing() {
		return entries, end, s.pass.confirm(ctx)
	}
	if n := slices.IndexFunc(entries, func(e stream.Entry) bool { return e.Offset > cleared.Offset }); n >= 0 {
		return entries[:n], true, nil
	}
	return entries, end, nil
}
