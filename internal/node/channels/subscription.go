package channels

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// What a member of a channel in the hub gets.
const (
	getsMessages hub.Mask = 1 << iota
	getsRoster            // presence and state
)

// subscription is one client's subscription to a channel. But for what is said to be otherwise, its
// fields are owned by its lane.
type subscription struct {
	channels *Channels
	client   source.Client
	sid      string
	name     string
	release  func() // gives the hold on the hub's channel back; nil afterwards

	declared *declared // whose guard has allowed it
	pass     *pass     // nil without a row guard

	live   bool
	acks   bool // the client acknowledges
	joined bool // in the roster
	// What it holds for webhooks: the channel, and its member there.
	occupant, member webhooks.Reference
	// Sessions in the roster of pages that share the connection.
	tabs []string
	owed bool // a snapshot of the roster
	// The presence data that the server has set, as JSON. Nil lets the client choose.
	fixedData []byte

	log  *follower // of a channel with history, or of any channel in a cluster
	room *room     // set while the client gets the roster
	// When the client got the roster, on the clock of the channels, and what it had missed of the
	// channel then. Zero if it never got the roster.
	snapAt int64
	skipAt uint64
	// When the client last repeated its command. Any goroutine may read it.
	beat atomic.Int64
	// Set by the lane and taken by replay.
	backlog atomic.Pointer[backlog]
}

// Subscribe implements [source.Source].
func (cs *Channels) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	s := &subscription{channels: cs, client: cl, sid: c.SID, name: c.Channel}
	if err := s.reserve(); err != nil {
		return nil, err
	}
	s.beat.Store(cs.rooms.now())
	return s, nil
}

// reserve takes a hold on the hub's channel, which Begin gives back.
func (s *subscription) reserve() (err error) {
	s.release, err = s.channels.Hub.Hold(s.name)
	if err != nil {
		return wire.Busy(wire.CodeSubscriptionLimit, "the node has reached its channel limit (limits.channels)")
	}
	return nil
}

// Lane implements [source.Subscription].
func (s *subscription) Lane() string { return s.name }

// Channel implements [source.Subscription].
func (s *subscription) Channel() string { return s.name }

// Begin implements [source.Subscription].
func (s *subscription) Begin(c wire.Command) error {
	defer s.giveBack()
	defer s.trackWebhooks()
	actions := []access.Action{access.Subscribe}
	if c.Presence != nil {
		actions = append(actions, access.Presence)
	}
	o, err := s.allow(context.Background(), actions...)
	if err != nil {
		return s.rejectedByGuard(c, o, actions, err)
	}
	if c.Presence != nil && !o.Presence {
		return errNoRoster
	}
	if err := s.askRowGuard(c, o); err != nil {
		return s.rejected(err)
	}
	if err := s.join(c, o); err != nil {
		return s.rejected(err)
	}
	s.live, s.declared = true, o
	if c.Presence != nil {
		s.joinRoom(c.Presence)
	}
	return nil
}

// giveBack gives the hold on the hub's channel back.
func (s *subscription) giveBack() {
	if s.release != nil {
		s.release()
		s.release = nil
	}
}

var errNoRoster = wire.Errorf(wire.CodePresenceDisabled, "presence is not enabled on the channel")

// join makes the connection a member of the channel, in its log at the position that the client
// wants, or where the log ends.
func (s *subscription) join(c wire.Command, o *declared) error {
	cs := s.channels
	if o.History == nil {
		if c.Ack {
			return errNoHistory()
		}
		if cs.Shared == nil {
			return s.joinLive()
		}
	}
	done, err := cs.toStore()
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), cs.CommandTimeout)
	defer cancel()
	if err := s.checkRetained(ctx, o); err != nil {
		return err
	}
	// From here on nothing can be missed: every append reaches the hub's channel, which was held
	// when the place was taken. What is appended before the membership begins is replayed.
	log, err := cs.histories.acquire(ctx, s.name, o)
	if err != nil {
		return cs.storeError(s.name, err)
	}
	s.log = log
	if log.live || !s.client.Traits().Resumes {
		return s.joinLive()
	}
	return s.place(ctx, c, o, getsMessages)
}

