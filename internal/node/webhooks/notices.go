package webhooks

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A notice is an event that reports something which has happened once, such as the end of a stream.
// Unlike the events of a [Subject], it has no state that a reset could repeat.

const (
	// maxNotices bounds the notices of a partition that wait for the store.
	maxNotices = 4096
	// noticesPerEntry keeps an entry below entryBytes.
	noticesPerEntry = 256
)

// ParseStream checks the webhooks of a durable stream, and reports whether closed is among them.
// Its errors are as those of [Service.ParseChannel].
func (s *Service) ParseStream(types []Type) (closed bool, err error) {
	for _, t := range types {
		if t != Closed {
			return false, fmt.Errorf("has %q, want closed", t)
		}
	}
	if len(types) == 0 {
		return false, nil
	}
	return true, s.usable()
}

// Notify queues an event for the partition of its stream. It does not block. The event gets its
// number and its time when it is stored.
func (s *Service) Notify(e Event) {
	k := &s.trackers[Subject{Channel: cmp.Or(e.Stream, e.Channel)}.partition()]
	if !k.addNotice(e) {
		s.stats.dropped.Add(1)
		s.warnings.Warn("dropping a webhook event", "too many are waiting for the store")
	}
}

func (k *tracker) addNotice(e Event) (added bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.notices) >= maxNotices {
		return false
	}
	k.notices = append(k.notices, e)
	k.signal()
	return true
}

// takeNotices returns the queued notices as entries.
func (k *tracker) takeNotices() (entries []changeEntry) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for events := range slices.Chunk(k.notices, noticesPerEntry) {
		entries = append(entries, changeEntry{Type: typeNotices, Events: events})
	}
	k.notices = nil
	return entries
}

func (s *state) notify(events []Event, at time.Time) {
	for _, e := range events {
		s.seq++
		e.Seq = s.seq
		e.Time = eventTime(at)
		if s.seq > s.acked {
			s.enqueue(e)
		}
	}
}
