package client

import (
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/wire"
)

// Message is a message of a channel.
type Message struct {
	Channel string
	ID      string
	Key     string
	// From is nil for a message that a backend published.
	From *wire.From
	Data json.RawMessage
	// Offset and Epoch are the message's position in the log of a channel with history. They are
	// zero without.
	Offset uint64
	Epoch  string
}

// MemberState is the newest state of one session in a roster. Data is null when it was cleared.
type MemberState struct {
	Member, Session string
	Data            json.RawMessage
}

// Presence is how a subscription takes part in the channel's roster.
type Presence struct {
	// Data is shown to others beside the member's id. It is encoded as JSON. Nil shows none.
	Data any
	// Observe receives the roster without joining it.
	Observe bool
}

// SubscribeOptions configures a [Subscription]. The package comment says how callbacks are called.
type SubscribeOptions struct {
	// Presence joins the roster or observes it. Nil does neither.
	Presence *Presence
	// Since is a position to continue from, such as one of [Subscription.Position] that was stored.
	// All messages behind it come, or OnLost is called. Nil begins with the next message.
	Since *Position
	// Last is the number of kept messages of a channel with history that come first, the newest
	// ones. It cannot be used with Since. Zero means none.
	Last int
	// Ack acknowledges messages once OnMessage has returned. A channel without history refuses such
	// a subscription (HISTORY_DISABLED).
	Ack bool

	// OnSubscribed is called each time the subscription becomes live. From then on all messages
	// come, until the connection ends, or OnSkipped or OnLost is called.
	OnSubscribed func(Subscribed)
	// OnMessage is called for each message.
	OnMessage func(Message)
	// OnLost is called in the place of messages of a channel with history that the server could not
	// send any more, or that is larger than [Options].MaxMessageBytes. The application should read
	// its state again. Nil logs the loss.
	OnLost func(Lost)
	// OnSkipped is called in the place of messages that the server dropped because this client was
	// too slow. On a channel with history this happens only if its policy allows it. On one
	// without, it is also called in the place of a message that is larger than
	// [Options].MaxMessageBytes.
	OnSkipped func(count uint64)
	// OnPresence is called with the roster after each change.
	OnPresence func(Roster)
	// OnState is called with the newest state of a session. The roster shows it too, if it lists
	// the session.
	OnState func(MemberState)
	// OnRefused is called when the server refuses the subscription, its presence data or its state,
	// and when it ends the subscription. The client asks for the subscription again: see the
	// package comment. Nil logs the refusal.
	OnRefused func(*wire.Error)
}

// Subscription is a subscription to a channel. Its methods may be called from any goroutine.
type Subscription struct {
	life

	// Set by Subscribe, then read-only.
	opts SubscribeOptions

	// Guarded by Client.mu.
	place
	own    ownMember
	roster roster
}

// Subscribe subscribes to a channel as soon as there is a connection, and on each later one until
// Close. A client has one subscription of a channel at a time; after Close it may have another at
// once.
func (c *Client) Subscribe(channel string, opts SubscribeOptions) (*Subscription, error) {
	if !wire.ValidChannel(channel) {
		return nil, fmt.Errorf("client: subscribe: %w", wire.Errorf(wire.CodeChannelInvalid, "malformed channel name"))
	}
	switch {
	case opts.Last < 0 || opts.Last > 0 && opts.Since != nil:
		return nil, fmt.Errorf("client: subscribe: %w", wire.Errorf(wire.CodeDataInvalid, "either Since or a positive Last"))
	case opts.Since != nil && len(opts.Since.Epoch) > wire.MaxIDBytes:
		return nil, fmt.Errorf("client: subscribe: %w", wire.Errorf(wire.CodeDataInvalid, "an epoch has at most %d bytes", wire.MaxIDBytes))
	}
	s := &Subscription{opts: opts, place: newPlace(opts)}
	s.life = life{c: c, source: s, name: channel, onRefused: c.orLog(opts.OnRefused, channel)}
	if opts.Presence != nil && opts.Presence.Data != nil {
		data, err := encodeData(opts.Presence.Data)
		if err != nil {
			return nil, fmt.Errorf("client: subscribe: %w", err)
		}
		s.own.data = data
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return nil, ErrStopped
	}
	if c.channels[channel] != nil {
		return nil, fmt.Errorf("client: subscribe: channel %q is subscribed already", channel)
	}
	c.channels[channel] = s
	s.beginLocked()
	return s, nil
}

