package webhooks

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// The bounds of a request.
const (
	batchEvents = 100
	batchBytes  = 64 << 10
)

// state is a partition's log of changes, folded up to a position. The fold is deterministic: all
// owners that begin with the same snapshot give each event the same number.
type state struct {
	epoch string
	at    stream.Position
	seq   uint64 // of the newest event
	acked uint64 // may be ahead of seq while the log is read again
	// retry is the last event of the latest batch that has failed. No request goes past it until it
	// is acknowledged, so a retry has the same events, and thus the same Webhook-Id.
	retry uint64

	nodes    map[string]bool // whose reports count
	subjects map[Subject]*holding
	backlog  []Event

	subjectBytes, backlogBytes int
}

// holding is a subject that at least one node holds.
type holding struct {
	Holders []holder        `json:"h"`
	Data    json.RawMessage `json:"d,omitempty"`
}

type holder struct {
	Node string `json:"n"`
	Want Want   `json:"w"`
}

// announced reports whether the event with which the subject begins is declared.
func (h *holding) announced() bool {
	return slices.ContainsFunc(h.Holders, func(o holder) bool { return o.Want&wantBegin != 0 })
}

func (h *holding) find(node string) int {
	return slices.IndexFunc(h.Holders, func(o holder) bool { return o.Node == node })
}

func emptyState() *state {
	return &state{nodes: map[string]bool{}, subjects: map[Subject]*holding{}}
}

// newEpoch returns the state of a partition of which nothing is known. Its numbers begin at the
// clock's microseconds, above those of all earlier epochs, so a backend needs only one number to
// ignore a late request of a lost epoch.
func newEpoch(at stream.Position, above uint64) *state {
	s := emptyState()
	s.epoch = strings.ToLower(rand.Text()[:8])
	s.at = at
	s.seq = max(uint64(time.Now().UnixMilli())*1000, above)
	s.emit(Reset, Subject{}, nil, time.Now())
	return s
}

// apply folds the next entry. One that cannot be read changes only the position.
func (s *state) apply(e stream.Entry) error {
	s.at.Offset = e.Offset
	var entry changeEntry
	if err := json.Unmarshal(e.Data, &entry); err != nil {
		return err
	}
	switch entry.Type {
	case typeReport:
		s.report(entry, e.Time)
	case typeNotices:
		s.notify(entry.Events, e.Time)
	case typeEvict:
		s.evict(entry.Node, e.Time)
	case typeReset:
		s.reset(e.Time)
	}
	return nil
}

func (s *state) report(entry changeEntry, at time.Time) {
	if entry.First {
		s.nodes[entry.Node] = true
	}
	if !s.nodes[entry.Node] {
		return // The owner asks the node for a full report.
	}
	for _, c := range entry.Changes {
		if c.Released {
			s.release(entry.Node, c.Subject, c.Want, at)
		} else {
			s.hold(entry.Node, c, at)
		}
	}
}

func (s *state) hold(node string, c change, at time.Time) {
	h := s.subjects[c.Subject]
	if h == nil {
		h = &holding{Data: c.Data}
		s.add(c.Subject, h)
	}
	announced := h.announced()
	if i := h.find(node); i >= 0 {
		h.Holders[i].Want = c.Want
	} else {
		h.Holders = append(h.Holders, holder{node, c.Want})
	}
	if !announced && h.announced() {
		begin, _ := c.types()
		s.emit(begin, c.Subject, h.Data, at)
	}
}

func (s *state) add(subject Subject, h *holding) {
	s.subjects[subject] = h
	s.subjectBytes += subject.size() + len(h.Data)
}

func (s *state) release(node string, subject Subject, want Want, at time.Time) {
	h := s.subjects[subject]
	if h == nil {
		return
	}
	h.Holders = slices.DeleteFunc(h.Holders, func(o holder) bool { return o.Node == node })
	if len(h.Holders) > 0 {
		return
	}
	delete(s.subjects, subject)
	s.subjectBytes -= subject.size() + len(h.Data)
	if want&wantEnd != 0 {
		_, end := subject.types()
		s.emit(end, subject, h.Data, at)
	}
}

func (s *state) sortedSubjects() []Subject {
	return slices.SortedFunc(maps.Keys(s.subjects), compareSubjects)
}