// resumes reports whether the subscription has a position in a history.
func (s *subscription) resumes() bool { return s.log != nil && !s.log.live }

// joinLive makes the connection a member without a position.
func (s *subscription) joinLive() error {
	reply := s.client.Encode(s.subscribed(stream.Position{}, nil))
	return s.whileAdmitted(func() error { return source.JoinError(s.client.Conn().Join(s.name, getsMessages, reply)) })
}

// place puts a member at its position in the channel's log, and tells it.
func (s *subscription) place(ctx context.Context, c wire.Command, o *declared, mask hub.Mask) error {
	at, recovered, err := s.locate(ctx, c.Since)
	if err != nil {
		return s.channels.storeError(s.name, err)
	}
	conn := s.client.Conn()
	if p, live := conn.Position(s.name); live && c.Since == nil { // it only begins to acknowledge
		at = stream.Position{Offset: p.Offset, Epoch: p.Tag}
	}
	reply := s.subscribed(at, recovered)
	if o.State != nil && !access.Trusted(s.client.Actor()) && (recovered == nil && !s.live || recovered != nil && !*recovered) {
		if reply.Data, err = s.channels.stateFor(o, s.client.Actor(), s.name); err != nil {
			return err
		}
		if err := s.pass.confirm(ctx); err != nil {
			return err
		}
	}
	s.acks = s.acks || c.Ack
	lo := hub.LogOptions{Offset: at.Offset, Tag: at.Epoch, Strict: o.Policy == Disconnect}
	if s.acks {
		lo.Window = o.History.AckWindow
	}
	encoded := s.client.Encode(reply)
	return s.whileAdmitted(func() error { return source.JoinError(conn.JoinLog(s.name, mask, encoded, lo)) })
}

// subscribed is the message that says from where a subscription is live.
func (s *subscription) subscribed(at stream.Position, recovered *bool) wire.Reply {
	r := wire.Reply{Type: wire.TypeSubscribed, SID: s.sid, Channel: s.name, Recovered: recovered}
	if s.resumes() {
		r = r.At(at.Offset, at.Epoch)
	}
	return r
}

// start finds where the subscription begins. recovered is nil if the client named no position.
func (s *subscription) start(ctx context.Context, since *wire.Since) (at stream.Position, recovered *bool, err error) {
	head, err := s.visibleHead(ctx)
	if err != nil {
		return at, nil, err
	}
	at = head.Position
	switch {
	case since == nil:
	case since.Last > 0:
		at.Offset = max(head.First-1, head.Offset-min(head.Offset, uint64(since.Last)))
	default:
		ok := head.Continues(stream.Position{Offset: since.Offset, Epoch: since.Epoch})
		if recovered = &ok; ok {
			at.Offset = since.Offset
		} else {
			s.channels.stats.unrecovered.Add(1)
		}
	}
	return at, recovered, nil
}

// Repeat implements [source.Subscription]: it is the beat of a subscription. It also joins the
// roster if that was not joined, and sends it again.
func (s *subscription) Repeat(c wire.Command) error {
	s.beat.Store(s.channels.rooms.now())
	if s.inStandby() {
		return s.beginAgain(c)
	}
	if !s.live {
		return nil // refused meanwhile; the client knows
	}
	if c.Presence != nil && s.room == nil {
		o, err := s.allow(context.Background(), access.Presence)
		if err != nil {
			return err
		}
		if !o.Presence {
			return errNoRoster
		}
	}
	switch {
	case !s.resumes() && c.Ack:
		return errNoHistory()
	case s.resumes() && (c.Since != nil || c.Ack && !s.acks):
		if err := s.move(c); err != nil {
			return err
		}
	default:
		p, _ := s.client.Conn().Position(s.name)
		s.client.Say(s.subscribed(stream.Position{Offset: p.Offset, Epoch: p.Tag}, nil))
	}
	if c.Presence != nil {
		wish := *c.Presence
		// What was missed may have been a difference of the roster.
		wish.Resync = wish.Resync || s.room != nil && s.client.Conn().Skipped(s.name) != s.skipAt
		s.joinRoom(&wish)
		s.trackWebhooks()
	}
	return nil
}

