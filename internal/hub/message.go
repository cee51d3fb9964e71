package hub

import (
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
)

// Form is a protocol together with its [Framing]: connections of one form get the same bytes. A
// message is encoded at most once for each form in use.
type Form uint8

// MaxForms is the number of forms that one hub can serve.
const MaxForms = 16

// Policy says what happens to a publication that finds a connection's queue full.
type Policy uint8

const (
	// Disconnect closes the connection with 1013. So a connection misses nothing while it is open.
	Disconnect Policy = iota
	// DropNewest drops the publication for that connection.
	DropNewest
	// DropOldest drops the oldest waiting publication of the same channel to make room. If none
	// waits, it acts as DropNewest.
	DropOldest
	// CatchUp is for members that have a position in the log of the channel ([Conn.JoinLog]). It
	// stops live delivery, and replays what is missing from the log once the queue has drained. It
	// uses half of the queue, so that answers have room. For members without a position it acts as
	// DropOldest.
	CatchUp
	// Latest removes a waiting publication of the same channel, mask and key, even if there is
	// room, and puts the new one at the end of the queue. So at most one waits for each key. The
	// removed one does not count as missed. If the queue is full of others, it acts as DropOldest.
	Latest
)

func (p Policy) String() string {
	switch p {
	case Disconnect:
		return "disconnect"
	case DropNewest:
		return "drop-newest"
	case DropOldest:
		return "drop-oldest"
	case CatchUp:
		return "catch-up"
	case Latest:
		return "latest"
	}
	return "unknown"
}

// Mask selects members of a channel. A publication reaches the members whose mask has a bit in
// common with its own.
type Mask uint8

// Everyone is the mask of a publication that goes to all members.
const Everyone Mask = 0xff

// Message is one publication.
type Message struct {
	// Encode returns the text payload for a form. The hub calls it once for each form that a member
	// of the channel has, and copies the result. Other publications of the channel wait meanwhile.
	// Nil means that connections of this form do not get the message.
	Encode func(Form) []byte
	// Policy acts for connections whose queue is full. The zero value is Disconnect.
	Policy Policy
	// Key is for the policy Latest: the message replaces a waiting one with the same key.
	Key string
	// Mask selects members. Zero means Everyone.
	Mask Mask
	// Except is a connection that is left out, if not nil.
	Except *Conn
	// Untold says that a member which misses the message is not told. [Conn.Skipped] counts it, and
	// it closes no connection.
	Untold bool
	// Offset is the place of the publication in the log of the channel, or zero if it is not in a
	// log. Offsets must be published in rising order, each once.
	Offset uint64
	// Tag, if not empty, names the log that Offset belongs to: see [Position]. A member whose
	// position is in another log does not get the publication live.
	Tag string
	// Instead, if not nil, is called for each member. It returns the payload that this connection
	// gets in place of the message, nil if it gets the message, and an empty one if it gets
	// nothing.
	Instead func(*Conn) []byte
	// FlushInterval lets the message wait this long, to share a write with those that follow. It
	// leaves sooner with any other write to the connection, or when an eighth of the queue is full.
	// Use one value per channel. Zero writes at once.
	FlushInterval time.Duration
}

// frame is a message, a ping or a close as it goes to the socket, shared by all queues that hold
// it.
type frame struct {
	data   []byte
	ch     *channel // the channel it was published on, or nil
	key    string
	offset uint64 // in the channel's log, or zero
	at     int64  // when it was published, by Hub.now; zero for other frames
	mask   Mask
	policy Policy
	untold bool
	urgent bool   // it may overtake the frames of a stalled connection
	missed uint32 // of a mark

	ticket barrier.Ticket // must pass before the frame is written
	joined *Sub           // the membership that the frame is the reply of, or nil

	// skip is set for a mark, which stands in a queue where a member misses publications. A mark is
	// in one queue only and is guarded by the lock of that connection. Its bytes are made when it
	// is written, since the count grows until then.
	skip *Sub
}
