package durable

import (
	"time"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// maxEntryData bounds the data of one entry.
const maxEntryData = stream.MaxEntryBytes - stateBytes

// The advice for each cause of a 413.
const (
	fixLargeCreation = "Create the stream without data, and append it."
	fixFullStream    = "Close the stream and continue in a new one, or raise durable_streams.max_bytes."
	fixProducers     = "Use one of the stream's Producer-Ids again, with a higher Producer-Epoch."
)

func tooLarge(fix, format string, args ...any) error {
	return &rejection.Advised{Err: wire.Errorf(wire.CodeBodyTooLarge, format, args...), Fix: fix}
}

// creation is a checked PUT.
type creation struct {
	contentType string
	sliding     time.Duration
	expiresAt   time.Time
	closed      bool
	data        []byte
}

// decideCreation returns no step for a stream that exists with the same settings.
func (d *declared) decideCreation(end tail, c creation) (*step, error) {
	if end.exists() {
		s := &end.state
		same := mediaType(s.contentType) == mediaType(c.contentType) && s.sliding == c.sliding && millis(s.expiresAt) == millis(c.expiresAt)
		if !same || c.closed != (s.phase != open) {
			return nil, wire.Errorf(wire.CodeStreamConflict, "the stream exists with another content type or lifetime, or only one of the two is closed")
		}
		return nil, nil
	}
	now := time.Now()
	s := state{
		start: end.at.Offset + 1, size: uint64(len(c.data)), created: now, deadline: now.Add(d.TTL),
		expiresAt: c.expiresAt, sliding: c.sliding, contentType: c.contentType,
	}
	if c.sliding > d.TTL || c.expiresAt.After(s.deadline) {
		return nil, wire.Errorf(wire.CodeDataInvalid, "the stream may live for at most %s (durable_streams.ttl)", d.TTL)
	}
	if !c.expiresAt.IsZero() {
		s.deadline = c.expiresAt
	}
	if c.closed {
		s.phase = closedByWriter
	}
	if err := d.checkSize(s.size); err != nil {
		return nil, err
	}
	return &step{state: s, data: c.data}, nil
}

func (d *declared) checkSize(size uint64) error {
	if size > uint64(d.MaxBytes) {
		return tooLarge(fixFullStream, "the stream would have more than %d bytes (durable_streams.max_bytes)", d.MaxBytes)
	}
	return nil
}

// addition is a checked POST.
type addition struct {
	contentType string // of the data
	data        []byte
	closes      phase // open if it does not
	seq         string
	producer    *producer // nil without producer headers
}

// producerError rejects an addition because of what the stream knows of its producer.
type producerError struct {
	err   *wire.Error
	known producer
	// stale means that a later epoch has replaced the producer. Otherwise expected is the missing
	// sequence number.
	stale    bool
	expected uint64
}

func (e *producerError) Error() string { return e.err.Error() }
func (e *producerError) Unwrap() error { return e.err }

// checkProducer reports whether an addition was made before.
func (s *state) checkProducer(p producer) (duplicate bool, err error) {
	known, ok := s.producer(p.id)
	sameEpoch := ok && p.epoch == known.epoch
	expected := uint64(0)
	if sameEpoch {
		expected = known.seq + 1
	}
	switch {
	case ok && p.epoch < known.epoch:
		return false, &producerError{err: wire.Errorf(wire.CodeStreamConflict, "the producer has moved on to epoch %d", known.epoch), known: known, stale: true}
	case p.seq < expected:
		return true, nil
	case s.phase != open: // The caller rejects it for that reason.
		return false, nil
	case ok && !sameEpoch && p.seq > 0:
		return false, wire.Errorf(wire.CodeDataInvalid, "a new Producer-Epoch begins with Producer-Seq 0")
	case p.seq > expected:
		return false, &producerError{err: wire.Errorf(wire.CodeStreamConflict, "Producer-Seq is %d, but %d is missing", p.seq, expected), expected: expected}
	case !ok && len(s.producers) >= maxProducers:
		return false, tooLarge(fixProducers, "a stream has at most %d producers", maxProducers)
	}
	return false, nil
}

// decideAddition returns no step for a repeated addition, and for closing a closed stream.
func (d *declared) decideAddition(end tail, a addition) (*step, error) {
	if !end.exists() {
		return nil, errUnknown()
	}
	s := end.state
	if a.producer != nil {
		if s.belongsToOther(a.producer.id) {
			return nil, errSecondWriter()
		}
		duplicate, err := s.checkProducer(*a.producer)
		if duplicate || err != nil {
			return nil, err
		}
		s.producers = s.withProducer(*a.producer)
	}
	switch {
	case s.phase != open && len(a.data) == 0 && a.producer == nil:
		return nil, nil
	case s.phase != open:
		return nil, wire.Errorf(wire.CodeStreamClosed, "the stream was closed (by %s)", s.phase.closedBy())
	case len(a.data) > 0 && mediaType(a.contentType) != mediaType(s.contentType):
		return nil, wire.Errorf(wire.CodeStreamConflict, "Content-Type is %q, but the stream has %q", a.contentType, s.contentType)
	case a.seq != "" && a.seq <= s.seq:
		return nil, wire.Errorf(wire.CodeStreamConflict, "Stream-Seq %q does not sort after %q", a.seq, s.seq)
	}
	s.seq = max(s.seq, a.seq)
	s.size += uint64(len(a.data))
	s.phase = a.closes
	if len(a.data) > 0 { // A stream that is too large can still be closed.
		if err := d.checkSize(s.size); err != nil {
			return nil, err
		}
	}
	return &step{state: s, data: a.data}, nil
}

func decideDeletion(end tail) (*step, error) {
	if !end.exists() {
		return nil, errUnknown()
	}
	return &step{state: state{phase: deleted}}, nil
}
