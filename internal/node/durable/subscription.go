package durable

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// replayEntries bounds the entries that one read of a subscription takes from the store.
const replayEntries = 256

// Key implements [source.Source].
func (s *Streams) Key(c wire.Command) (string, bool) {
	return c.Channel, strings.HasPrefix(c.Channel, wire.StreamPrefix)
}

// Limit implements [source.Source].
func (s *Streams) Limit() int { return s.PerConnection }

// Do implements [source.Source].
func (s *Streams) Do(source.Client, source.Subscription, wire.Command) error {
	return wire.Errorf(wire.CodeChannelInvalid, "a stream can only be subscribed to")
}

// Subscribe implements [source.Source].
func (s *Streams) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	name := strings.TrimPrefix(c.Channel, wire.StreamPrefix)
	if traits := cl.Traits(); !traits.Greets || !traits.Resumes {
		return nil, wire.Errorf(wire.CodeChannelInvalid, "this protocol cannot subscribe to a stream")
	}
	return &subscription{streams: s, client: cl, sid: c.SID, name: name, channel: c.Channel}, checkName(name)
}

// standing is where a subscription is with its guards:
//
//	checking → admitted → cut → standby → checking
//
// It can also go from checking to standby, and from any of them to ended.
type standing uint8

const (
	checking standing = iota // the first answer is awaited
	admitted                 // the connection may be a member of the hub's channel
	cut                      // it has left that channel, and the lane will tell the client
	standby                  // the client was rejected, and is told when it may subscribe again
	ended
)

// subscription is a client's subscription to a stream. A revocation takes the connection out of the
// hub's channel at once, from any goroutine, because the lane may be busy.
type subscription struct {
	streams *Streams
	client  source.Client
	sid     string
	name    string
	channel string

	// Owned by the lane.
	target       target
	feed         *feed  // nil unless it follows the stream
	start        uint64 // tells the stream from a later one of its name
	wantsStandby bool

	mu        sync.Mutex     // guards below; taken before the hub's locks
	hold      *rowguard.Hold // nil without a row guard; only the lane replaces it
	standing  standing
	why       error // of the cut
	reviewing bool  // a task in the lane will look at the standing
}

// Lane implements [source.Subscription].
func (sub *subscription) Lane() string { return sub.channel }

// Channel implements [source.Subscription].
func (sub *subscription) Channel() string { return sub.channel }

// Begin implements [source.Subscription].
func (sub *subscription) Begin(c wire.Command) error {
	ctx := context.Background()
	sub.target = sub.streams.find(sub.name)
	sub.wantsStandby = c.Standby
	err := sub.askGuard(ctx, sub.target)
	if err == nil {
		err = sub.admit(ctx)
	}
	if err == nil {
		err = sub.place(ctx, c.Since)
	}
	return sub.rejected(err)
}

func (sub *subscription) askGuard(ctx context.Context, t target) error {
	if t.declared == nil {
		return errUndeclared()
	}
	question := access.Access{Actor: sub.client.Actor(), Channel: sub.name, Params: t.subject.Params}
	return sub.streams.Gate.Ask(ctx, t.subject.Guard, streamKind.Name, question, access.Subscribe)
}

// admit asks the row guard, and begins to follow the stream.
func (sub *subscription) admit(ctx context.Context) error {
	s := sub.streams
	hold, err := s.Rows.Guards.Open(ctx, rowguard.Request{
		Rule: sub.target.declared.row, Name: sub.name, Actor: sub.client.Actor(), Action: access.Subscribe, Client: sub.client.Share(),
	})
	if err != nil {
		return err
	}
	sub.mu.Lock()
	sub.hold = hold
	sub.mu.Unlock()
	sub.feed, err = s.feeds.acquire(sub.target)
	if err != nil {
		return err
	}
	s.stats.readers.Add(1)
	// The feed knows the hold before its barrier. So every entry is either older than that barrier,
	// or waits for this hold too.
	if hold != nil {
		sub.feed.addGuarded(guardedReader{sub, hold, sub.target.declared.row.HasBarrier()})
	}
	hold.Watch(sub)
	if err := hold.Sync(ctx); err != nil {
		return err
	}
	if _, err := sub.streams.Rows.Ledger.CheckRetained(ctx, hold, sub.name); err != nil {
		return err
	}
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if answer := hold.Answer(); answer != nil && !rowguard.Undecided(answer) {
		return answer
	}
	sub.standing = admitted
	return nil
}

