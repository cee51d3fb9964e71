package channels

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// History is what a channel keeps of its messages, so that a client that was away, or too slow,
// gets what it missed. The public tidewire.History documents its fields.
type History struct {
	Size      int
	TTL       time.Duration
	Bytes     int64
	AckWindow int
}

// maxTTL leaves room for what stores add to an age.
const maxTTL = 100 * 365 * 24 * time.Hour

func (h History) withDefaults() History {
	if h.Size <= 0 {
		h.Size = 100
	}
	if h.TTL <= 0 {
		h.TTL = time.Hour
	}
	if h.Bytes <= 0 {
		h.Bytes = 4 << 20
	}
	if h.AckWindow <= 0 {
		h.AckWindow = 64
	}
	return h
}

func (h *History) retention() stream.Retention {
	return stream.Retention{Count: h.Size, Age: h.TTL, Bytes: h.Bytes}
}

func logName(channel string) string { return "channel/" + channel }

// What the nodes of a cluster keep of a channel without history.
func liveName(channel string) string { return "live/" + channel }

var liveRetention = stream.Retention{Count: 64, Age: 10 * time.Second}

// toStore takes a place among the commands that wait for the store. The caller calls done when it
// has an answer.
func (cs *Channels) toStore() (done func(), err error) {
	done, ok := cs.Gate.Waits.Enter(&cs.atStore, false)
	if !ok {
		return nil, &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "too many commands are waiting for the history store", Retry: wire.Spread(wire.RetryLater)}
	}
	return done, nil
}

// complaints is the least time between two lines about the store: when it is away, every command
// fails.
const complaints = 10 * time.Second

// storeFailed notes a failure of the store.
func (cs *Channels) storeFailed(channel string, err error) {
	failures := cs.stats.historyFailures.Add(1)
	now, last := time.Now().UnixNano(), cs.complained.Load()
	if now-last >= int64(complaints) && cs.complained.CompareAndSwap(last, now) {
		cs.Logger.Error("history store failed", "channel", channel, "error", err, "failures", failures)
	}
}

func (cs *Channels) storeError(channel string, err error) error {
	cs.storeFailed(channel, err)
	return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the history store is unavailable", Retry: wire.RetryLater, Err: err}
}

// histories are the followers of the logs to which somebody on this node listens.
type histories struct {
	channels *Channels

	mu sync.Mutex // guards below
	m  map[string]*follower
}

// follower publishes each entry of a channel's log to the subscribers here, whoever appended it.
type follower struct {
	channels *Channels
	channel  string
	policy   hub.Policy
	flush    time.Duration
	live     bool // the channel has no history
	refs     int  // guarded by histories.mu
	stop     func()

	stopped chan struct{} // closed when it follows no more

	ready chan struct{} // closed when err and stop are set
	err   error

	mu sync.Mutex // guards at, cleared, latest and previous
	at stream.Position
	// The entries up to here have passed the barrier of a row guard, for all subscribers that are
	// not held back.
	cleared stream.Position
	// When the newest known entry was appended, and the same as of the last change of epoch.
	latest, previous time.Time

	// Owned by deliverLive: when the newest entry was appended, and where and when the newest one
	// was before the epoch changed last.
	newest, hadAt time.Time
	had           uint64
}

// acquire begins to follow a channel's log, if nobody does. From its return on every append reaches
// the hub.
func (hs *histories) acquire(ctx context.Context, channel string, o *declared) (*follower, error) {
	hs.mu.Lock()
	f := hs.m[channel]
	for f != nil && f.refs == 0 { // no two follow one log
		hs.mu.Unlock()
		<-f.stopped
		hs.mu.Lock()
		f = hs.m[channel]
	}
	if f != nil && (f.policy != o.Policy.hub() || f.flush != o.FlushInterval || f.live != (o.History == nil)) {
		hs.mu.Unlock()
		return nil, errRedeclared() // its subscribers are about to leave
	}
	first := f == nil
	if first {
		f = &follower{
			channels: hs.channels, channel: channel, policy: o.Policy.hub(), flush: o.FlushInterval, live: o.History == nil,
			ready: make(chan struct{}), stopped: make(chan struct{}),
		}
		if hs.m == nil {
			hs.m = map[string]*follower{}
		}
		hs.m[channel] = f
	}
	f.refs++
	hs.mu.Unlock()
	if first {
		f.err = f.open(ctx)
		close(f.ready)
	}
	<-f.ready
	if f.err != nil {
		hs.release(f)
		return nil, f.err
	}
	return f, nil
}

