package endpoints

import (
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

const (
	maxPerConnection = 256
	// These estimate the memory of a subscription, and of each hash in it.
	subscriptionBytes, hashBytes = 500, 64
	// Name stands for a ticket where subscriptions are listed by their query.
	Name = "(ticket)"
)

// state says where a subscription is. It only moves forward, and may skip any state.
type state uint8

const (
	arriving state = iota // The matcher has not seen it.
	waiting               // No change has concerned it.
	// In the next three it waits for its turn, and each goes before the one above it.
	dueUnsure // It has expired, or may have missed a change, as after a restart.
	dueWide   // A row has changed in a table that it follows whole, or one whose key is unknown.
	dueByKey  // A row with one of its keys has changed.
	ended
)

func (s state) isDue() bool { return dueUnsure <= s && s <= dueByKey }

// cause says why a subscription is due: rows with a hash on a path have changed. The hash is zero
// if it is not known. The zero value stands for the timer.
type cause struct {
	path *path
	hash uint32
}

// String returns the name of the changed table, or "timer".
func (c cause) String() string {
	if c.path == nil {
		return "timer"
	}
	return c.path.table().String()
}

// subscription waits for the first change that concerns a ticket.
type subscription struct {
	service *Service
	client  source.Client
	sid     string
	route   atomic.Uint32 // that of its ticket; set by Begin
	bytes   int           // its part of the service's waitingBytes; owned by its lane

	// Set by Begin, and then owned by the matcher.
	state      state
	ticket     ticketID
	isWatcher  bool // Its page has acted, and only waits for news: see watch.go.
	arrival    arrival
	took       time.Duration // by the ticket's request
	hasOwnCost bool          // Its signal costs that time, and not its route's.
	isHidden   bool          // Its page is out of the user's sight.
	// These are set when it becomes due.
	cause cause
	dueAt instant
	lane  *lane
	line  lineID
	// knowsQueue means that its page has been told that it waits for its turn.
	knowsQueue bool
	// since is the first stamp of a change that the response may lack.
	since, expires instant
	watches        []watch // until it has postings
	postings       []posting
	ownWrites      map[row.Name]ownWrite
}

// arrival says how a ticket has reached the node.
type arrival struct {
	at instant
	// after is the last signal that the page had from this node before its request, or zero.
	after instant
	// held is for how long the page itself has delayed the request after its signal.
	held time.Duration
	// travelled is the time from the ticket's issue, through the backend and the page, until then.
	travelled time.Duration
}

// Key implements [source.Source]. Each sid is a subscription of its own, since the tabs that share
// a connection may hold the same ticket.
func (s *Service) Key(c wire.Command) (string, bool) {
	if c.Type != wire.TypeSubscribe || c.Ticket == "" {
		return "", false
	}
	return fmt.Sprintf("%s\x00%s %08x", Name, c.SID, crc32.ChecksumIEEE([]byte(c.Ticket))), true
}

// Limit implements [source.Source].
func (s *Service) Limit() int { return maxPerConnection }

// Subscribe implements [source.Source].
func (s *Service) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	s.noteUse()
	s.counts.subscriptions.Add(1)
	return &subscription{service: s, client: cl, sid: c.SID}, nil
}

// Do implements [source.Source].
func (s *Service) Do(source.Client, source.Subscription, wire.Command) error {
	return wire.Errorf(wire.CodeDataInvalid, "a ticket can only be subscribed to")
}

