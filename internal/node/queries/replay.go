package queries

import (
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/wire"
)

// This file gives a subscriber that is behind its next frames, in a form that it accepts.

// errNoRoom makes the hub ask again at its next sweep.
var errNoRoom = errors.New("queries: too many large results are being sent")

// baseline lists rows that a subscriber has while it is at an offset, for [live.Entry.SnapshotFor].
type baseline struct {
	offset uint64
	sums   []uint32
}

// Read implements [source.Subscription].
func (s *subscription) Read(after hub.Position, limit int) (next []hub.Replayed, end bool, err error) {
	s.lists.mu.Lock()
	s.advanceLocked(after.Offset)
	e, delta, t, have := s.entry, s.delta, s.transfer, s.baseline.sums
	s.lists.mu.Unlock()
	switch {
	case e == nil: // it ends
		return nil, true, nil
	case delta != nil:
		return []hub.Replayed{{Offset: delta.Version, Payload: delta.Payload}}, false, nil
	case t != nil && !s.superseded(e, t, after):
		return s.nextPart(e, t, after), false, nil
	case t != nil:
		s.lists.mu.Lock()
		s.abandoned = abandoned{offset: t.after, frames: t.restarts + 1}
		s.endTransferLocked()
		s.lists.mu.Unlock()
	case after.Offset != fresh:
		if patches, ok := s.patches(e, after.Offset, limit); ok {
			return patches, len(patches) < limit, nil
		}
	}
	return s.snapshot(e, after, have)
}

// advanceLocked drops what was kept for another offset. Until the offset moves, the hub may ask for
// the same frame again.
func (s *subscription) advanceLocked(offset uint64) {
	if s.delta != nil && s.delta.Version-1 != offset {
		s.delta = nil
	}
	if t := s.transfer; t != nil && t.after != offset {
		s.baseline = baseline{t.frame.Version, t.sums}
		s.endTransferLocked()
	}
	if s.baseline.offset != offset {
		s.baseline = baseline{}
	}
}

// patches returns the patches behind a version. It returns false if the entry no longer has them in
// the subscriber's form, or if one is too large for a message.
func (s *subscription) patches(e *live.Entry, after uint64, limit int) ([]hub.Replayed, bool) {
	frames, ok := s.framesSince(e, after, limit)
	next := make([]hub.Replayed, len(frames))
	for i, f := range frames {
		if len(f.Payload) > s.queries.MaxMessage {
			return nil, false
		}
		next[i] = hub.Replayed{Offset: f.Version, Payload: f.Payload}
	}
	return next, ok
}

// framesSince is [live.Entry.Since] in the subscriber's form.
func (s *subscription) framesSince(e *live.Entry, after uint64, limit int) ([]live.Frame, bool) {
	frames, ok := e.Since(after, limit)
	for i := 0; ok && !s.edits && i < len(frames); i++ {
		frames[i], ok = frames[i].Plain()
	}
	return frames, ok
}

// snapshot returns a snapshot, or its first part. It ends a subscription whose result is too large.
func (s *subscription) snapshot(e *live.Entry, after hub.Position, have []uint32) (next []hub.Replayed, end bool, err error) {
	size := e.SnapshotSize()
	if err := s.checkSize(size); err != nil {
		s.client.Later(s, func() { s.over(e, err) })
		return nil, false, err
	}
	if size <= s.queries.MaxMessage {
		f, _ := s.encodeSnapshot(e, have, false)
		if len(f.Payload) <= s.queries.MaxMessage {
			return []hub.Replayed{{Offset: f.Version, Payload: f.Payload, Moved: true}}, true, nil
		}
		// The result has just grown, or references to short rows have made it longer.
		s.lists.mu.Lock()
		s.baseline = baseline{}
		s.lists.mu.Unlock()
		return nil, false, nil
	}

	// The memory is reserved before the snapshot is encoded.
	l := lease{frameID{entry: e, version: e.Version(), snapshot: true}, size}
	if len(have) > 0 {
		l.frame.only = s
	}
	s.lists.mu.Lock()
	reserved := s.reserveLocked(l)
	s.lists.mu.Unlock()
	if !reserved {
		return nil, false, errNoRoom
	}
	t := &transfer{after: after.Offset, lease: l}
	t.frame, t.sums = s.encodeSnapshot(e, have, s.edits)
	s.lists.mu.Lock()
	s.beginTransferLocked(e, t)
	s.lists.mu.Unlock()
	return s.nextPart(e, t, after), false, nil
}

