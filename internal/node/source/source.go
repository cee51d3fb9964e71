// Package source is the narrow waist of a node: what a connection knows of the things that can be
// subscribed, and what these know of a connection. Channels and live queries are sources; a session
// holds their subscriptions, whatever they are, in one table.
//
// # The life of a subscription
//
// It begins with the command of a client, is repeated when the client asks for it again, rechecked
// when the rights of its actor may have changed, and ends once: the client leaves it, the server
// ends it, or the connection is over. Each of these steps runs in the subscription's lane, so no
// two run at the same time and none is overtaken by an earlier one.
package source

import (
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/wire"
)

// Source is a kind of thing that can be subscribed.
type Source interface {
	// Key names what a command is about: a session subscribes to each once. ok is false if the
	// command is about something of another source.
	Key(c wire.Command) (key string, ok bool)
	// Limit is the most subscriptions of one connection.
	Limit() int
	// Subscribe makes a subscription that has not begun, and takes the places that it needs. It
	// runs on the event loop of the connection and must not block.
	Subscribe(cl Client, c wire.Command) (Subscription, error)
	// Do does a command about something that may be subscribed: to publish, for example. s is nil
	// if the client is not subscribed. It runs in the lane of the key.
	Do(cl Client, s Subscription, c wire.Command) error
}

// Subscription is what a client has subscribed to.
type Subscription interface {
	// Lane names a queue of the connection. All methods but Lane, Channel and Read run one at a
	// time, in this lane.
	Lane() string
	// Channel is the hub's channel that delivers, or empty if there is none now.
	Channel() string
	// Begin asks the guard, joins the hub and answers the client. If that takes long, it returns
	// before, and calls Client.Refuse where it fails later.
	Begin(c wire.Command) error
	// Repeat answers a client that asks for what it has already, and does what else the command
	// says.
	Repeat(c wire.Command) error
	// Recheck asks the guard again. [access.Denied] tells whether the error ends the subscription.
	Recheck() error
	// Read returns what follows a position in the log of the channel, as [hub.Options].ReadLog
	// does.
	Read(after hub.Position, limit int) (next []hub.Replayed, end bool, err error)
	// End stops the delivery and gives everything back, also if Begin was never called or has
	// failed. later is nil if that is for good. Otherwise the connection was lost and the client
	// may come back: what is kept for it until then counts, and later is called once when nothing
	// is kept any more.
	End(later func())
}

// Client is a connection as its subscriptions see it. Its methods may be called from any goroutine.
type Client interface {
	Actor() access.Actor
	// Identity returns the public id of the session, and that of its member in rosters.
	Identity() (session, member string)
	// Share names the client where clients share something: its actor or, if it is anonymous, where
	// it comes from.
	Share() string
	Conn() *hub.Conn
	Traits() dialect.Traits
	// Say queues a message. With the queue full the connection is closed.
	Say(s dialect.Said)
	// Encode returns a message as Say queues it; nil if the protocol has no word for it.
	Encode(s dialect.Said) []byte
	// Holds reports whether a subscription has not ended for the client.
	Holds(s Subscription) bool
	// Later runs a task of the server itself in the lane of a subscription, and reports false if
	// the connection is closing. The caller bounds how many there are.
	Later(s Subscription, task func()) bool
	// Refuse ends a subscription that the client was not yet told to have. The client gets
	// "refused". It is called in the subscription's lane.
	Refuse(s Subscription, err error)
	// End ends one that the client was told to have. The client gets "unsubscribed" with the
	// reason, and with a delay asks again.
	End(s Subscription, why error)
	// Finish ends one that has done its job, with a last message. It is called in the
	// subscription's lane.
	Finish(s Subscription, last dialect.Said)
}

// JoinError is what a client is told when its connection could not join a channel of the hub.
func JoinError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hub.ErrChannelLimit), errors.Is(err, hub.ErrConnChannelLimit):
		return &wire.Error{Code: wire.CodeSubscriptionLimit, Message: "no place for another channel", Err: err}
	case errors.Is(err, hub.ErrClosed):
		// it goes nowhere
		return &wire.Error{Code: wire.CodeDraining, Message: "the connection is closing", Err: err}
	}
	return fmt.Errorf("join: %w", err)
}

// Labelled is a [Subscription] whose key says nothing to an operator. Its label is listed in place
// of a query's input. Label may be called concurrently with the other methods.
type Labelled interface{ Label() string }