// place makes the connection a member of the hub's channel. Without a position, it begins at the
// end of the stream. The offset 0 is its start.
func (sub *subscription) place(ctx context.Context, since *wire.Since) error {
	end, err := sub.target.currentForReader(ctx)
	if err != nil {
		return err
	}
	sub.start = end.state.start
	sub.feed.schedule(sub.target, end.state)
	first, last := (end.state.start-1)*partsPerEntry, end.at.Offset*partsPerEntry
	reply := wire.Reply{Type: wire.TypeSubscribed, SID: sub.sid, Channel: sub.channel, Recovered: new(true)}
	var offset uint64
	switch {
	case since == nil:
		offset = last
		reply.Recovered = nil
	case since.Offset == 0:
		offset = first
	case since.Epoch != end.at.Epoch || since.Offset <= first || since.Offset > last:
		return errGap()
	default:
		offset = since.Offset
	}
	encoded := sub.client.Encode(reply.At(offset, end.at.Epoch))
	position := hub.LogOptions{Offset: offset / partsPerEntry, Tag: tagOf(end.at.Epoch, int(offset%partsPerEntry))}

	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.standing != admitted {
		return sub.why
	}
	return source.JoinError(sub.client.Conn().JoinLog(sub.channel, hub.Everyone, encoded, position))
}

// Repeat implements [source.Subscription]. It moves the subscription to another position, or begins
// one that is in standby again.
func (sub *subscription) Repeat(c wire.Command) error {
	switch {
	case sub.is(standby):
		sub.leave(checking)
		sub.dropHold()
		err := sub.Begin(c)
		if err == nil || sub.is(standby) {
			return err
		}
		sub.client.Refuse(sub, err)
	case sub.is(admitted):
		// A connection that tabs share tells them of an end, but not of a command that has failed.
		if err := sub.place(context.Background(), c.Since); err != nil {
			sub.client.End(sub, sub.rejected(err))
		}
	}
	return nil
}

// Recheck implements [source.Subscription].
func (sub *subscription) Recheck() error {
	ctx, t := access.Again(context.Background()), sub.streams.find(sub.name)
	err := sub.askGuard(ctx, t)
	before := sub.target.declared // It is nil if the subscription has yet to begin.
	if access.Denied(err) || before == nil {
		return err
	}
	if t.declared != before && (err != nil || !t.declared.row.Equal(before.row)) {
		sub.client.End(sub, &wire.Error{Code: wire.CodeDraining, Message: "the stream's settings have changed", Retry: wire.Spread(time.Second)})
		return nil
	}
	sub.target = t
	sub.hold.SetActor(context.Background(), sub.client.Actor())
	return err
}

// Read implements [source.Subscription].
func (sub *subscription) Read(after hub.Position, _ int) (next []hub.Replayed, end bool, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), sub.streams.StoreTimeout)
	defer cancel()
	next, end, err = sub.readPage(ctx, after)
	if isUnknown(err) || errors.Is(err, &wire.Error{Code: wire.CodeHistoryGap}) {
		sub.client.End(sub, err)
	}
	if err == nil && len(next) > 0 {
		err = sub.hold.After(ctx, sub.hold.Ticket())
		sub.AccessChanged()
	}
	if err != nil { // The hub reads again, unless the subscription has ended.
		return nil, false, err
	}
	return next, end, nil
}

