// Package bridge connects the hubs of several servers. What is published on one bridge reaches the
// clients of all of them. Packages redisbridge and natsbridge connect it to an engine, which
// carries the messages.
//
// # Delivery
//
// Publishing delivers to the clients of the own hub first, and then gives the message to the
// engine. The other bridges deliver it to their hubs. Each hub has one bridge: a second one would
// deliver everything twice.
//
// Delivery is at most once, as in package ws. A server that has no connection to the engine misses
// what the others publish meanwhile, and is not told. If publishing returns an error of the engine,
// some of the other servers may still get the message.
//
// # Ordering
//
// What one goroutine publishes arrives everywhere in that order. What several publish at the same
// time may arrive in another order on each server.
//
// # When the engine is away
//
// The clients of the own hub go on getting messages, and publishing returns an error at once. The
// bridge connects again after 0.1 to 5 s, and then subscribes again by itself.
//
// # Limits
//
// The bridge has no queue of its own: publishing waits for the engine, at most for
// [Options.Timeout], and what arrives is given to the hub, which never waits for a client. A
// message with its envelope has at most [Options.MaxMessageBytes].
package bridge

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/ws"
)

// Errors of publishing.
var (
	// ErrAway means that the bridge has no connection to its engine. Only the clients of this
	// server have got the message.
	ErrAway = errors.New("bridge: not connected, so other servers do not get the message")
	// ErrTooLarge means that the message is larger than [Options.MaxMessageBytes]. Nobody has got
	// it.
	ErrTooLarge = errors.New("bridge: the message is too large")
)

// Defaults of [Options].
const (
	DefaultTimeout         = 5 * time.Second
	DefaultMaxMessageBytes = 1 << 20
)

// Conn is one connection to an engine. Its methods may be used concurrently.
type Conn interface {
	// Publish gives a text to all connections that are subscribed, this one included. A broadcast
	// has no channel.
	Publish(ctx context.Context, channel string, text []byte) error
	// Lost gets the reason when the connection has ended by itself.
	Lost() <-chan error
	// Close ends the connection. When it returns, nothing more is delivered.
	Close()
}

// Dial connects to an engine and subscribes, before ctx ends. The connection then calls deliver for
// each text, one after the other.
type Dial func(ctx context.Context, deliver func(channel string, text []byte)) (Conn, error)

// Options configures a [Bridge]. The zero value is ready to use.
type Options struct {
	// Timeout bounds each attempt to connect and each publication. Zero means 5 s.
	Timeout time.Duration
	// MaxMessageBytes bounds a message with its envelope, in both directions. Zero means 1 MiB.
	MaxMessageBytes int
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// Bridge connects a hub to an engine. Its methods may be used concurrently.
type Bridge struct {
	hub  *ws.Hub
	dial Dial
	opts Options
	id   string

	conn     atomic.Pointer[Conn] // nil while there is none
	warned   time.Time            // owned by deliver
	sent     atomic.Uint64
	received atomic.Uint64
	failed   atomic.Uint64
	refused  atomic.Uint64
	losses   atomic.Uint64

	mu   sync.Mutex // guards below
	stop func()     // ends the run and waits for it; nil if there is none
}

// New returns a bridge, after it has connected once to see that the engine can be used.
func New(hub *ws.Hub, opts Options, dial Dial) (*Bridge, error) {
	if hub == nil {
		return nil, errors.New("bridge: no hub")
	}
	if opts.Timeout <= 0 {
		opts.Timeout = DefaultTimeout
	}
	if opts.MaxMessageBytes <= 0 {
		opts.MaxMessageBytes = DefaultMaxMessageBytes
	}
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	b := &Bridge{hub: hub, dial: dial, opts: opts, id: hex.EncodeToString(id)}
	conn, err := b.connect(context.Background(), func(string, []byte) {})
	if err != nil {
		return nil, err
	}
	conn.Close()
	return b, nil
}

func (b *Bridge) connect(ctx context.Context, deliver func(string, []byte)) (Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, b.opts.Timeout)
	defer cancel()
	conn, err := b.dial(ctx, deliver)
	if err != nil {
		return nil, fmt.Errorf("bridge: connect: %w", err)
	}
	return conn, nil
}

// SourceID returns the name of this bridge in its messages.
func (b *Bridge) SourceID() string { return b.id }

// Start connects the hub, and returns when the bridge is subscribed or could not be. The bridge
// then runs until [Bridge.Stop] is called or ctx ends. A bridge that runs is stopped first.
func (b *Bridge) Start(ctx context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopLocked()
	ctx, cancel := context.WithCancel(ctx)
	started := make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { b.run(ctx, started) })
	b.stop = func() {
		cancel()
		wg.Wait()
	}
	err := <-started
	if err != nil {
		b.stopLocked()
	}
	return err
}

