package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// PublishOptions are the optional parts of a publication.
type PublishOptions struct {
	// ID identifies the message to its receivers; at most 64 bytes. If it is empty the client makes
	// one. On a channel with history a second message with the same id is ignored, if this client
	// publishes it within two minutes.
	ID string
	// Key is for channels with the policy latest, where a message replaces the one before with the
	// same key; at most 64 bytes.
	Key string
	// NoEcho keeps the message from this client's own subscription. Its position on a channel with
	// history moves all the same.
	NoEcho bool
	// NoWait makes Publish return when the message is sent, without waiting for the answer. A
	// refusal is only logged, and the message is lost if the connection is. Publish waits for its
	// turn within the frame rate, but for nothing else: without a connection, or while 256 others
	// wait for their turn, it returns [ErrNotSent] at once. So it may overtake concurrent calls.
	NoWait bool
	// RetryUnavailable retries after HISTORY_UNAVAILABLE with the same id, until the context ends
	// or the server might no longer deduplicate it. Later messages to the channel wait for it.
	RetryUnavailable bool
}

// Published says how a message was published.
type Published struct {
	// ID is the id of the message. It is empty with NoWait, unless [PublishOptions].ID was set.
	ID string
	// Position is where the message is in the log of a channel with history. It is zero on other
	// channels and with NoWait.
	Position
}

var (
	// errRepeat means that the connection ended before the answer. The message is sent again, since
	// the server recognises it.
	errRepeat = errors.New("client: to be repeated")
	errLost   = fmt.Errorf("%w: connection lost", ErrUncertain)
)

// logs are the channels that are known to have history.
type logs map[string]struct{}

func (l logs) note(channel string, has bool) {
	if !has {
		delete(l, channel)
		return
	}
	if _, known := l[channel]; !known && len(l) >= maxLogs {
		for other := range l { // any: without it a publication is not repeated, which is safe
			delete(l, other)
			break
		}
	}
	l[channel] = struct{}{}
}

// message is what one call of Publish sends.
type message struct {
	channel string
	id      string
	frame   []byte
	noWait  bool // no answer is wanted
	retry   bool // PublishOptions.RetryUnavailable

	admission

	// Guarded by Client.mu: when the message was first sent, and by which session.
	first   time.Time
	session string
	outage  error // the last HISTORY_UNAVAILABLE that was retried
}

// publication is one attempt to send a message, on one connection.
type publication struct {
	*message
	conn    *connection
	release func()       // gives back the place in Client.slots
	done    chan outcome // gets one element
	once    sync.Once
	repeats bool // an earlier attempt may have succeeded

	// Guarded by Client.mu.
	number uint64 // its place in the order of the connection
	sent   bool
	until  time.Duration // when it is given up, on the clock of patience
}

// outcome is how an attempt ended.
type outcome struct {
	at  Position
	err error
}

func (p *publication) finish(o outcome) {
	p.once.Do(func() {
		p.release()
		p.done <- o
	})
}

// Publish sends a message to a channel and waits for the answer. The client need not be subscribed
// to the channel. Publish waits for a connection if there is none, and for its turn within the
// frame rate. If the server refuses the message because it is busy with earlier ones, Publish sends
// it again after the delay that the server asks for. It waits for the answer for 10 s. After it has
// returned the message is not sent.
//
// The error is a [*wire.Error] if the server refused the message. It wraps [ErrUncertain] if the
// message may have been published. So may one that got HISTORY_UNAVAILABLE: retry it with the same
// id, or set [PublishOptions].RetryUnavailable. After any other error it was not published.
//
// If the connection is lost before the answer, a message to a channel with history is sent again:
// see the package comment.
func (c *Client) Publish(ctx context.Context, channel string, data any, o PublishOptions) (Published, error) {
	m, err := c.message(channel, data, o)
	if err != nil {
		return Published{}, fmt.Errorf("client: publish: %w", err)
	}
	if !m.noWait {
		c.enter(m)
		defer c.leave(m)
	}
	for repeated := false; ; {
		at, err := c.tryPublish(ctx, m, repeated)
		c.mu.Lock()
		outage := m.outage
		c.mu.Unlock()
		repeated = repeated || outage != nil // the store may have the message
		if outage != nil && errors.Is(err, errLost) {
			err = ErrUncertain // it is too late to repeat it
		}
		switch {
		case err == nil:
			return Published{ID: m.id, Position: at}, nil
		case errors.Is(err, errRepeat):
			repeated = true
			continue
		case errors.Is(err, ErrNotSent) && !m.noWait:
			continue // the next connection sends it
		case repeated && !errors.Is(err, ErrUncertain): // an earlier attempt may have succeeded
			err = fmt.Errorf("%w: %w", ErrUncertain, err)
		}
		return Published{}, fmt.Errorf("client: publish: %w", withEarlier(err, outage))
	}
}

// message checks and encodes a message.
func (c *Client) message(channel string, data any, o PublishOptions) (*message, error) {
	if !wire.ValidChannel(channel) {
		return nil, wire.Errorf(wire.CodeChannelInvalid, "malformed channel name")
	}
	if err := wire.CheckIDAndKey(o.ID, o.Key); err != nil {
		return nil, wire.Errorf(wire.CodeDataInvalid, "%v", err)
	}
	raw, err := encodeData(data)
	if err != nil {
		return nil, err
	}
	out := outgoing{Type: wire.TypePublish, Channel: channel, Data: raw, ID: o.ID, Key: o.Key}
	if out.ID == "" && !o.NoWait {
		out.ID = c.prefix + "-" + strconv.FormatUint(c.ids.Add(1), 36)
	}
	if o.NoEcho {
		out.Echo = new(bool)
	}
	return &message{channel: channel, id: out.ID, frame: encode(out), noWait: o.NoWait, retry: o.RetryUnavailable}, nil
}

