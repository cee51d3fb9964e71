package documents

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// A member whose row guard is undecided must neither get nor store edits, and must not delay other
// members. After a short wait, its messages and batches therefore go into queues of its own. A
// goroutine for each queue waits for the answer, and ends when the queue is empty.

// heldBack is such a queue. It is safe for concurrent use.
type heldBack[T any] struct {
	mu     sync.Mutex // guards below
	served bool       // a goroutine works on it, so later items must queue too
	items  []T
	bytes  int
}

func (h *heldBack[T]) isServed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.served
}

// add returns the bytes that were waiting before. If first is true, the caller must serve the
// queue.
func (h *heldBack[T]) add(bytes int, items ...T) (waiting int, first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	waiting = h.bytes
	first = !h.served
	h.served = true
	h.items = append(h.items, items...)
	h.bytes += bytes
	return waiting, first
}

// take empties the queue. If it was empty, its goroutine must end.
func (h *heldBack[T]) take() []T {
	h.mu.Lock()
	defer h.mu.Unlock()
	items := h.items
	h.items = nil
	h.bytes = 0
	h.served = len(items) > 0
	return items
}

// serve passes the items to handle with the answer of some holds, until the queue is empty.
func (h *heldBack[T]) serve(s *Service, hs holds, handle func(items []T, answer error)) {
	for items := h.take(); len(items) > 0; items = h.take() {
		ctx, cancel := s.Rows.Guards.Deadline(s.ctx)
		answer := hs.confirm(ctx)
		cancel()
		handle(items, answer)
	}
}

// sendConfirmed sends messages to the members whose row guards allow it, now or later.
func (s *Service) sendConfirmed(audience []*member, messages [][]byte) {
	asked := make(map[*member]questions, len(audience))
	s.Rows.Guards.Gather(func() {
		for _, m := range audience {
			if m.unsent.isServed() {
				m.holdBackMessages(messages)
			} else {
				asked[m] = m.read.ask()
			}
		}
	})
	ctx, cancel := s.Rows.Guards.Grace(s.ctx)
	defer cancel()
	for m, qs := range asked {
		if answer := qs.wait(ctx); rowguard.Undecided(answer) {
			m.holdBackMessages(messages)
		} else {
			m.deliverIfAllowed(messages, answer)
		}
	}
}

// deliverIfAllowed leaves a no to [member.review], which the hold calls.
func (m *member) deliverIfAllowed(messages [][]byte, answer error) {
	if answer != nil {
		return
	}
	for _, message := range messages {
		m.deliver(message)
	}
}

// holdBackMessages closes the socket when more waits than the largest message. Its provider then
// connects again, and gets what it lacks.
func (m *member) holdBackMessages(messages [][]byte) {
	k := m.socket
	if !k.conn.Open() {
		return
	}
	bytes := 0
	for _, message := range messages {
		bytes += len(message) + rowOverhead
	}
	waiting, first := m.unsent.add(bytes, messages...)
	if waiting > k.messageLimit() {
		k.close(closeTryAgain, "access could not be confirmed in time")
	}
	if first {
		k.service.spawn(func() { m.unsent.serve(k.service, m.read, m.deliverIfAllowed) })
	}
}

// confirmWriters asks the row guards about batches whose barrier has passed, and returns those that
// have an answer. The others are committed apart when they have one.
func (s *Service) confirmWriters(batches []*batch) (answered []*batch) {
	asked := make(map[*batch]questions, len(batches))
	s.Rows.Guards.Gather(func() {
		for _, b := range batches {
			if b.member.unstored.isServed() {
				b.holdBack()
			} else if !b.update.IsEmpty() {
				asked[b] = b.member.write.ask()
			} else {
				answered = append(answered, b)
			}
		}
	})
	ctx, cancel := s.Rows.Guards.Grace(s.ctx)
	defer cancel()
	for b, qs := range asked {
		b.answer = qs.wait(ctx)
		if rowguard.Undecided(b.answer) {
			b.holdBack()
		} else {
			answered = append(answered, b)
		}
	}
	return answered
}

// holdBack needs no bound of its own, because a batch counts toward the node's memory and the
// document's size until it is settled.
func (b *batch) holdBack() {
	m := b.member
	s := m.socket.service
	if _, first := m.unstored.add(0, b); first {
		s.spawn(func() { m.unstored.serve(s, m.write, s.commitAnswered) })
	}
}

// commitAnswered passes a member's batches to the laggards, which its later batches then join.
func (s *Service) commitAnswered(batches []*batch, answer error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	var prepared []*batch
	for _, b := range batches {
		b.answer = answer
		if err := b.prepare(ctx); err != nil {
			b.settle(err)
		} else {
			prepared = append(prepared, b)
		}
	}
	s.commitApart(prepared)
}
