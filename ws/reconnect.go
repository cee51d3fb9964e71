package ws

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/coder/websocket"
	gorilla "github.com/gorilla/websocket"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// Errors of a [ReconnectingClient].
var (
	// ErrNotConnected means that there is no connection. The message is not kept for later.
	ErrNotConnected = errors.New("ws: not connected")
	// ErrMaxRetries means that [ReconnectConfig.MaxRetries] attempts in a row have failed.
	ErrMaxRetries = errors.New("ws: no connection after the last retry")
	// ErrRefused means that the server refused the client with HTTP 403, or with 401 and there is
	// no [ReconnectConfig.Token]. Token can return it to end Connect.
	ErrRefused = errors.New("ws: refused by the server")
	// ErrConnecting means that Connect was called while another call runs.
	ErrConnecting = errors.New("ws: Connect runs already")
)

// ConnectionState is the state of a [ReconnectingClient].
type ConnectionState int

// The states of a connection.
const (
	StateDisconnected ConnectionState = iota // not connected; it may wait to connect again
	StateConnecting
	StateConnected
)

func (s ConnectionState) String() string {
	switch s {
	case StateDisconnected:
		return "disconnected"
	case StateConnecting:
		return "connecting"
	case StateConnected:
		return "connected"
	}
	return "unknown"
}

// ReconnectConfig configures a [ReconnectingClient].
type ReconnectConfig struct {
	// URL is the hub's address, with the scheme ws or wss.
	URL string
	// Headers are sent with each handshake.
	Headers http.Header
	// Token returns the token for the next handshake, which sends it as "Authorization: Bearer". It
	// is called before each handshake, so it can return a new token when the old one has expired.
	// If the server refuses a token, Connect goes on trying, until Token returns [ErrRefused]. Nil
	// sends no token.
	Token func(ctx context.Context) (string, error)
	// HTTPClient makes the handshake. Nil means one like Dialer, or [http.DefaultClient].
	HTTPClient *http.Client
	// Dialer is for programs that were written for go-ws. Its settings apply, except for its
	// buffers.
	Dialer *gorilla.Dialer

	// InitialBackoff, MaxBackoff and BackoffMultiplier give the delay before the nth attempt:
	// min(InitialBackoff × BackoffMultiplier^(n−1), MaxBackoff), or what the server asks for in
	// Retry-After if that is longer, up to MaxBackoff. Zero means 1 s, 30 s and 2.
	InitialBackoff    time.Duration
	MaxBackoff        time.Duration
	BackoffMultiplier float64
	// Jitter makes each delay a random part of that, from zero to all of it.
	Jitter bool
	// MaxRetries is how many attempts in a row may fail after the first. Zero means no limit. A
	// connection that lasts less than MaxBackoff counts as a failed attempt, also for the delay.
	MaxRetries int

	// DialTimeout bounds a handshake, WriteTimeout a Send. Zero means 10 s.
	DialTimeout  time.Duration
	WriteTimeout time.Duration
	// SilenceTimeout is the time without any data, pings and pongs included, after which a
	// connection counts as lost. The client sends three pings during this time. Zero means 60 s.
	SilenceTimeout time.Duration
	// MaxMessageBytes bounds a message from the server; a larger one ends the connection. Zero
	// means 1 MiB.
	MaxMessageBytes int64

	// OnConnect is called after the first connection. OnReconnect is called after each later one,
	// with the number of attempts that it took. OnDisconnect is called after each loss.
	OnConnect    func()
	OnDisconnect func()
	OnReconnect  func(attempt int)
	// OnMessage is called for each message, in order. While it runs, nothing is read.
	OnMessage func(msg Message)
	// OnError is called for each failed attempt, for each lost connection and for a message that
	// cannot be read.
	OnError func(err error)
}

// ReconnectingClient is a client that connects again when its connection is lost, and then
// subscribes to its channels again, in steps of 64. Its callbacks run one at a time, on the
// goroutine of Connect. Its methods may be used concurrently and in callbacks.
type ReconnectingClient struct {
	cfg     ReconnectConfig
	backoff backoff.Backoff
	closed  chan struct{} // closed by Close
	once    sync.Once

	// wire is held while a subscription is recorded and sent, so that the server sees changes in
	// their order. WriteTimeout bounds each write.
	wire sync.Mutex // guards step
	step step

	mu       sync.Mutex // guards below
	running  bool
	state    ConnectionState
	conn     *websocket.Conn // nil while not connected
	channels map[string]struct{}
}