func (f *follower) open(ctx context.Context) error {
	store, name := f.channels.Streams, logName(f.channel)
	if f.live {
		store, name = f.channels.Shared, liveName(f.channel)
	}
	stop, err := store.Watch(name, f.entry)
	if err != nil {
		return err
	}
	head, err := store.Head(ctx, name)
	if err != nil {
		stop()
		return err
	}
	f.stop = stop
	var latest time.Time
	if !f.live && head.Offset >= head.First {
		if latest, err = f.timeAt(ctx, head.Epoch, head.Offset); err != nil {
			latest = time.Now() // an estimate is no reason to reject the subscription
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.at.Epoch == "" { // no entry has come meanwhile
		f.at, f.latest = head.Position, latest
	}
	return nil
}

func (hs *histories) release(f *follower) {
	if f == nil {
		return
	}
	hs.mu.Lock()
	f.refs--
	last := f.refs == 0
	hs.mu.Unlock()
	if !last {
		return
	}
	if f.stop != nil {
		f.stop() // which may wait for an entry that is being published
	}
	hs.mu.Lock()
	defer hs.mu.Unlock()
	delete(hs.m, f.channel)
	close(f.stopped)
}

// entry publishes one entry of the log. It is called in the order of the offsets.
func (f *follower) entry(epoch string, e stream.Entry) {
	f.mu.Lock()
	before := f.at
	if before.Epoch != epoch {
		f.previous = f.latest
	}
	if e.Time.After(f.latest) {
		f.latest = e.Time
	}
	f.at = stream.Position{Offset: e.Offset, Epoch: epoch}
	f.mu.Unlock()
	if f.live {
		f.deliverLive(before, epoch, e)
		return
	}
	rewound := before.Epoch != epoch && before.Epoch != ""
	if q := f.channels.held.of(f.channel); q != nil {
		q.put(f.heldEntry(epoch, e, rewound))
		return
	}
	f.deliverLogged(epoch, e, rewound)
}

// deliverLogged publishes an entry of a history. rewound means that it begins a new epoch.
func (f *follower) deliverLogged(epoch string, e stream.Entry, rewound bool) {
	cs, r := f.channels, wire.Record(e.Data)
	if rewound {
		cs.Hub.Rewind(f.channel)
	}
	if !cs.deliverable(f.channel, r) {
		cs.Logger.Warn("message not delivered: it is larger than a connection may queue", "channel", f.channel, "offset", e.Offset)
		cs.Hub.Rewind(f.channel) // the replay tells each member
		return
	}
	how := hub.Message{Policy: f.policy, Tag: epoch, FlushInterval: f.flush}
	if r.Quiet() {
		how.Instead = noteFor(f.channel, e.Offset, r)
	}
	cs.deliverChecked(dialect.Logged(f.channel, e.Offset, r), how)
}

// deliverLive publishes an entry of a channel without history. What is missing before it is told.
func (f *follower) deliverLive(before stream.Position, epoch string, e stream.Entry) {
	cs, r := f.channels, wire.Record(e.Data)
	switch {
	case before.Epoch == "": // the first
	case before.Epoch != epoch:
		f.skipped(0) // nobody knows how many
		f.had, f.hadAt = before.Offset, f.newest
	case e.Offset > before.Offset+1:
		f.skipped(e.Offset - before.Offset - 1)
	}
	f.newest = e.Time
	// A store that goes on with what it had, after a restart or a failover, gives that once more.
	if age := f.hadAt.Sub(e.Time); e.Offset <= f.had && age >= 0 && age <= liveRetention.Age {
		return
	}
	p, err := r.Publication(f.channel)
	if err != nil || !cs.deliverable(f.channel, r) {
		cs.Logger.Warn("message not delivered: it cannot be read, or is larger than a connection may queue", "channel", f.channel, "error", err)
		return
	}
	how := hub.Message{Policy: f.policy, Key: p.Key, FlushInterval: f.flush}
	if r.Quiet() && p.From != nil {
		how.Instead = func(c *hub.Conn) []byte {
			if cl, ok := c.Handler().(source.Client); ok && publishedBy(cl, p) {
				return []byte{}
			}
			return nil
		}
	}
	if err := cs.deliverLive(dialect.Live(p), how, p.From); err != nil { // the size was checked
		cs.Logger.Error("message not delivered", "channel", f.channel, "error", err)
	}
}

// skipped tells the subscribers here what this node has missed.
func (f *follower) skipped(count uint64) {
	f.channels.held.of(f.channel).put(delivery{send: func() { f.channels.tellSkipped(f.channel, count) }})
}

// noteFor gives the session that published a message the note that it was published, in the place
// of the message, so that it too sees every offset.
func noteFor(channel string, offset uint64, r wire.Record) func(*hub.Conn) []byte {
	p, err := r.Publication(channel)
	if err != nil || p.From == nil {
		return nil
	}
	return func(c *hub.Conn) []byte {
		if cl, ok := c.Handler().(source.Client); ok && publishedBy(cl, p) {
			return cl.Encode(ownNote(p, channel, offset))
		}
		return nil
	}
}

// publishedBy reports whether a client has published a message: by itself, or for one of the pages
// that share its connection.
func publishedBy(cl source.Client, p wire.Publication) bool {
	id, _ := cl.Identity()
	return p.From != nil && (p.From.Session == id || strings.HasPrefix(p.From.Session, id+"."))
}

func ownNote(p wire.Publication, channel string, offset uint64) wire.Reply {
	return wire.Reply{Type: wire.TypePublished, ID: p.ID, Channel: channel, Offset: &offset}
}

// Message is one message of a channel's history.
type Message struct {
	Offset uint64    `json:"offset"`
	Time   time.Time `json:"time"`
	wire.Publication
}

// HistoryPage is a run of messages.
type HistoryPage struct {
	// Messages follow the position that was asked for, without a gap.
	Messages []Message
	// Offset and Epoch are the position of the newest message of the channel, First is the offset
	// of the oldest that is kept.
	Offset uint64
	Epoch  string
	First  uint64
}

// HistorySince says what to read of a history.
type HistorySince struct {
	// Last is the number of newest messages to read. Zero means that Offset and Epoch say what to
	// read: what follows them.
	Last   int
	Offset uint64
	Epoch  string
}

// MaxHistoryPage is how many messages one page has at most.
const MaxHistoryPage = 1000

// History reads the history of a channel, on behalf of the application. The error is HISTORY_GAP if
// it does not continue the position: the page then has the position of the newest message.
func (cs *Channels) History(ctx context.Context, channel string, since HistorySince, limit int) (HistoryPage, error) {
	if !wire.ValidChannel(channel) {
		return HistoryPage{}, wire.Errorf(wire.CodeChannelInvalid, "malformed channel name")
	}
	if o, _, ok := cs.rules.Match(channel); !ok || o.History == nil {
		return HistoryPage{}, errNoHistory()
	}
	if limit <= 0 || limit > MaxHistoryPage {
		limit = MaxHistoryPage
	}
	var page stream.Page
	var err error
	if since.Last > 0 {
		page, err = stream.Last(ctx, cs.Streams, logName(channel), min(since.Last, limit))
	} else {
		page, err = cs.Streams.Read(ctx, logName(channel), stream.Position{Offset: since.Offset, Epoch: since.Epoch}, limit)
	}
	out := HistoryPage{Offset: page.Head.Offset, Epoch: page.Head.Epoch, First: page.Head.First}
	switch {
	case errors.Is(err, stream.ErrGap):
		return out, out.gap()
	case err != nil:
		return out, cs.storeError(channel, err)
	}
	for _, e := range page.Entries {
		p, err := wire.Record(e.Data).Publication(channel)
		if err != nil {
			return out, cs.storeError(channel, err)
		}
		out.Messages = append(out.Messages, Message{e.Offset, e.Time, p})
	}
	return out, nil
}

// Acks is how far the subscribers of a channel that acknowledge have come, on this node.
type Acks struct {
	// Offset is the channel's newest message, Lowest the lowest offset that all have acknowledged;
	// it is Offset if nobody acknowledges.
	Offset uint64 `json:"offset"`
	Lowest uint64 `json:"lowest"`
	// Subscribers are those that acknowledge.
	Subscribers []AckState `json:"subscribers"`
}

// AckState is how far one subscriber has come.
type AckState struct {
	Session string `json:"session"`
	Actor   string `json:"actor,omitempty"`
	Acked   uint64 `json:"acked"`
	// Pending is the number of messages up to the newest that it has not acknowledged.
	Pending uint64 `json:"pending"`
	// Slow means that an acknowledgement is late or that the subscriber has as many outstanding as
	// it may; Behind that it gets what it missed from the history.
	Slow   bool `json:"slow"`
	Behind bool `json:"behind"`
}

// Acks returns how far the subscribers of a channel have come that asked to acknowledge.
func (cs *Channels) Acks(ctx context.Context, channel string) (Acks, error) {
	page, err := cs.History(ctx, channel, HistorySince{Offset: math.MaxUint64}, 1)
	if err != nil && !errors.Is(err, &wire.Error{Code: wire.CodeHistoryGap}) {
		return Acks{}, err
	}
	a := Acks{Offset: page.Offset, Lowest: page.Offset, Subscribers: []AckState{}}
	cs.Hub.Positions(channel, func(c *hub.Conn, p hub.Position) {
		cl, ok := c.Handler().(source.Client)
		if !ok || p.Window == 0 {
			return
		}
		st := AckState{Actor: cl.Actor().ID, Acked: p.Acked, Slow: p.Slow || p.Outstanding >= uint64(p.Window), Behind: p.Behind}
		st.Session, _ = cl.Identity()
		if a.Offset > p.Acked {
			st.Pending = a.Offset - p.Acked
		}
		a.Lowest = min(a.Lowest, p.Acked)
		a.Subscribers = append(a.Subscribers, st)
	})
	return a, nil
}