// encodeSnapshot also returns the checksums of the rows, if the caller wants them.
func (s *subscription) encodeSnapshot(e *live.Entry, have []uint32, wantSums bool) (live.Frame, []uint32) {
	if len(have) == 0 && !wantSums {
		return markDenial(e, e.Snapshot()), nil
	}
	f, sums := e.SnapshotFor(have)
	// Without sums the entry has just changed, and the snapshot has all of its rows.
	if s.orderSum && len(have) > 0 && sums != nil {
		f.Payload = withOrderSum(f.Payload, sums)
	}
	return markDenial(e, f), sums
}

// checkSize returns an error, and logs it, if the subscriber cannot receive a result of this size.
func (s *subscription) checkSize(size int) error {
	qs := s.queries
	limit, setting, hint := qs.MaxMessage, "limits.queue_bytes", "; a newer client receives larger results in parts"
	if s.parts {
		hint = ""
	}
	if s.parts && qs.ResultBytes > limit {
		limit, setting = qs.ResultBytes, "limits.result_bytes"
	}
	if size <= limit {
		return nil
	}
	err := wire.Errorf(wire.CodeResultTooLarge, "the result has %d bytes, more than %d (%s)%s", size, limit, setting, hint)
	qs.warnTooLarge(s.name, err)
	return err
}

// nextPart returns the part behind a position. A frame that fits into one message is sent as it is.
func (s *subscription) nextPart(e *live.Entry, t *transfer, at hub.Position) []hub.Replayed {
	if len(t.frame.Payload) <= s.queries.MaxMessage {
		return []hub.Replayed{{Offset: t.frame.Version, Payload: t.frame.Payload, Moved: true}}
	}
	return []hub.Replayed{t.part(e.ID(), t.sent(at), s.queries.partBytes())}
}

func (qs *Queries) partBytes() int { return min(maxPartBytes, qs.MaxMessage/4) }

// reserveLocked reports whether the node and the connection have room for another transfer. One
// connection holds at most ResultBytes, so that a slow one cannot take the room of all others.
func (s *subscription) reserveLocked(l lease) bool {
	qs, held := s.queries, s.lists.transferBytes
	if held > 0 && held+l.bytes > qs.ResultBytes {
		return false
	}
	if !qs.transfers.take(l, qs.TotalResultBytes) {
		return false
	}
	s.lists.transferBytes += l.bytes
	return true
}

func (s *subscription) releaseLocked(l lease) {
	s.queries.transfers.release(l)
	s.lists.transferBytes -= l.bytes
}

// beginTransferLocked takes over the lease of a transfer, or releases it if the subscription has
// left the entry.
func (s *subscription) beginTransferLocked(e *live.Entry, t *transfer) {
	s.transferCount++
	t.id = s.transferCount
	t.began = time.Now()
	if s.abandoned.offset == t.after {
		t.restarts = s.abandoned.frames
	}
	if s.entry != e {
		s.releaseLocked(t.lease)
		return
	}
	s.endTransferLocked()
	s.transfer = t
}

func (s *subscription) endTransferLocked() {
	if s.transfer != nil {
		s.releaseLocked(s.transfer.lease)
		s.transfer = nil
	}
}

// offerPatch has a patch sent in parts to a subscriber at the version before it. If there is no
// room for that, the subscriber gets a snapshot.
func (s *subscription) offerPatch(e *live.Entry, f live.Frame) {
	if !s.parts || len(f.Payload) > s.queries.ResultBytes {
		return
	}
	l := lease{frameID{entry: e, version: f.Version, edited: f.HasEdits()}, len(f.Payload)}
	s.lists.mu.Lock()
	defer s.lists.mu.Unlock()
	if s.entry == e && s.transfer == nil && s.reserveLocked(l) {
		// Only the payload is kept, without the whole rows that a frame with edits refers to.
		patch := live.Frame{Version: f.Version, Payload: f.Payload}
		s.beginTransferLocked(e, &transfer{after: f.Version - 1, frame: patch, lease: l})
	}
}