// NewReconnectingClient returns a client. It starts nothing: see [ReconnectingClient.Connect].
func NewReconnectingClient(cfg ReconnectConfig) *ReconnectingClient {
	def := func(d *time.Duration, v time.Duration) {
		if *d <= 0 {
			*d = v
		}
	}
	if cfg.Dialer != nil {
		def(&cfg.DialTimeout, cfg.Dialer.HandshakeTimeout)
		if cfg.HTTPClient == nil {
			cfg.HTTPClient = clientLike(cfg.Dialer)
		}
	}
	def(&cfg.DialTimeout, 10*time.Second)
	def(&cfg.WriteTimeout, 10*time.Second)
	def(&cfg.SilenceTimeout, 60*time.Second)
	def(&cfg.MaxBackoff, 30*time.Second)
	if cfg.MaxMessageBytes <= 0 {
		cfg.MaxMessageBytes = 1 << 20
	}
	return &ReconnectingClient{
		cfg:      cfg,
		backoff:  backoff.Backoff{Initial: cfg.InitialBackoff, Max: cfg.MaxBackoff, Multiplier: cfg.BackoffMultiplier, Jitter: cfg.Jitter},
		closed:   make(chan struct{}),
		channels: make(map[string]struct{}),
	}
}

// clientLike returns a client that connects as a dialer does.
func clientLike(d *gorilla.Dialer) *http.Client {
	t := &http.Transport{
		Proxy: d.Proxy, DialContext: d.NetDialContext, DialTLSContext: d.NetDialTLSContext, TLSClientConfig: d.TLSClientConfig,
		DisableKeepAlives: true, // no other request follows a failed handshake
	}
	if t.DialContext == nil && d.NetDial != nil {
		t.DialContext = func(_ context.Context, network, addr string) (net.Conn, error) { return d.NetDial(network, addr) }
	}
	return &http.Client{Transport: t, Jar: d.Jar}
}

// State returns the current state.
func (c *ReconnectingClient) State() ConnectionState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

func (c *ReconnectingClient) setState(s ConnectionState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = s
}

// Close ends the connection. Connect then returns nil, and so do later calls of Connect. The error
// is always nil.
func (c *ReconnectingClient) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