func (c *Client) tryPublish(ctx context.Context, m *message, repeated bool) (Position, error) {
	conn, err := c.queueing(ctx, m, repeated)
	if err != nil {
		return Position{}, err
	}
	p := &publication{message: m, conn: conn, repeats: repeated, done: make(chan outcome, 1), release: sync.OnceFunc(func() { <-c.slots })}
	if err := conn.publish(ctx, p); err != nil {
		p.release()
		return Position{}, err
	}
	select {
	case o := <-p.done:
		return o.at, o.err
	case <-ctx.Done():
	}
	c.mu.Lock()
	sent := p.sent
	conn.queue.remove(p)
	if l := conn.lanes[p.channel]; l != nil {
		l.held = slices.DeleteFunc(l.held, func(held *publication) bool { return held == p })
		conn.queue.poke()
	}
	if conn.unanswered[p.id] == p {
		delete(conn.unanswered, p.id)
	}
	c.mu.Unlock()
	p.release()
	select {
	case o := <-p.done: // the answer came meanwhile
		if o.err == nil || !errors.Is(o.err, errRepeat) && !errors.Is(o.err, ErrNotSent) {
			return o.at, o.err
		}
	default:
	}
	if !sent {
		return Position{}, ctx.Err()
	}
	return Position{}, fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
}

// queueing waits for a connection and a place in its queue. A message that was sent before waits
// only as long as the server recognises it.
func (c *Client) queueing(ctx context.Context, m *message, repeated bool) (*connection, error) {
	if m.noWait {
		return c.queueingNow()
	}
	wait := ctx
	if repeated {
		c.mu.Lock()
		end := m.first.Add(repeatWindow)
		c.mu.Unlock()
		var cancel context.CancelFunc
		wait, cancel = context.WithDeadline(ctx, end)
		defer cancel()
	}
	conn, err := c.admit(wait, m)
	if err == nil {
		select {
		case c.slots <- struct{}{}:
			return conn, nil
		case <-wait.Done():
			err = wait.Err()
		}
	}
	if repeated && wait.Err() != nil && ctx.Err() == nil {
		err = errLost
	}
	return nil, err
}

// queueingNow is queueing for callbacks. They may run on the goroutine of Run, which makes the
// connections, or it may wait for them.
func (c *Client) queueingNow() (*connection, error) {
	c.mu.Lock()
	conn, stopped := c.conn, c.stopped
	c.mu.Unlock()
	switch {
	case stopped:
		return nil, ErrStopped
	case conn == nil:
		return nil, ErrNotSent
	}
	select {
	case c.slots <- struct{}{}:
		return conn, nil
	default:
		return nil, ErrNotSent
	}
}

// publish queues a message.
func (conn *connection) publish(ctx context.Context, p *publication) error {
	conn.c.mu.Lock()
	defer conn.c.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case conn.c.conn != conn || conn.mute && p.noWait:
		return ErrNotSent
	case conn.limits.FrameBytes > 0 && len(p.frame) > conn.limits.FrameBytes:
		return wire.Errorf(wire.CodeMessageTooLarge, "the message takes a frame of %d bytes, more than the server's %d", len(p.frame), conn.limits.FrameBytes)
	case !p.noWait && conn.awaits(p.id):
		return wire.Errorf(wire.CodeDataInvalid, "a message with this id is in flight")
	}
	if s := conn.c.channels[p.channel]; s != nil && s.phase != live { // so that it gets the message
		conn.queue.hurry(&s.life)
	}
	conn.published++
	p.number, p.queuedOn = conn.published, conn
	p.wakeNextLocked()
	conn.queue.push(p)
	return nil
}

// awaits reports whether a message with an id is queued or waits for its answer.
func (conn *connection) awaits(id string) bool {
	if conn.unanswered[id] != nil {
		return true
	}
	for _, l := range conn.lanes {
		if slices.ContainsFunc(l.held, func(p *publication) bool { return p.id == id }) {
			return true
		}
	}
	for _, cmd := range conn.queue.commands {
		if p, ok := cmd.(*publication); ok && !p.noWait && p.id == id {
			return true
		}
	}
	return false
}

// frameLocked returns the message, or nil if it must not be repeated any more: the server may have
// forgotten it, or takes this client for another session.
func (p *publication) frameLocked(now time.Time) []byte {
	if p.holdLocked() {
		return nil
	}
	frame, alone := p.withRunLocked()
	if alone && p.isolateLocked() {
		return nil
	}
	c, session := p.conn.c, p.conn.session
	if p.first.IsZero() {
		p.first, p.session = now, session
	} else if late := max(now.Sub(p.first), c.wall().Sub(p.first.Round(0))) > repeatWindow; late || p.session != session {
		p.finish(outcome{err: errLost})
		return nil
	}
	p.sent = true
	p.release()
	if p.noWait {
		p.finish(outcome{})
	} else {
		p.conn.awaitLocked(p, now)
	}
	return frame
}

// againLocked queues a publication again of which the server has taken no notice.
func (p *publication) againLocked() {
	p.sent = false
	if !p.repeats {
		p.first = time.Time{}
	}
	if !p.holdLocked() {
		p.conn.queue.push(p)
	}
}

// lostLocked is how a publication ends whose connection ended before the answer.
func (c *Client) lostLocked(p *publication) outcome {
	s := c.channels[p.channel]
	if _, known := c.logs[p.channel]; known || p.outage != nil || s != nil && s.logged {
		return outcome{err: errRepeat}
	}
	return outcome{err: errLost}
}