// Channel returns the channel's name.
func (s *Subscription) Channel() string { return s.name }

// Position returns where the subscription is in the log of its channel: behind the last message for
// which OnMessage has returned, or for whose loss OnLost has. A program that stores it can go on
// from there with [SubscribeOptions].Since. It is zero on a channel without history, and before the
// first answer if there was no Since.
func (s *Subscription) Position() Position {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.shown
}

// Roster returns the channel's roster as the server showed it last: the listed members and how many
// there are. It stays as it was while there is no connection. Its slices and maps are shared and
// must not be changed.
func (s *Subscription) Roster() Roster {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.roster.view()
}

func (s *Subscription) requestLocked() outgoing {
	out := outgoing{Channel: s.name, Ack: s.opts.Ack}
	first := s.phase != live
	if first {
		s.roster.restart()
	}
	if p := s.opts.Presence; p != nil {
		out.Presence = &outgoingPresence{Observe: p.Observe, Resync: !first && !s.roster.synced}
		if first || s.own.repeat {
			out.Presence.Data = s.own.data
		}
	}
	s.own.repeat = false
	if first || s.behind {
		out.Since = s.since()
	}
	return out
}

func (s *Subscription) subscribedLocked(m *incoming, first bool) func() {
	if !first && m.Recovered == nil && (m.Offset != nil || !s.placed) {
		return nil // the answer to a beat
	}
	recovered, lost := s.placeAt(m, first)
	s.behind = false
	at := s.at
	if first {
		s.restoreStateLocked()
	}
	if lost == nil {
		s.shown = at
	}
	return func() {
		s.tellLost(lost)
		if f := s.opts.OnSubscribed; f != nil && first && s.Live() { // OnLost may have closed it
			f(Subscribed{at, recovered})
		}
	}
}

// beatLocked repeats what keeps this client in the roster, or asks for a roster that is missing.
func (s *Subscription) beatLocked(slept bool) bool {
	if s.joins() {
		s.own.repeat = s.own.repeat || slept // the server may have taken the session out
		return true
	}
	return s.opts.Presence != nil && !s.roster.synced
}

func (s *Subscription) forbidLocked() func() { return nil }

// outlivesRefusal is true because the server can only have refused a repetition.
func (s *Subscription) outlivesRefusal() bool { return true }

// closeLocked acknowledges what has been handled.
func (s *Subscription) closeLocked() {
	delete(s.c.channels, s.name)
	if s.phase == live && s.opts.Ack && s.at.Offset > s.acked {
		s.c.conn.queue.push(ready(s.ackFrame()))
	}
}

// takeLocked takes a message about a live subscription.
func (s *Subscription) takeLocked(m *incoming) func() {
	switch m.Type {
	case wire.TypeMessage:
		return s.messageLocked(m)
	case wire.TypeSkipped:
		return s.skippedLocked(m.Count)
	case wire.TypePresence:
		changed, gap := s.roster.apply(m)
		switch {
		case gap:
			s.repairLocked()
		case changed && m.Snapshot == nil:
			s.repairs = 0
		}
		if f := s.opts.OnPresence; f != nil && changed {
			view := s.roster.view()
			return func() { f(view) }
		}
	case wire.TypeState:
		s.roster.setState(m.Member, m.Session, m.Data)
		if f := s.opts.OnState; f != nil {
			return func() { f(MemberState{Member: m.Member, Session: m.Session, Data: m.Data}) }
		}
	}
	return nil
}

func (s *Subscription) skippedLocked(count uint64) func() {
	if s.behind { // they are asked for
		return nil
	}
	s.skipped = true
	if f := s.opts.OnSkipped; f != nil {
		return func() { f(count) }
	}
	return nil
}

func (s *Subscription) messageLocked(m *incoming) func() {
	msg := Message{Channel: m.Channel, ID: m.ID, Key: m.Key.text, From: m.From, Data: m.Data}
	call := func() {
		if f := s.opts.OnMessage; f != nil {
			f(msg)
		}
	}
	if m.Offset == nil || !s.placed {
		return call
	}
	msg.Offset, msg.Epoch = *m.Offset, s.at.Epoch
	return s.inOrderLocked(msg.Offset, call)
}
