package documents

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// [Config.MemoryBytes] is shared by two kinds of memory. What is kept, which is copies, batches and
// inboxes, is refused when it does not fit. Working memory lasts for one step: the rows of a load
// or a compaction, an encoding, a large message on its way out. Such a step waits until it fits.

const (
	// smallWork is the size below which a step neither waits nor counts.
	smallWork = 256 << 10
	// workCopies is how many copies of its data a step makes: for example the rows, their union and
	// its encoding.
	workCopies = 3
	// roomPoll is the pause of a step that waits for memory.
	roomPoll = 20 * time.Millisecond
)

var errMemory = errors.New("the node's memory for documents is full (limits.document_bytes)")

// hasRoom reports whether the node can keep more bytes.
func (s *Service) hasRoom(bytes int) bool {
	return s.memory.Load()+int64(bytes) <= int64(s.cfg.MemoryBytes)
}

// mayOpen leaves a quarter of the memory for edits and for working memory.
func (s *Service) mayOpen(bytes int) bool { return s.hasRoom(bytes + s.cfg.MemoryBytes/4) }

// memoryInUse returns both kinds of memory.
func (s *Service) memoryInUse() int64 { return s.memory.Load() + s.working.Load() + s.outgoing.Load() }

// reserve waits until there is working memory for a step over some bytes of data. A step that is
// alone always runs, or a document that has filled the memory could never be compacted. The caller
// must hold no lock and no other reservation.
func (s *Service) reserve(ctx context.Context, bytes int) (release func(), err error) {
	if bytes < smallWork {
		return func() {}, nil
	}
	need := int64(workCopies * bytes)
	for {
		working := s.working.Load()
		alone := working == 0 && s.outgoing.Load() == 0
		if !alone && s.memoryInUse()+need > int64(s.cfg.MemoryBytes) {
			if ctx.Err() != nil || !backoff.Sleep(s.ctx, roomPoll) {
				return nil, errMemory
			}
		} else if s.working.CompareAndSwap(working, working+need) {
			return sync.OnceFunc(func() { s.working.Add(-need) }), nil
		}
	}
}

// encodeAlone runs a function that encodes an update, for a caller that cannot wait for a
// reservation. Large updates are encoded one at a time instead. encode must take no lock.
func (s *Service) encodeAlone(u *yupdate.Update, encode func()) {
	if bytes := u.Footprint(); bytes >= smallWork {
		s.encoding.Lock()
		defer s.encoding.Unlock()
		s.working.Add(int64(2 * bytes))
		defer s.working.Add(-int64(2 * bytes))
	}
	encode()
}

// pack is [yupdate.Update.Pack] within the bounds of working memory.
func (s *Service) pack(u *yupdate.Update) (packed *yupdate.Update, data []byte) {
	s.encodeAlone(u, func() { packed, data = u.Pack() })
	return packed, data
}

// sizeOfUnion returns the size of a document after an update.
func (s *Service) sizeOfUnion(state, update *yupdate.Update) (size int) {
	both := state.Union(update)
	s.encodeAlone(both, func() { size = len(both.Encode()) })
	return size
}

// countOutgoing measures the large queues of the sockets. Between two calls the figure only grows.
func (s *Service) countOutgoing(sockets []*socket) {
	var bytes int64
	for _, k := range sockets {
		if _, queued := k.conn.Buffered(); queued >= smallWork {
			bytes += int64(queued)
		}
	}
	s.outgoing.Store(bytes)
}
