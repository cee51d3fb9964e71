package channels

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// PublishOptions are the optional parts of a publication.
type PublishOptions struct {
	// ID identifies the message to its receivers. Zero makes one. On a channel with history a
	// message whose ID was published by the application in the last minutes is not published again.
	ID string
	// Key says what the message replaces on a channel with the policy Latest.
	Key string
}

// Published is what became of a publication.
type Published struct {
	// ID is the message's.
	ID string `json:"id"`
	// Offset and Epoch are its position on a channel with history.
	Offset uint64 `json:"offset,omitempty"`
	Epoch  string `json:"epoch,omitempty"`
	// Duplicate is true if it had been published before, at that position.
	Duplicate bool `json:"duplicate,omitempty"`
}

// Publish sends a message on behalf of the application: no guard is asked, but the channel must be
// declared. data is encoded as JSON; a [json.RawMessage] is taken as it is.
func (cs *Channels) Publish(ctx context.Context, channel string, data any, opts PublishOptions) (Published, error) {
	if err := ctx.Err(); err != nil {
		return Published{}, err
	}
	raw, err := encodeData(data)
	switch {
	case err != nil:
		return Published{}, err
	case !wire.ValidChannel(channel):
		return Published{}, wire.Errorf(wire.CodeChannelInvalid, "malformed channel name")
	}
	if err := wire.CheckIDAndKey(opts.ID, opts.Key); err != nil {
		return Published{}, wire.Errorf(wire.CodeDataInvalid, "%v", err)
	}
	o, _, ok := cs.rules.Match(channel)
	if !ok {
		return Published{}, cs.rules.Undeclared()
	}
	if err := cs.rowGuards().CheckKey(o.row, channel); err != nil {
		return Published{}, err
	}
	p := publication{Publication: wire.Publication{Channel: channel, ID: opts.ID, Key: opts.Key, Data: raw}}
	if opts.ID != "" {
		p.once = "b/" + opts.ID
	}
	return cs.publish(ctx, p, o)
}

func encodeData(data any) (json.RawMessage, error) {
	raw, err := wire.Marshal(data)
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeDataInvalid, Message: "data cannot be encoded as JSON", Err: err}
	}
	if err := wire.CheckShape(raw); err != nil {
		return nil, wire.Errorf(wire.CodeDataInvalid, "data %v", err)
	}
	return raw, nil
}

// publishFor publishes for a client. s is its subscription to the channel, or nil.
func (cs *Channels) publishFor(cl source.Client, s *subscription, c wire.Command) error {
	o, err := cs.allow(context.Background(), cl.Actor(), c.Channel, access.Publish)
	if err == nil {
		err = cs.allowRowWrite(cl, s, o, c.Channel)
	}
	if err != nil {
		return err
	}
	session, _ := cl.Identity()
	if c.Tab != "" {
		session += "." + c.Tab
	}
	p := publication{Publication: wire.Publication{
		Channel: c.Channel, ID: c.ID, Key: c.Key, Data: c.Data, From: &wire.From{Actor: cl.Actor().ID, Session: session},
	}}
	p.client = cl.Share()
	if c.Echo != nil && !*c.Echo {
		p.quietFor = cl.Conn()
	}
	if c.ID != "" {
		p.once = "s/" + session + "/" + c.ID // a client that repeats it after a lost answer is the same session
	}
	var done Published
	handled, err := cs.intercept(o, cl.Actor(), &p.Publication)
	if err == nil && !handled {
		done, err = cs.publish(context.Background(), p, o)
	}
	if err != nil || c.ID == "" {
		return err
	}
	reply := wire.Reply{Type: wire.TypePublished, ID: c.ID, Tab: c.Tab}
	if o.History != nil && !handled {
		reply.Channel = c.Channel
		reply = reply.At(done.Offset, done.Epoch)
	}
	cl.Say(reply)
	return nil
}

// publication is a checked message.
type publication struct {
	wire.Publication
	once     string    // by which the log knows it again, if not empty
	client   string    // whose share of the logs it takes; empty for the application
	quietFor *hub.Conn // does not get it, if not nil
}