// Connect connects, and connects again after each loss. It returns the error of ctx when ctx ends,
// and nil after Close. It gives up with [ErrMaxRetries] or [ErrRefused].
func (c *ReconnectingClient) Connect(ctx context.Context) error {
	c.mu.Lock()
	select {
	case <-c.closed:
		c.mu.Unlock()
		return nil
	default:
	}
	if c.running {
		c.mu.Unlock()
		return ErrConnecting
	}
	c.running = true
	c.mu.Unlock()
	run, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-c.closed:
			cancel()
		case <-run.Done():
		}
	}()
	err := c.loop(run)
	cancel()
	<-watched
	c.mu.Lock()
	c.state, c.running = StateDisconnected, false
	c.mu.Unlock()
	select {
	case <-c.closed:
		return nil
	default:
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// loop dials and serves until ctx ends or another attempt makes no sense.
func (c *ReconnectingClient) loop(ctx context.Context) error {
	connected := false // ever
	attempt := 0       // since the last connection; the first dial of all is number 0
	failures := 0      // in a row
	for ctx.Err() == nil {
		c.setState(StateConnecting)
		conn, after, err := c.dial(ctx)
		if err == nil {
			start := time.Now()
			err = c.serve(ctx, conn, func() {
				switch {
				case !connected:
					call(c.cfg.OnConnect)
				case c.cfg.OnReconnect != nil:
					c.cfg.OnReconnect(attempt)
				}
			})
			connected, attempt = true, 0
			if time.Since(start) >= c.cfg.MaxBackoff {
				failures = 0
			}
		} else {
			c.setState(StateDisconnected)
			if ctx.Err() == nil {
				c.report(err)
			}
		}
		if ctx.Err() != nil {
			break
		}
		if errors.Is(err, ErrRefused) {
			return err
		}
		attempt++
		if failures++; c.cfg.MaxRetries > 0 && failures > c.cfg.MaxRetries {
			return fmt.Errorf("%w: %w", ErrMaxRetries, err)
		}
		backoff.Sleep(ctx, max(c.backoff.Delay(failures), min(after, c.cfg.MaxBackoff)))
	}
	return ctx.Err()
}

func call(f func()) {
	if f != nil {
		f()
	}
}

func (c *ReconnectingClient) report(err error) {
	if c.cfg.OnError != nil {
		c.cfg.OnError(err)
	}
}

// dial makes one attempt. after is how long the server asks to wait before the next.
func (c *ReconnectingClient) dial(ctx context.Context) (_ *conn, after time.Duration, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.DialTimeout)
	defer cancel()
	header := c.cfg.Headers.Clone()
	if header == nil {
		header = http.Header{}
	}
	if c.cfg.Token != nil {
		token, err := c.cfg.Token(ctx)
		if err != nil {
			return nil, 0, fmt.Errorf("ws: no token: %w", err)
		}
		header.Set("Authorization", "Bearer "+token)
	}
	n := &conn{}
	options := &websocket.DialOptions{
		HTTPClient:     c.cfg.HTTPClient,
		HTTPHeader:     header,
		OnPingReceived: func(context.Context, []byte) bool { n.heard(); return true },
		OnPongReceived: func(context.Context, []byte) { n.heard() },
	}
	if d := c.cfg.Dialer; d != nil {
		options.Subprotocols = d.Subprotocols
		if d.EnableCompression {
			options.CompressionMode = websocket.CompressionNoContextTakeover
		}
	}
	ws, resp, err := websocket.Dial(ctx, c.cfg.URL, options)
	if err == nil {
		ws.SetReadLimit(c.cfg.MaxMessageBytes)
		n.Conn, n.silence = ws, c.cfg.SilenceTimeout
		return n, 0, nil
	}
	// The text of this error has the address, which may contain a token.
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err
	}
	if resp == nil {
		return nil, 0, fmt.Errorf("ws: connect: %w", err)
	}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 {
		after = time.Duration(min(s, 1<<20)) * time.Second
	}
	if resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusUnauthorized && c.cfg.Token == nil {
		return nil, after, fmt.Errorf("%w: status %d", ErrRefused, resp.StatusCode)
	}
	return nil, after, fmt.Errorf("ws: connect: status %d", resp.StatusCode)
}

// conn is one connection. It is owned by the goroutine that reads.
type conn struct {
	*websocket.Conn
	silence time.Duration
	timer   *time.Timer // ends a silent connection; set before the first read
}

// heard notes that data have arrived. Reading calls it.
func (n *conn) heard() { n.timer.Reset(n.silence) }

// message reads a message. Each part of it counts as data: on a slow line a large one takes long.
func (n *conn) message(ctx context.Context) ([]byte, error) {
	_, r, err := n.Reader(ctx)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(listener{r, n})
}

type listener struct {
	io.Reader
	conn *conn
}

func (l listener) Read(p []byte) (int, error) {
	size, err := l.Reader.Read(p)
	l.conn.heard()
	return size, err
}

var (
	errSilent = errors.New("ws: nothing has come for too long")
	errEnd    = errors.New("ws: the client stops")
)

// closeTime bounds the exchange of close frames.
const closeTime = time.Second

// serve runs one connection to its end, and returns why it ended.
func (c *ReconnectingClient) serve(ctx context.Context, n *conn, ready func()) error {
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	n.timer = time.AfterFunc(n.silence, func() { end(errSilent) })
	defer n.timer.Stop()

	var wg sync.WaitGroup
	wg.Go(func() { c.ping(life, n) })
	wg.Go(func() { // sends the close frame
		select {
		case <-life.Done():
		case <-ctx.Done():
			bound := time.AfterFunc(closeTime, func() { end(errEnd) })
			defer bound.Stop()
			_ = n.Close(websocket.StatusNormalClosure, "")
		}
	})

	c.attach(n.Conn)
	ready()
	err := c.read(life, n)
	if errors.Is(context.Cause(life), errSilent) {
		err = errSilent
	}
	c.mu.Lock()
	c.conn, c.state = nil, StateDisconnected
	c.mu.Unlock()
	end(err)
	wg.Wait()
	_ = n.CloseNow()
	err = fmt.Errorf("ws: connection lost: %w", err)
	if ctx.Err() == nil {
		c.report(err)
	}
	call(c.cfg.OnDisconnect)
	return err
}