// Begin implements [source.Subscription]. The client gets no acknowledgement.
func (sub *subscription) Begin(c wire.Command) error {
	s := sub.service
	t := s.sealer.open(c.Ticket)
	if t.isOfOtherRelease {
		t = s.clock.ticket(0)
		t.expires = t.issued.add(otherReleaseLife)
	}
	sub.bytes = subscriptionBytes * (1 + len(t.ownWrites))
	for _, w := range t.watches {
		sub.bytes += hashBytes * len(w.hashes)
	}
	waiting := s.counts.waitingBytes.Add(int64(sub.bytes)) // End follows a refusal too.
	if waiting > int64(s.WaitingBytes) {
		return wire.Errorf(wire.CodeSubscriptionLimit, "the node's memory for waiting tickets is full")
	}
	sub.took = t.cost()
	sub.isHidden = c.Hidden
	sub.arrival = arrival{
		at:        s.clock.now(),
		held:      time.Duration(min(c.HeldMs, uint32(turnLife.Milliseconds()))) * time.Millisecond,
		travelled: min(max(0, time.Since(time.UnixMicro(t.issuedUnix))), turnLife),
	}
	sub.ticket = t.id()
	sub.isWatcher = t.isWatch
	s.clock.adopt(&t)
	sub.since = t.began
	// The response has all changes up to a signal that the page had before it fetched, including
	// the one that caused the refetch. That is not so if the ticket is older, as a cached one may
	// be.
	if signalled, ok := s.clock.parse(c.After); ok && signalled < t.issued {
		sub.since = max(t.began, signalled+1)
		sub.arrival.after = signalled
	}
	sub.route.Store(t.route)
	sub.expires, sub.watches, sub.ownWrites = t.expires, t.watches, t.ownWrites
	s.inbox.arrive(sub)
	return nil
}

// signal ends the subscription, and tells its client to refetch.
func (sub *subscription) signal(now instant) {
	at := sub.service.clock.format(now)
	changed := wire.Reply{Type: wire.TypeChanged, SID: sub.sid, ChangedAt: at}
	if sub.service.TellsCauses {
		changed.Cause = sub.cause.String()
	}
	sub.finish(changed)
}

func (sub *subscription) finish(last wire.Reply) {
	sub.client.Later(sub, func() { sub.client.Finish(sub, last) }) // A closing connection ends it.
}

// tell sends a message of a type that leaves the subscription open.
func (sub *subscription) tell(messageType string) {
	sub.client.Later(sub, func() {
		if sub.client.Holds(sub) {
			sub.client.Say(wire.Reply{Type: messageType, For: sub.sid})
		}
	})
}

// meet returns the first of some changes of a table that puts sub into a due state, or nil.
// Doubtful changes may form a loop, so they do that only once in [clockLife] for a connection. In
// between, each makes the subscription expire within [timedLife].
func (sub *subscription) meet(table row.Name, changes []*change, due state) *change {
	written, doubts := sub.ownWrites[table], sub.service.doubts
	for _, c := range changes {
		if due == dueWide && c.Op == feed.Invalidate {
			continue // It names no row, so it only makes the subscription unsure.
		}
		last, hasDoubted := doubts[sub.client]
		switch origin := written.originOf(c); {
		case origin == foreign:
			return c
		case origin == doubtful && (!hasDoubted || last == c.batch.stamp):
			doubts[sub.client] = c.batch.stamp
			return c
		case origin == doubtful:
			sub.expires = min(sub.expires, c.batch.stamp.add(timedLife))
		}
	}
	return nil
}

// End implements [source.Subscription].
func (sub *subscription) End(later func()) {
	sub.service.counts.subscriptions.Add(-1)
	sub.service.counts.waitingBytes.Add(-int64(sub.bytes))
	sub.service.inbox.leave(sub)
	if later != nil {
		later()
	}
}

// Label implements [source.Labelled].
func (sub *subscription) Label() string { return sub.service.Record.nameOf(sub.route.Load()) }

// Lane implements [source.Subscription].
func (*subscription) Lane() string { return Name }

// Channel implements [source.Subscription].
func (*subscription) Channel() string { return "" }

// Repeat implements [source.Subscription]. A page repeats its command when it is hidden or shown.
func (sub *subscription) Repeat(c wire.Command) error {
	sub.service.inbox.setHidden(sub, c.Hidden)
	return nil
}

// Recheck implements [source.Subscription]. The ticket is the permission.
func (*subscription) Recheck() error { return nil }

// Read implements [source.Subscription].
func (*subscription) Read(hub.Position, int) ([]hub.Replayed, bool, error) { return nil, true, nil }
