package webhooks

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
)

// Type is the type of an [Event].
type Type string

// The types of events.
const (
	Connected    Type = "connected"
	Disconnected Type = "disconnected"
	Occupied     Type = "occupied"
	Vacated      Type = "vacated"
	Joined       Type = "joined"
	Left         Type = "left"
	Closed       Type = "closed"
	Committed    Type = "committed"
	Reset        Type = "reset"
	Test         Type = "test"
)

// Event is one webhook event.
type Event struct {
	// Seq increases within a partition, also from one epoch to the next. An event that is delivered
	// again has the same Seq.
	Seq  uint64 `json:"seq"`
	Type Type   `json:"type"`
	// Channel is set for joined, left, occupied and vacated.
	Channel string `json:"channel,omitempty"`
	// Actor is set for connected, disconnected, joined, left and committed. For an anonymous member
	// it is the session's id, and for an anonymous writer empty.
	Actor string `json:"actor,omitempty"`
	// Data is the presence data that a member joined with. It must not be changed.
	Data json.RawMessage `json:"data,omitempty"`
	// Document, Params and Actors are set for changed: the document's name, the values of its
	// placeholders, and the users who have edited it since the last such event.
	Document string            `json:"document,omitempty"`
	Params   map[string]string `json:"params,omitempty"`
	Actors   []string          `json:"actors,omitzero"`
	// Stream and ClosedBy are set for closed. ClosedBy is writer, client, error or idle.
	Stream   string `json:"stream,omitempty"`
	ClosedBy string `json:"closedBy,omitempty"`
	// ID, Mutation and Input are set for committed. ID stays the same if an event that was set
	// aside comes again with a new Seq.
	ID       string          `json:"id,omitempty"`
	Mutation string          `json:"mutation,omitempty"`
	Input    json.RawMessage `json:"input,omitempty"`
	// Records are the rows of a declared write. Statements and functions have a Result instead.
	Records []outbox.Record `json:"records,omitzero"`
	Result  json.RawMessage `json:"result,omitempty"`
	// Truncated means that the event would exceed 256 KiB, and has only its input and its keys.
	Truncated bool `json:"truncated,omitempty"`
	// Time is when the change was recorded, by the clock of the store.
	Time time.Time `json:"time"`
}

// Batch is 1 to 100 events of one partition, in order.
type Batch struct {
	// Partition is 0 to 15, or -3 for committed. All events of a channel are in one partition.
	Partition int `json:"partition"`
	// Epoch changes when the store has lost the partition.
	Epoch  string  `json:"epoch"`
	Events []Event `json:"events"`
}

// TestBatch returns what `tidewire doctor` sends. Its partition is none of the real ones, so it
// cannot move a position that the backend keeps.
func TestBatch() Batch {
	return Batch{Partition: -1, Epoch: "test", Events: []Event{{Type: Test, Time: eventTime(time.Now())}}}
}

func eventTime(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// overhead is roughly what an event or a subject takes besides its texts, as JSON and in memory.
const overhead = 100

func (e Event) size() int {
	return overhead + len(e.Channel) + len(e.Actor) + len(e.Data) + len(e.Stream)
}

// Subject is what a pair of events is about: a connected actor, an occupied channel, or with both
// fields a member of a channel.
type Subject struct {
	Channel string `json:"c,omitempty"`
	Actor   string `json:"a,omitempty"`
}

// types returns the events with which the subject begins and ends.
func (s Subject) types() (begin, end Type) {
	switch {
	case s.Channel == "":
		return Connected, Disconnected
	case s.Actor == "":
		return Occupied, Vacated
	}
	return Joined, Left
}

func (s Subject) size() int { return overhead + len(s.Channel) + len(s.Actor) }

// partition is part of the stored format: all nodes must compute the same.
func (s Subject) partition() int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(cmp.Or(s.Channel, s.Actor))) // never fails
	sum := h.Sum32()
	return int((sum ^ sum>>16) % partitions)
}

// compareSubjects puts a channel before its members. Subjects begin in this order and end in the
// opposite one, so occupied precedes joined, and left precedes vacated.
func compareSubjects(a, b Subject) int {
	return cmp.Or(cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.Actor, b.Actor))
}

// Want says which events of a subject's pair are declared. Its values are stored.
type Want uint8

const (
	wantBegin Want = 1
	wantEnd   Want = 2
)

// Wants is a declaration of webhooks.
type Wants struct{ Connection, Channel, Member Want }

// parseWants accepts the types of either connections or channels.
func parseWants(types []Type, ofChannel bool) (w Wants, err error) {
	for _, t := range types {
		switch {
		case !ofChannel && t == Connected:
			w.Connection |= wantBegin
		case !ofChannel && t == Disconnected:
			w.Connection |= wantEnd
		case !ofChannel:
			return w, fmt.Errorf("has %q, want connected or disconnected; joined, left, occupied and vacated are declared on a channel", t)
		case t == Occupied:
			w.Channel |= wantBegin
		case t == Vacated:
			w.Channel |= wantEnd
		case t == Joined:
			w.Member |= wantBegin
		case t == Left:
			w.Member |= wantEnd
		default:
			return w, fmt.Errorf("has %q, want joined, left, occupied or vacated", t)
		}
	}
	return w, nil
}

// ResponseError is an HTTP response that does not acknowledge a batch.
type ResponseError struct {
	Status int
	HTML   bool
	// RetryAfter is how long the backend has asked to be left alone, or zero.
	RetryAfter time.Duration
}

// RetryAfter returns the least time from a failed delivery to the next.
func RetryAfter(err error) time.Duration {
	if response, ok := errors.AsType[*ResponseError](err); ok {
		return response.RetryAfter
	}
	return 0
}

func (e *ResponseError) Error() string {
	if e.HTML {
		return "the backend responded with an HTML page"
	}
	return fmt.Sprintf("the backend responded with status %d", e.Status)
}

// Progress is the error of a delivery that has handled only the first events of its batch. Those
// are not sent again.
type Progress struct {
	// Seq is the number of the last event that was handled.
	Seq uint64
	// Err is why the next event failed, which is then retried after a delay. Nil means that the
	// handler ran out of time, and gets the other events at once.
	Err error
}

// Error returns the text of Err, if there is one.
func (p *Progress) Error() string {
	if p.Err != nil {
		return p.Err.Error()
	}
	return fmt.Sprintf("the backend acknowledged only the events up to seq %d", p.Seq)
}

// Unwrap returns Err.
func (p *Progress) Unwrap() error { return p.Err }
