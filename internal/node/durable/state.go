package durable

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Each entry of a stream's log begins with the whole state of the stream after that entry, and ends
// with the data that was appended, which may be empty. So the last entry alone decides about the
// next append, and one conditional append makes deduplication and closing atomic on every store.
//
// Version 1 of the format has these fields, as unsigned varints or as strings with a varint length.
// Times are in Unix milliseconds.
//
//	version, phase, start, size, created, written, deadline, expiresAt, slidingSeconds,
//	contentType, seq, number of producers, then for each producer: id, epoch, seq
//
// An append that is too large for one entry is stored as fragments. Only these have version 2,
// which adds the fields fragment and more. A node that knows only version 1 then fails to read the
// stream, rather than read a part of a value. All fragments but the last have the state from before
// the append, so it takes effect atomically, and a reader discards those that are never completed.
const (
	formatVersion   = 1
	fragmentVersion = 2
)

// leaseMarker is the id of a producer that is stored to say that the stream has a lease. Nodes that
// know no leases keep it like any other. No header can have this value.
const leaseMarker = "\x00"

// Bounds of a state, which keep it below stateBytes.
const (
	maxProducers        = 16
	maxTokenBytes       = 128 // of a producer's id and of Stream-Seq
	maxContentTypeBytes = 256
	stateBytes          = 4 << 10
)

// phase is where a stream is in its life. An open stream is closed once, and any can be deleted.
type phase uint8

// The values are stored.
const (
	open phase = iota
	closedByWriter
	closedByClient
	closedByIdleness
	closedByError
	deleted
)

// closedBy returns the value of Stream-Closed-By, which is empty unless the stream is closed.
func (p phase) closedBy() string { return [...]string{"", "writer", "client", "idle", "error", ""}[p] }

type producer struct {
	id         string
	epoch, seq uint64
}

type state struct {
	phase phase
	// start is the offset of the entry that created the stream. A name that is used again continues
	// the log of the stream before it.
	start   uint64
	size    uint64 // of all data
	created time.Time
	written time.Time
	// deadline is when the stream expires at the latest.
	deadline    time.Time
	expiresAt   time.Time     // Stream-Expires-At, or zero
	sliding     time.Duration // Stream-TTL, or zero
	contentType string
	seq         string // the last Stream-Seq
	producers   []producer
	leased      bool

	// fragment counts the entries of a large append from 1, and is 0 for any other entry. more says
	// that the append continues in the next entry.
	fragment uint64
	more     bool
}

// withProducer returns the producers with one added or replaced. States share their slices.
func (s *state) withProducer(p producer) []producer {
	others := slices.DeleteFunc(slices.Clone(s.producers), func(other producer) bool { return other.id == p.id })
	return append(others, p)
}

func (s *state) producer(id string) (p producer, known bool) {
	i := slices.IndexFunc(s.producers, func(p producer) bool { return p.id == id })
	if i < 0 {
		return producer{}, false
	}
	return s.producers[i], true
}

// encode returns the entry that has this state and some data.
func (s *state) encode(data []byte) []byte {
	b := make([]byte, 0, 160+len(data))
	version := uint64(formatVersion)
	if s.fragment > 0 {
		version = fragmentVersion
	}
	numbers := [...]uint64{
		version, uint64(s.phase), s.start, s.size,
		millis(s.created), millis(s.written), millis(s.deadline), millis(s.expiresAt), uint64(s.sliding / time.Second),
	}
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	b = appendText(b, s.contentType)
	b = appendText(b, s.seq)
	b = binary.AppendUvarint(b, uint64(len(s.producers))+numberOf(s.leased))
	if s.leased {
		b = appendProducer(b, producer{id: leaseMarker})
	}
	for _, p := range s.producers {
		b = appendProducer(b, p)
	}
	if version == fragmentVersion {
		b = binary.AppendUvarint(b, s.fragment)
		b = binary.AppendUvarint(b, numberOf(s.more))
	}
	return append(b, data...)
}

func appendProducer(b []byte, p producer) []byte {
	b = appendText(b, p.id)
	b = binary.AppendUvarint(b, p.epoch)
	return binary.AppendUvarint(b, p.seq)
}

func numberOf(flag bool) uint64 {
	if flag {
		return 1
	}
	return 0
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func millis(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.UnixMilli())
}

var errFormat = errors.New("durable: an entry is damaged, or was written by a later version")

// decode reverses [state.encode]. The data shares the memory of the entry.
func decode(entry []byte) (s state, data []byte, err error) {
	d := decoder{rest: entry}
	version := d.number(fragmentVersion)
	if version == 0 {
		return s, nil, errFormat
	}
	s.phase = phase(d.number(uint64(deleted)))
	s.start = d.number(maxNumber)
	s.size = d.number(maxNumber)
	s.created = d.time()
	s.written = d.time()
	s.deadline = d.time()
	s.expiresAt = d.time()
	s.sliding = time.Duration(d.number(uint64(maxTTL/time.Second))) * time.Second
	s.contentType = d.text()
	s.seq = d.text()
	for range d.number(maxProducers) {
		p := producer{id: d.text(), epoch: d.number(maxNumber), seq: d.number(maxNumber)}
		if p.id == leaseMarker {
			s.leased = true
		} else {
			s.producers = append(s.producers, p)
		}
	}
	if version == fragmentVersion {
		s.fragment = d.number(maxNumber)
		s.more = d.number(1) == 1
	}
	if d.failed || version == fragmentVersion && s.fragment == 0 {
		return state{}, nil, errFormat
	}
	return s, d.rest, nil
}

// maxNumber is the largest integer that JavaScript represents exactly, which the protocol requires.
const maxNumber = 1<<53 - 1

// decoder returns zero values after its first failure.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number(most uint64) uint64 {
	n, size := binary.Uvarint(d.rest)
	if d.failed || size <= 0 || n > most {
		d.failed = true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) time() time.Time {
	ms := d.number(maxNumber)
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}

func (d *decoder) text() string {
	size := d.number(maxContentTypeBytes)
	if size > uint64(len(d.rest)) {
		d.failed = true
		return ""
	}
	text := string(d.rest[:size])
	d.rest = d.rest[size:]
	return text
}
