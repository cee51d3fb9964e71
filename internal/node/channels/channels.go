// Package channels has the declared channels of a node: publishing, histories, rosters, and the
// subscriptions of clients. It is a [source.Source].
//
// # Publishing
//
// There is one way onto a channel, for clients, HTTP and the application alike. A message on a
// channel without history is queued for every subscriber on this node before the publisher is
// answered. On a channel with history it is appended to the channel's log; the node's own follower
// of that log delivers it, in the order of the log, whoever appended it. A message that a queue
// could never hold is refused before anybody gets it.
//
// Between several nodes every channel has a log. That of a channel without history is short: it
// gives all nodes one order, and what a node could not read in time is told as skipped.
//
// # Histories
//
// The node follows a log while it has subscribers here. It watches the log first and reads its end
// second, so it misses no entry. While the store is away, subscribing and publishing are refused.
//
// # Rosters
//
// A roster's changes are published under its lock, so differences leave in the order of their
// versions, and at most every tenth of a second. A member whose connection was lost stays for the
// grace.
package channels

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/internal/node/webhooks"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Policy says what happens to a message for a subscriber that is too slow.
type Policy string

// The policies.
const (
	// DropNewest drops what does not fit, and closes with 1013 after Limits.DroppedFrames without
	// having caught up. It is the default.
	DropNewest Policy = "drop-newest"
	// DropOldest drops the oldest waiting message of the channel.
	DropOldest Policy = "drop-oldest"
	// Disconnect closes the connection with 1013.
	Disconnect Policy = "disconnect"
	// CatchUp stops live delivery to the subscriber and replays from the history what it missed, as
	// soon as it has read what waits for it. It is the default of channels with history.
	CatchUp Policy = "catch-up"
	// Latest keeps only the newest message of each key.
	Latest Policy = "latest"
)

func (p Policy) hub() hub.Policy {
	switch p {
	case DropOldest:
		return hub.DropOldest
	case Disconnect:
		return hub.Disconnect
	case CatchUp:
		return hub.CatchUp
	case Latest:
		return hub.Latest
	}
	return hub.DropNewest
}

// Options declares channels. The public tidewire.ChannelOptions documents its fields.
type Options struct {
	Guard         access.Guard
	Write         bool
	Row           *access.RowGuard
	Incoming      func(ctx context.Context, m *Incoming) error
	State         func(ctx context.Context, a access.Access) (any, error)
	Presence      bool
	PresenceData  func(ctx context.Context, a access.Access) (any, error)
	Policy        Policy
	History       *History
	FlushInterval time.Duration
	Webhooks      []webhooks.Type
}

// declared is a declaration of channels.
type declared struct {
	Options
	pattern  string
	guard    access.Declared
	webhooks webhooks.Wants
	hooks    budget.Line    // calls of Incoming and State in progress
	row      *rowguard.Rule // nil without Row
}

// Config is what [Channels] need. All of it is required, but for Shared, Nodes and Webhooks.
type Config struct {
	Hub      *hub.Hub
	Streams  stream.Store
	Shared   stream.Store // what the nodes of a cluster have in common; nil if this one is alone
	Nodes    Nodes        // nil if this one is alone
	Gate     *access.Gate
	Dialects dialect.Table
	Logger   *slog.Logger
	Webhooks *webhooks.Service

	PerConnection  int // subscriptions
	QueueBytes     int // of a connection in the hub
	CommandTimeout time.Duration
	PresenceGrace  time.Duration // negative: none
	PresenceTTL    time.Duration
	PresenceBytes  int // of the data that the server sets for a member; zero means no limit
}

// Channels are the channels of a node. Their methods may be called from any goroutine.
type Channels struct {
	Config
	// Rows has the row guards of the node and their ledger, which are nil without a database.
	Rows keyreuse.Link
	// Latency times publications. It may be nil, and is set before Run.
	Latency *latency.Histogram

	rules     *access.Rules[*declared]
	rooms     rooms
	histories histories
	held      heldQueues
	atStore   budget.Line // commands that wait for the store of histories

	idPrefix   string // of messages: random, since ids must not repeat after a restart
	messageIDs atomic.Uint64
	stats      counters
	complained atomic.Int64 // when the last line about the store was logged
}

// Stats counts what the hub does not.
type Stats struct {
	Rooms           int    // rosters
	RosterFrames    uint64 // differences published
	Unrecovered     uint64 // positions that a history did not continue
	HistoryFailures uint64 // of the store
}

type counters struct{ rosterFrames, unrecovered, historyFailures atomic.Uint64 }