// evict releases all that a node holds.
func (s *state) evict(node string, at time.Time) {
	delete(s.nodes, node)
	for _, subject := range slices.Backward(s.sortedSubjects()) {
		h := s.subjects[subject]
		if i := h.find(node); i >= 0 {
			s.release(node, subject, h.Holders[i].Want, at)
		}
	}
}

// reset replaces the backlog by a reset event and all that is there.
func (s *state) reset(at time.Time) {
	s.backlog = nil
	s.backlogBytes = 0
	s.emit(Reset, Subject{}, nil, at)
	for _, subject := range s.sortedSubjects() {
		if h := s.subjects[subject]; h.announced() {
			begin, _ := subject.types()
			s.emit(begin, subject, h.Data, at)
		}
	}
}

func (s *state) emit(t Type, subject Subject, data json.RawMessage, at time.Time) {
	s.seq++
	if s.seq > s.acked {
		s.enqueue(Event{Seq: s.seq, Type: t, Channel: subject.Channel, Actor: subject.Actor, Data: data, Time: eventTime(at)})
	}
}

func (s *state) enqueue(e Event) {
	s.backlog = append(s.backlog, e)
	s.backlogBytes += e.size()
}

// acknowledge removes the events up to a number from the backlog.
func (s *state) acknowledge(seq uint64) {
	s.acked = max(s.acked, seq)
	for len(s.backlog) > 0 && s.backlog[0].Seq <= s.acked {
		s.backlogBytes -= s.backlog[0].size()
		s.backlog = s.backlog[1:]
	}
	if len(s.backlog) == 0 {
		s.backlog = nil // frees the array
	}
}

// nextEvents returns a copy of the events for the next request, at most limit.
func (s *state) nextEvents(limit int) []Event {
	n, size := 0, 0
	for _, e := range s.backlog {
		size += e.size()
		if n == limit || n > 0 && size > batchBytes {
			break
		}
		n++
		if e.Seq == s.retry {
			break
		}
	}
	return slices.Clone(s.backlog[:n])
}

// snapshot returns the state as entries.
func (s *state) snapshot() []stateEntry {
	parts := []stateEntry{{
		Type: typeSnapshot, Seq: s.seq, Epoch: s.epoch, Offset: s.at.Offset, LogEpoch: s.at.Epoch,
		Nodes: slices.Sorted(maps.Keys(s.nodes)), Retry: s.retry,
	}}
	filled := 0
	partFor := func(size int) *stateEntry {
		if filled+size > entryBytes {
			parts = append(parts, stateEntry{Type: typeSnapshot, Part: len(parts)})
			filled = 0
		}
		filled += size
		return &parts[len(parts)-1]
	}
	for subject, h := range s.subjects {
		const holderBytes = 64
		part := partFor(subject.size() + len(h.Data) + len(h.Holders)*holderBytes)
		part.Subjects = append(part.Subjects, storedSubject{subject, *h})
	}
	for _, e := range s.backlog {
		part := partFor(e.size())
		part.Events = append(part.Events, e)
	}
	parts[len(parts)-1].Last = true
	return parts
}

// restorer reads a log of state. An owner may have died in the middle of a snapshot, so only the
// last complete one counts.
type restorer struct {
	complete *state // nil if there is none
	partial  *state
	nextPart int
	acked    uint64
	retry    uint64
}

func (r *restorer) read(data []byte) {
	var e stateEntry
	if json.Unmarshal(data, &e) != nil {
		return // If it was part of a snapshot, that stays incomplete.
	}
	if e.Type == typeAck {
		r.acked = max(r.acked, e.Seq)
	}
	if e.Retry != 0 {
		r.retry = e.Retry
	}
	if e.Type != typeSnapshot {
		return
	}
	if e.Part == 0 {
		r.partial = emptyState()
		r.partial.epoch = e.Epoch
		r.partial.seq = e.Seq
		r.partial.at = stream.Position{Offset: e.Offset, Epoch: e.LogEpoch}
	} else if r.partial == nil || e.Part != r.nextPart {
		r.partial = nil
		return
	}
	r.nextPart = e.Part + 1
	for _, node := range e.Nodes {
		r.partial.nodes[node] = true
	}
	for _, stored := range e.Subjects {
		r.partial.add(stored.Subject, &stored.holding)
	}
	for _, event := range e.Events {
		r.partial.enqueue(event)
	}
	if e.Last {
		r.complete = r.partial
		r.partial = nil
	}
}