func (sub *subscription) readPage(ctx context.Context, after hub.Position) (next []hub.Replayed, end bool, err error) {
	t := sub.target
	epoch, parts := parseTag(after.Tag)
	page, err := t.streams.Store.Read(ctx, t.logName(), stream.Position{Offset: after.Offset, Epoch: epoch}, replayEntries)
	switch {
	case errors.Is(err, stream.ErrGap):
		return nil, false, t.explainGap(ctx)
	case err != nil:
		return nil, false, t.readFailed(err)
	case len(page.Entries) == 0: // The stream may have expired, which leaves no entry.
		_, err = t.current(ctx)
		return nil, true, err
	}
	for _, e := range page.Entries {
		s, data, err := decode(e.Data)
		if err != nil {
			return nil, false, t.readFailed(err)
		}
		if s.phase == deleted || s.start != sub.start {
			return nil, false, errUnknown()
		}
		m := message{channel: sub.channel, offset: e.Offset, state: s, data: data, behind: e.Offset < page.Head.Offset}
		next = append(next, m.replay(epoch, parts)...)
		parts = 0
	}
	return next, page.Ends(after.Offset), nil
}

// End implements [source.Subscription].
func (sub *subscription) End(later func()) {
	sub.leave(ended)
	sub.dropHold()
	if later != nil {
		later()
	}
}

// leave gives back all but the hold. It runs in the lane.
func (sub *subscription) leave(next standing) {
	sub.mu.Lock()
	sub.standing = next
	sub.mu.Unlock()
	if sub.feed == nil {
		return
	}
	// The connection leaves first, because the feed no longer asks its hold afterwards.
	sub.client.Conn().Leave(sub.channel)
	sub.feed.removeGuarded(sub)
	sub.streams.feeds.release(sub.feed)
	sub.feed = nil
	sub.streams.stats.readers.Add(-1)
}

func (sub *subscription) dropHold() {
	sub.mu.Lock()
	hold := sub.hold
	sub.hold = nil
	sub.mu.Unlock()
	hold.Release()
}

func (sub *subscription) is(s standing) bool {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	return sub.standing == s
}

// AccessChanged implements [rowguard.Watcher]. An undecided subscription stays, and its data waits.
func (sub *subscription) AccessChanged() {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	switch answer := sub.hold.Answer(); {
	case rowguard.Undecided(answer):
	case sub.standing == admitted && answer != nil:
		sub.cutLocked(answer)
	case sub.standing == standby && !access.Denied(answer):
		sub.reviewLocked()
	}
}

// revoke stops the delivery before it returns, unless the subscription has another hold by now.
func (sub *subscription) revoke(hold *rowguard.Hold, why error) {
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.hold == hold && sub.standing == admitted {
		sub.cutLocked(why)
	}
}

func (sub *subscription) cutLocked(why error) {
	sub.standing = cut
	sub.why = why
	sub.client.Conn().Leave(sub.channel)
	sub.reviewLocked()
}

func (sub *subscription) reviewLocked() {
	if !sub.reviewing {
		sub.reviewing = sub.client.Later(sub, sub.review)
	}
}

// review tells the client what has become of its access. It runs in the lane.
func (sub *subscription) review() {
	sub.mu.Lock()
	now, why := sub.standing, sub.why
	sub.reviewing = false
	sub.mu.Unlock()
	switch answer := sub.hold.Answer(); {
	case now == cut:
		sub.client.End(sub, sub.rejected(why))
	case now != standby || access.Denied(answer) || rowguard.Undecided(answer):
	case answer != nil:
		sub.client.End(sub, answer)
	default:
		sub.client.Say(wire.Reply{Type: wire.TypeGranted, SID: sub.sid, Channel: sub.channel})
	}
}

// rejected returns the error for the session. If it is the row guard's denial, and the client has
// asked for that, the subscription goes into standby first.
func (sub *subscription) rejected(err error) error {
	if !sub.wantsStandby || !rowguard.Denied(err) {
		return err
	}
	sub.leave(standby)
	sub.AccessChanged() // Access may be back already.
	return &rejection.Standby{Err: err}
}