// publish is the one way of a message onto a channel.
func (cs *Channels) publish(ctx context.Context, p publication, o *declared) (Published, error) {
	defer cs.Latency.Since(o.pattern, time.Now())
	if p.ID == "" {
		p.ID = cs.idPrefix + strconv.FormatUint(cs.messageIDs.Add(1), 16)
	}
	switch {
	case o.History != nil:
		a, err := cs.record(ctx, p, cs.Streams, logName(p.Channel), stream.AppendOptions{Retain: o.History.retention(), Lasting: true})
		cs.Rows.Ledger.NoteRetained(o.row, p.Channel) // An append that has failed may be kept too.
		return Published{p.ID, a.Offset, a.Epoch, a.Duplicate}, err
	case cs.Shared != nil:
		a, err := cs.record(ctx, p, cs.Shared, liveName(p.Channel), stream.AppendOptions{Retain: liveRetention})
		return Published{ID: p.ID, Duplicate: a.Duplicate}, err
	}
	m := dialect.Live(p.Publication)
	if !cs.queueable(len(m.Native())) {
		return Published{}, tooLarge(p)
	}
	err := cs.deliverLive(m, hub.Message{Policy: o.Policy.hub(), Key: p.Key, Except: p.quietFor, FlushInterval: o.FlushInterval}, p.From)
	return Published{ID: p.ID}, err
}

// record appends a publication to its channel's log. The follower of the log delivers it.
func (cs *Channels) record(ctx context.Context, p publication, store stream.Store, log string, opts stream.AppendOptions) (stream.Appended, error) {
	r := p.Record(p.quietFor != nil)
	if !cs.deliverable(p.Channel, r) {
		return stream.Appended{}, tooLarge(p)
	}
	done, err := cs.toStore()
	if err != nil {
		return stream.Appended{}, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, cs.CommandTimeout)
	defer cancel()
	opts.Key, opts.Client = p.once, p.client
	a, err := store.Append(ctx, log, r, opts)
	switch {
	case err == nil:
		return a, nil
	case errors.Is(err, stream.ErrInvalid):
		return a, tooLarge(p)
	}
	return a, cs.storeError(p.Channel, err)
}

func tooLarge(p publication) error {
	return wire.Errorf(wire.CodeMessageTooLarge, "the message has %d bytes, too many for limits.queue_bytes or for a history", len(p.Data))
}

// deliver queues a message for every subscriber on this node.
func (cs *Channels) deliver(m *dialect.Message, how hub.Message) error {
	how.Mask, how.Offset = getsMessages, m.Offset
	how.Encode = func(f hub.Form) []byte { return cs.Dialects[f].Message(m) }
	_, err := cs.Hub.Publish(m.Channel, how)
	return err
}

// deliverLive delivers a message that has no offset, or holds it for the barrier of a row guard.
// from is nil if a backend has published it.
func (cs *Channels) deliverLive(m *dialect.Message, how hub.Message, from *wire.From) error {
	q := cs.held.of(m.Channel)
	if q == nil {
		return cs.deliver(m, how)
	}
	q.put(delivery{
		send:    func() { cs.deliverChecked(m, how) },
		bytes:   len(m.Native()),
		guarded: from == nil,
		dropped: func(count uint64) { cs.tellSkipped(q.name, count) },
	})
	return nil
}

// deliverChecked is deliver for a message that is known to fit into every queue.
func (cs *Channels) deliverChecked(m *dialect.Message, how hub.Message) {
	if err := cs.deliver(m, how); err != nil {
		cs.Logger.Error("message not delivered", "channel", m.Channel, "offset", m.Offset, "error", err)
	}
}

// tellSkipped tells the subscribers here what this node has missed or dropped.
func (cs *Channels) tellSkipped(channel string, count uint64) {
	how := hub.Message{Mask: getsMessages, Policy: hub.DropNewest}
	if err := cs.Dialects.Publish(cs.Hub, channel, dialect.Raw(wire.Skipped(channel, count)), how); err != nil {
		cs.Logger.Error("notifying subscribers of missed messages failed", "channel", channel, "error", err)
	}
}

// queueable reports whether every connection can take a native message of n bytes. What is accepted
// is held against it before anybody gets it.
func (cs *Channels) queueable(n int) bool { return n+wire.AroundData <= cs.QueueBytes }

// deliverable reports whether every connection can take the message of a record. One that cannot be
// delivered may still be in a log: of a node with higher limits, or of this one when it had them.
func (cs *Channels) deliverable(channel string, r wire.Record) bool {
	return cs.queueable(len(r) + len(channel))
}