// New returns channels of which none is declared. It starts nothing: see [Channels.Run].
func New(c Config) *Channels {
	cs := &Channels{Config: c, rules: access.NewRules[*declared]("channel", c.Logger), idPrefix: "m-" + rand.Text()[:13] + "-"}
	cs.rooms.init(cs)
	cs.held.init(cs)
	cs.Rows.RuleOf = cs.rowRuleOf
	cs.initKeeper()
	cs.histories.channels = cs
	return cs
}

// Stats returns the numbers of this moment.
func (cs *Channels) Stats() Stats {
	return Stats{
		cs.rooms.count(), cs.stats.rosterFrames.Load(), cs.stats.unrecovered.Load(), cs.stats.historyFailures.Load(),
	}
}

// Run does what rosters need from time to time, until ctx ends.
func (cs *Channels) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if cs.Shared != nil {
		tasks.Go(func() { cs.rooms.tell(ctx) })
	}
	cs.rooms.run(ctx)
}

// Stop ends the graces, so that nobody is left in a roster, and every timer.
func (cs *Channels) Stop() {
	cs.rooms.stop()
	cs.held.close()
}

// Declare declares the channels that match a pattern: see [access.Rules].
func (cs *Channels) Declare(pattern string, opts Options) error {
	if opts.State != nil && opts.History == nil {
		return wire.Errorf(wire.CodeConfigInvalid, "channel %q: state needs a history, which holds the messages published while it is read", pattern)
	}
	if opts.PresenceData != nil && !opts.Presence {
		return wire.Errorf(wire.CodeConfigInvalid, "channel %q: PresenceData needs Presence", pattern)
	}
	if opts.History != nil {
		if opts.History.TTL > maxTTL {
			return wire.Errorf(wire.CodeConfigInvalid, "channel %q: the ttl of a history is at most %.0fh, which is a hundred years", pattern, maxTTL.Hours())
		}
		opts.History = new(opts.History.withDefaults())
	}
	if opts.FlushInterval < 0 || opts.FlushInterval > time.Second {
		return wire.Errorf(wire.CodeConfigInvalid, "channel %q: flush_interval is %s; it must be between 0 and 1s", pattern, opts.FlushInterval)
	}
	switch opts.Policy {
	case "":
		opts.Policy = DropNewest
		if opts.History != nil {
			opts.Policy = CatchUp
		}
	case DropNewest, DropOldest, Disconnect:
	case CatchUp:
		if opts.History == nil {
			return wire.Errorf(wire.CodeConfigInvalid, "channel %q: the policy catch-up needs a history to catch up from", pattern)
		}
	case Latest:
		if opts.History != nil {
			return wire.Errorf(wire.CodeConfigInvalid, "channel %q: the policy latest leaves messages out, and a history promises them all", pattern)
		}
	default:
		return wire.Errorf(wire.CodeConfigInvalid, "channel %q: unknown policy %q", pattern, opts.Policy)
	}
	wants, err := cs.Webhooks.ParseChannel(opts.Webhooks, opts.Presence)
	if err != nil {
		return wire.Errorf(wire.CodeConfigInvalid, "channel %q: webhooks %v", pattern, err)
	}
	row, err := cs.declareRow(pattern, opts)
	if err != nil {
		return err
	}
	guard := opts.Guard.ForWrites(opts.Write || opts.Row != nil || opts.Incoming != nil)
	err = cs.rules.Declare(pattern, &declared{Options: opts, pattern: pattern, row: row, guard: access.Declared{Guard: guard}, webhooks: wants})
	if err == nil && len(opts.Webhooks) > 0 {
		cs.Webhooks.Enable()
	}
	return err
}

// allow asks the guard of a channel.
func (cs *Channels) allow(ctx context.Context, actor access.Actor, channel string, actions ...access.Action) (*declared, error) {
	o, params, ok := cs.rules.Match(channel)
	if !ok {
		return nil, cs.rules.Undeclared()
	}
	return o, cs.Gate.Ask(ctx, &o.guard, "channel", access.Access{Actor: actor, Channel: channel, Params: params}, actions...)
}

// Key implements [source.Source].
func (cs *Channels) Key(c wire.Command) (string, bool) {
	return c.Channel, c.Query == "" && c.Type != wire.TypeReach
}

// Limit implements [source.Source].
func (cs *Channels) Limit() int { return cs.PerConnection }

// Do implements [source.Source].
func (cs *Channels) Do(cl source.Client, s source.Subscription, c wire.Command) error {
	sub, _ := s.(*subscription)
	switch c.Type {
	case wire.TypePublish:
		return cs.publishFor(cl, sub, c)
	case wire.TypePresence:
		return sub.updatePresence(c)
	case wire.TypeState:
		return sub.setState(c)
	}
	return wire.Errorf(wire.CodeProtocolVersion, "unknown message type")
}