// move puts a live subscription at another position: the client found a gap, or wants to read
// again.
func (s *subscription) move(c wire.Command) error {
	o, _, _ := s.channels.rules.Match(s.name)
	mask := getsMessages
	if s.room != nil {
		mask |= getsRoster
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.channels.CommandTimeout)
	defer cancel()
	return s.place(ctx, c, o, mask)
}

// Recheck implements [source.Subscription].
func (s *subscription) Recheck() error {
	actions := []access.Action{access.Subscribe}
	if s.room != nil {
		actions = append(actions, access.Presence)
	}
	o, err := s.allow(access.Again(context.Background()), actions...)
	if access.Denied(err) {
		return s.revokedByGuard(o, actions, err)
	}
	if (s.live || s.inStandby()) && o != s.declared {
		s.adopt(o, err)
	}
	s.pass.recheck()
	if err == nil && s.inStandby() {
		s.pass.AccessChanged() // The guard may have been all that it waited for.
	}
	return err
}

// End implements [source.Subscription].
func (s *subscription) End(later func()) {
	s.pass.end()
	s.leave(later)
}

// leave gives back all but what standby needs. later is that of [subscription.End].
func (s *subscription) leave(later func()) {
	s.giveBack()
	if s.live {
		s.client.Conn().Leave(s.name)
		s.live = false
	}
	s.channels.histories.release(s.log)
	s.log = nil
	s.trackWebhooks()
	s.leaveRoom(later)
}

// Read implements [source.Subscription].
func (s *subscription) Read(after hub.Position, limit int) (next []hub.Replayed, end bool, err error) {
	cs := s.channels
	if s.log == nil { // it ends
		return nil, true, nil
	}
	done, err := cs.toStore()
	if err != nil {
		return nil, false, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(context.Background(), cs.CommandTimeout)
	defer cancel()
	page, end, err := s.readPage(ctx, stream.Position{Offset: after.Offset, Epoch: after.Tag}, limit)
	switch {
	case errors.Is(err, stream.ErrGap): // what was missing is gone: the client is told where it goes on
		at := page.Head.Position
		if after.Tag != at.Epoch {
			if at.Offset, err = s.log.resume(ctx, stream.Position{Offset: after.Offset, Epoch: after.Tag}, page.Head); err != nil {
				return nil, false, err // it is tried again
			}
		}
		return []hub.Replayed{s.lost(at)}, at == page.Head.Position, nil
	case err != nil:
		cs.storeFailed(s.name, err) // it is tried again
		return nil, false, err
	}
	if at, found := s.lastWithheld(page); found {
		return []hub.Replayed{s.lost(at)}, at == page.Head.Position, nil
	}
	entries, end, err := s.clearPage(ctx, page, end)
	if err != nil {
		return nil, false, err // it is tried again, unless the subscription ends
	}
	talk := cs.Dialects[s.client.Conn().Form()]
	next = make([]hub.Replayed, 0, len(entries))
	for _, e := range entries {
		r := wire.Record(e.Data)
		// the client is told once for all that stand together, and goes on behind them
		if !cs.deliverable(s.name, r) {
			if last := len(next) - 1; last >= 0 && next[last].Moved {
				next = next[:last]
			}
			next = append(next, s.lost(stream.Position{Offset: e.Offset, Epoch: page.Head.Epoch}))
			continue
		}
		replayed := hub.Replayed{Offset: e.Offset, Payload: talk.Message(dialect.Logged(s.name, e.Offset, r))}
		if r.Quiet() {
			if p, err := r.Publication(s.name); err == nil && publishedBy(s.client, p) {
				replayed.Payload = s.client.Encode(ownNote(p, s.name, e.Offset))
			}
		}
		next = append(next, replayed)
	}
	return next, end, nil
}

// lost tells a client that messages up to a position will not come.
func (s *subscription) lost(at stream.Position) hub.Replayed {
	s.channels.stats.unrecovered.Add(1)
	return hub.Replayed{
		Offset: at.Offset, Payload: s.client.Encode(s.subscribed(at, new(false))), Moved: true, Tag: at.Epoch,
	}
}