// Stop disconnects the hub from the others. When it returns, every goroutine has ended. The error
// is always nil.
func (b *Bridge) Stop() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopLocked()
	return nil
}

func (b *Bridge) stopLocked() {
	if b.stop != nil {
		b.stop()
		b.stop = nil
	}
}

// run stays connected until ctx ends. started gets the result of the first attempt, and run ends if
// that failed.
func (b *Bridge) run(ctx context.Context, started chan<- error) {
	conn, err := b.join(ctx)
	started <- err
	if err != nil {
		return
	}
	delay := backoff.Backoff{Initial: 200 * time.Millisecond, Max: 5 * time.Second, Jitter: true}
	for failures := 0; ; {
		since := time.Now()
		err := b.hold(ctx, conn)
		if ctx.Err() != nil {
			return
		}
		b.losses.Add(1)
		b.opts.Logger.Warn("the bridge has lost its connection", "error", err)
		if time.Since(since) >= delay.Max {
			failures = 0
		}
		for conn = nil; conn == nil; {
			failures++
			if !backoff.Sleep(ctx, max(100*time.Millisecond, delay.Delay(failures))) {
				return
			}
			if conn, err = b.join(ctx); err != nil {
				b.opts.Logger.Debug("the bridge cannot connect", "error", err)
			}
		}
		b.opts.Logger.Info("the bridge is connected again")
	}
}

// join connects the hub, and lets publishers use the connection.
func (b *Bridge) join(ctx context.Context) (Conn, error) {
	conn, err := b.connect(ctx, b.deliver)
	if err == nil {
		b.conn.Store(&conn)
	}
	return conn, err
}

// hold waits until a connection ends, and returns why it did.
func (b *Bridge) hold(ctx context.Context, conn Conn) error {
	defer conn.Close()
	defer b.conn.Store(nil)
	select {
	case err := <-conn.Lost():
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// PublishBroadcast sends a message to all clients of all servers.
func (b *Bridge) PublishBroadcast(msg ws.Message) error {
	return b.publish("", msg, b.hub.Broadcast)
}

// PublishToChannel sends a message to the subscribers of a channel on all servers.
func (b *Bridge) PublishToChannel(name string, msg ws.Message) error {
	return b.publish(name, msg, func(msg ws.Message) error { return b.hub.SendToChannel(name, msg) })
}

// envelope is what travels between bridges.
type envelope[M any] struct {
	SourceID string `json:"sourceId"`
	Message  M      `json:"message"`
}

// message is a [ws.Message] whose data stay as they were written.
type message struct {
	Type      ws.MessageType  `json:"type"`
	Channel   string          `json:"channel"`
	ProcessID string          `json:"processId"`
	Data      json.RawMessage `json:"data"`
	Timestamp time.Time       `json:"timestamp"`
}

func (b *Bridge) publish(channel string, msg ws.Message, local func(ws.Message) error) error {
	if msg.Timestamp.IsZero() {
		msg.Timestamp = time.Now().UTC() // the same on all servers
	}
	text, err := json.Marshal(envelope[ws.Message]{b.id, msg})
	if err != nil {
		return fmt.Errorf("bridge: encode a message: %w", err)
	}
	if len(text) > b.opts.MaxMessageBytes {
		return ErrTooLarge
	}
	if err := local(msg); err != nil {
		return err
	}
	conn := b.conn.Load()
	if conn == nil {
		b.failed.Add(1)
		return ErrAway
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.opts.Timeout)
	defer cancel()
	if err := (*conn).Publish(ctx, channel, text); err != nil {
		b.failed.Add(1)
		return fmt.Errorf("bridge: publish: %w", err)
	}
	b.sent.Add(1)
	return nil
}

// deliver gives a message of another bridge to the hub.
func (b *Bridge) deliver(channel string, text []byte) {
	var in envelope[message]
	err := ErrTooLarge
	if len(text) <= b.opts.MaxMessageBytes {
		err = json.Unmarshal(text, &in)
	}
	switch {
	case err != nil:
	case in.SourceID == b.id:
		return
	case in.SourceID == "" || in.Message.Type == "":
		err = errors.New("it has no sourceId, or no message with a type")
	default:
		msg := ws.Message{Type: in.Message.Type, Channel: in.Message.Channel, ProcessID: in.Message.ProcessID, Timestamp: in.Message.Timestamp}
		if data := in.Message.Data; len(data) > 0 && string(data) != "null" {
			msg.Data = data
		}
		if channel == "" {
			err = b.hub.Broadcast(msg)
		} else {
			err = b.hub.SendToChannel(channel, msg)
		}
	}
	if err == nil {
		b.received.Add(1)
		return
	}
	b.refused.Add(1)
	if now := time.Now(); now.Sub(b.warned) > time.Minute {
		b.warned = now
		b.opts.Logger.Warn("bridge received an undeliverable message; further ones may not be logged", "channel", channel, "error", err)
	}
}
