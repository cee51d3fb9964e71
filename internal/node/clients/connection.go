package clients

import (
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
)

// Filter selects connections for [Holder.List].
type Filter struct {
	// Actor and Channel match all connections if they are empty.
	Actor, Channel string
	// First and Last are the lowest and the highest serial number.
	First, Last uint64
	// Limit bounds the connections, and Subscriptions the described subscriptions of each.
	Limit, Subscriptions int
}

// Covers reports whether a serial number is in the filter's range.
func (f Filter) Covers(serial uint64) bool { return f.First <= serial && serial <= f.Last }

// Connection describes a connected client for operators.
type Connection struct {
	// Serial counts the connections of one holder from 1.
	Serial uint64
	// Session is the public id of a session. Other connections have none.
	Session string
	Actor   access.Actor
	// Backend says that the connection was opened with a backend key.
	Backend     bool
	Protocol    string
	Since       time.Time
	QueuedBytes int
	// SubscriptionCount also counts the subscriptions that [Filter].Subscriptions leaves out.
	SubscriptionCount int
	Subscriptions     []Subscription
	// Close ends the connection. The client may connect again.
	Close func()
}

// Subscription is what a connection follows. Exactly one of its names is set.
type Subscription struct {
	Channel  string `json:"channel,omitempty"`
	Query    string `json:"query,omitempty"`
	Document string `json:"document,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Object   string `json:"object,omitempty"`
	Queued   int    `json:"queued"`
	Missed   uint64 `json:"missed"`
	// Behind says that the subscription is catching up from a log.
	Behind bool `json:"behind"`
	// Rejected says that a row guard has rejected it. It gets nothing, and waits for access.
	Rejected bool `json:"rejected,omitempty"`
	// Input is that of a query, as JSON. Not every role may see it.
	Input string `json:"-"`
}
