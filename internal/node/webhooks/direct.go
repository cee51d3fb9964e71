package webhooks

import (
	"context"
	"errors"
	"time"
)

// This file serves events that have a queue of their own. They use a negative partition, and count
// in the [Status] like all others.

// Changed is the type of the event that follows the edits of a document.
const Changed Type = "changed"

// CanSend returns an error if nothing receives events. It continues a sentence that begins with the
// name of the setting. s may be nil.
func (s *Service) CanSend() error {
	if s == nil || s.Deliver == nil {
		return errors.New("needs Options.Webhook, which receives the events")
	}
	return nil
}

// Send delivers a batch once, and returns how many of its events were handled. The error is nil if
// the handler only ran out of time for the others.
func (s *Service) Send(ctx context.Context, b Batch) (handled int, err error) {
	if err := s.CanSend(); err != nil {
		return 0, err
	}
	seqs := make([]uint64, len(b.Events))
	for i, e := range b.Events {
		seqs[i] = e.Seq
	}
	limited, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	o := &owner{Service: s}
	result := outcomeOf(seqs, o.deliver(limited, b))
	s.stats.delivered.Add(uint64(len(result.handled)))
	if result.err != nil && ctx.Err() == nil {
		o.noteFailure(result.err)
	}
	return len(result.handled), result.err
}

// ReportBacklog says how many events wait in such a queue, since when, and how many attempts in a
// row have failed.
func (s *Service) ReportBacklog(partition, events int, oldest time.Time, failures int) {
	s.stats.mu.Lock()
	defer s.stats.mu.Unlock()
	if s.stats.direct == nil {
		s.stats.direct = map[int]ownedStats{}
	}
	s.stats.direct[partition] = ownedStats{backlog: events, failures: failures, oldest: oldest}
}