// attach makes the connection the current one and begins to subscribe to all channels.
func (c *ReconnectingClient) attach(conn *websocket.Conn) {
	c.wire.Lock()
	defer c.wire.Unlock()
	c.mu.Lock()
	c.conn, c.state = conn, StateConnected
	c.step = step{later: maps.Clone(c.channels)}
	c.mu.Unlock()
	c.tellLocked(conn)
}

// ping sends three pings during each SilenceTimeout.
func (c *ReconnectingClient) ping(life context.Context, n *conn) {
	tick := time.NewTicker(max(n.silence/3, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(life, n.silence/3)
		_ = n.Ping(ctx) // the reader notes the answer
		cancel()
		c.repeat(n.Conn)
	}
}

// read hands over messages until the connection ends.
func (c *ReconnectingClient) read(life context.Context, n *conn) error {
	for {
		n.heard() // the time between two reads does not count as silence
		data, err := n.message(life)
		n.timer.Stop()
		if err != nil {
			return err
		}
		// Other servers may put several messages into one frame.
		dec := json.NewDecoder(bytes.NewReader(data))
		for {
			var msg Message
			if err := dec.Decode(&msg); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				c.report(errors.New("ws: a message from the server cannot be read"))
				break
			}
			if c.cfg.OnMessage != nil && !(msg.Type == TypePong && c.answered(n.Conn)) {
				c.cfg.OnMessage(msg)
			}
		}
	}
}

// Send sends a message at once, or returns [ErrNotConnected]. It queues nothing. A message of the
// type subscribe or unsubscribe has the same effect as Subscribe or Unsubscribe.
func (c *ReconnectingClient) Send(msg Message) error {
	switch name := (request{Channel: msg.Channel, Data: msg.Data}).channel(); {
	case name == "":
	case msg.Type == TypeSubscribe:
		return c.change(name, true, msg, false)
	case msg.Type == TypeUnsubscribe:
		return c.change(name, false, msg, false)
	}
	c.mu.Lock()
	conn := c.conn
	c.mu.Unlock()
	if conn == nil {
		return ErrNotConnected
	}
	return c.write(conn, msg)
}

// Subscribe subscribes to a channel, now or with the next connection, and again after every
// reconnect. The only error is [ErrChannelName].
func (c *ReconnectingClient) Subscribe(channel string) error {
	if err := checkChannel(channel); err != nil {
		return err
	}
	// A failed write ends the connection. The next connection subscribes again.
	_ = c.change(channel, true, Message{Type: TypeSubscribe, Data: channel}, true)
	return nil
}

// Unsubscribe undoes Subscribe.
func (c *ReconnectingClient) Unsubscribe(channel string) error {
	if err := checkChannel(channel); err != nil {
		return err
	}
	_ = c.change(channel, false, Message{Type: TypeUnsubscribe, Data: channel}, true)
	return nil
}

// change records whether the client is subscribed to a channel, and sends msg. Without a connection
// it records the change only if offline is true.
func (c *ReconnectingClient) change(channel string, subscribed bool, msg Message, offline bool) error {
	c.wire.Lock()
	defer c.wire.Unlock()
	c.mu.Lock()
	conn := c.conn
	if conn != nil || offline {
		if subscribed {
			c.channels[channel] = struct{}{}
		} else {
			delete(c.channels, channel)
		}
	}
	c.mu.Unlock()
	switch {
	case conn == nil:
		return ErrNotConnected
	case c.step.full():
		c.step.later[channel] = struct{}{}
		return nil
	}
	return c.tellOneLocked(conn, channel, msg)
}

func (c *ReconnectingClient) write(conn *websocket.Conn, msg Message) error {
	data, err := msg.encode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.WriteTimeout)
	defer cancel()
	if err := conn.Write(ctx, websocket.MessageText, data); err != nil {
		return fmt.Errorf("ws: send: %w", err)
	}
	return nil
}
