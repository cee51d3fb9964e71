package client

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

var (
	// ErrUncertain means that a message may have been published or not, or a write done. It was
	// sent, but before the answer the connection was lost, the caller's context ended, or 10 s
	// passed. It is not sent again.
	ErrUncertain = errors.New("client: no response: the outcome is unknown")
	// ErrNotSent means that a message with [PublishOptions].NoWait was not sent: there is no
	// connection, or too many others wait to be sent. The server does not get it.
	ErrNotSent = errors.New("client: not sent: no connection, or the send queue is full")
	// ErrStopped means that Run has returned.
	ErrStopped = errors.New("client: stopped")
	// ErrNoToken is returned by [Options].Token to end Run. After any other error the client asks
	// again.
	ErrNoToken = errors.New("client: no token")
)

// Options configures a [Client].
type Options struct {
	// URL is the address of the server, with the scheme ws, wss, http or https. It is required. An
	// empty path means /v1/socket.
	URL string
	// Token returns the credential to connect with, and must respect ctx. The package comment says
	// when it is called. Nil connects without a credential, or with that of Header.
	Token func(ctx context.Context) (string, error)
	// Build is the application's build. OnUpdate is called when the server expects another one.
	Build string
	// Header is sent with the request for each connection.
	Header http.Header
	// HTTPClient makes the connections. Nil means a plain one with the proxy of the environment.
	HTTPClient *http.Client

	// MinBackoff and MaxBackoff bound the delay before the client connects again. Zero means 0.5 s
	// and 30 s.
	MinBackoff, MaxBackoff time.Duration
	// Rand returns numbers in [0, 1) that spread the delay. Nil means random ones.
	Rand func() float64
	// Heartbeat is the interval of heartbeats. Zero means the one that the server announces.
	Heartbeat time.Duration
	// MaxMessageBytes bounds a message from the server. Zero means 16 MiB. A larger one is left
	// out: OnLost is called in its place, or OnSkipped on a channel without history. A live query
	// whose rows take more is refused with MESSAGE_TOO_LARGE. With zero, only the server bounds
	// rows that it sends in parts.
	MaxMessageBytes int64

	// Outbox keeps writes for [Client.Enqueue]. Nil means that there are none. Its owner closes it,
	// after Run has returned.
	Outbox *Outbox
	// OnFailed is called with each write of the outbox that was refused for good, on a goroutine of
	// its own. The outbox keeps it until it is retried or discarded.
	OnFailed func(FailedWrite)

	// OnState is called when the state of the client changes.
	OnState func(State)
	// OnUpdate is called with the build that the server expects, if it is not Build.
	OnUpdate func(build string)
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// Status says whether a client is connected.
type Status string

// The statuses.
const (
	Idle       Status = "idle"       // Run has not been called
	Connecting Status = "connecting" // the client is connecting
	Connected  Status = "connected"  // the server has accepted the connection
	Waiting    Status = "waiting"    // the connection was lost, and the client waits before the next one
	Stopped    Status = "stopped"    // Run returns
)

// State is the status of a client, with its details.
type State struct {
	Status Status
	// Connection, Session, Actor and Node identify the connection while the status is Connected.
	// Actor is empty for an anonymous client.
	Connection, Session, Actor, Node string
	// Err is why there is no connection, while Waiting, and when Stopped for another reason than
	// the end of Run's context.
	Err error
	// Retry is the delay before the client connects again, while Waiting.
	Retry time.Duration
}

const (
	dialTimeout    = 15 * time.Second
	welcomeTimeout = 10 * time.Second
	writeTimeout   = 10 * time.Second // for each partBytes
	partBytes      = 16 << 10
	// closeWait is how long the client waits for the server's answer to a close.
	closeWait = time.Second
	// answerWait is how long a client that moves to another node waits for answers to publications.
	answerWait = 2 * time.Second
	// maxRetryAfter bounds the delay that a server can ask for.
	maxRetryAfter = 5 * time.Minute
	// maxQueued is the number of publications that wait in the queue; others wait in Publish.
	maxQueued = 256
	// repeatWindow is how long after it was first sent a publication may be sent again. The server
	// remembers ids for two minutes.
	repeatWindow = 90 * time.Second
	// maxLogs is the number of channels that are remembered to have history.
	maxLogs = 1024
)

// Client keeps a connection to a Tidewire server. Its methods may be called from any goroutine.
type Client struct {
	// Set by New, then read-only.
	opts    Options
	url     string
	id      string // a secret by which the server recognises the session
	prefix  string // of message ids
	log     *slog.Logger
	backoff backoff.Backoff
	slots   chan struct{}    // one element for each queued publication
	asking  chan struct{}    // holds an element while Options.Token runs
	turn    chan struct{}    // holds an element while an ordered Mutate runs
	wall    func() time.Time // a clock that goes on while the machine sleeps
	hold    time.Duration    // see holdFor

	maxFrameBytes int64 // of a frame that arrives in parts; read-only

	started atomic.Bool
	ids     atomic.Uint64

	mu       sync.Mutex // guards below, and what says so of connections and subscriptions
	state    State
	subs     map[string]*life         // all subscriptions that are not closed, by sid
	channels map[string]*Subscription // those of channels, by channel
	sids     uint64
	logs     logs          // which channels have history
	conn     *connection   // the present one, once welcomed
	changed  chan struct{} // closed and replaced when conn or stopped changes
	stopped  bool
	token    string // the one in use
	login    login
	stalls   map[string]stall    // by mutation
	newest   map[string]*message // the last call of Publish in progress, by channel
}

// New makes a client. It starts nothing: see [Client.Run].
func New(opts Options) (*Client, error) {
	address, err := socketURL(opts.URL)
	if err != nil {
		return nil, err
	}
	if len(opts.Build) > wire.MaxBuildBytes {
		return nil, fmt.Errorf("client: Build has %d bytes, more than %d", len(opts.Build), wire.MaxBuildBytes)
	}
	if opts.HTTPClient == nil {
		// Not the default transport: its idle connections would outlive Run.
		opts.HTTPClient = &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	}
	maxFrameBytes := opts.MaxMessageBytes
	if opts.MaxMessageBytes <= 0 {
		maxFrameBytes = maxJoinedBytes
		opts.MaxMessageBytes = 16 << 20
	}
	if opts.MinBackoff <= 0 {
		opts.MinBackoff = 500 * time.Millisecond
	}
	if opts.MaxBackoff <= 0 {
		opts.MaxBackoff = 30 * time.Second
	}
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	var l login
	if opts.Token == nil {
		l.use(opts.Header.Get("Authorization"))
	}
	return &Client{
		maxFrameBytes: maxFrameBytes,

		opts:     opts,
		url:      address,
		id:       randomHex(16),
		prefix:   randomHex(6),
		log:      opts.Logger,
		backoff:  backoff.Backoff{Initial: opts.MinBackoff, Max: opts.MaxBackoff, Jitter: true, Rand: opts.Rand},
		slots:    make(chan struct{}, maxQueued),
		asking:   make(chan struct{}, 1),
		turn:     make(chan struct{}, 1),
		login:    l,
		newest:   map[string]*message{},
		stalls:   map[string]stall{},
		wall:     func() time.Time { return time.Now().Round(0) },
		hold:     holdFor,
		state:    State{Status: Idle},
		subs:     map[string]*life{},
		channels: map[string]*Subscription{},
		logs:     logs{},
		changed:  make(chan struct{}),
	}, nil
}

// socketURL returns the WebSocket address of a server.
func socketURL(address string) (string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return "", errors.New("client: the URL is not an address such as wss://example.com")
	}
	switch u.Scheme {
	case "ws", "wss":
	case "http", "https":
		u.Scheme = "ws" + strings.TrimPrefix(u.Scheme, "http")
	default:
		return "", fmt.Errorf("client: the URL's scheme is %q, want ws, wss, http or https", u.Scheme)
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/socket"
	}
	return u.String(), nil
}

func randomHex(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}

// ending is how a connection ended, or the attempt to make one.
type ending struct {
	err      error
	after    time.Duration // the delay that the server asks for; negative if it does not
	welcomed time.Time     // when the server accepted the connection; zero if it did not
}

// Run connects, and connects again whenever the connection is lost. It returns nil when ctx ends;
// the server then knows that the client has left. It returns [ErrNoToken] when Token does. Nothing
// else ends it: [State] says why there is no connection. It must be called once.
func (c *Client) Run(ctx context.Context) error {
	if !c.started.CompareAndSwap(false, true) {
		return errors.New("client: Run called twice")
	}
	err := c.runAll(ctx)
	c.mu.Lock()
	c.stopped = true
	c.announceLocked()
	c.mu.Unlock()
	c.setState(State{Status: Stopped, Err: err})
	return err
}

// runAll runs the connection, and beside it the outbox, which needs none.
func (c *Client) runAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.opts.Outbox == nil {
		return c.run(ctx)
	}
	var writes sync.WaitGroup
	defer writes.Wait()
	defer cancel()
	writes.Go(func() { c.drainOutbox(ctx) })
	return c.run(ctx)
}

func (c *Client) run(ctx context.Context) error {
	failures := 0
	for {
		c.setState(State{Status: Connecting})
		end := c.once(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(end.err, ErrNoToken):
			return fmt.Errorf("client: %w", end.err)
		}
		// Only a connection that lasted resets the backoff: the server may close each one at once.
		if !end.welcomed.IsZero() && time.Since(end.welcomed) >= c.opts.MaxBackoff {
			failures = 0
		}
		failures++
		wait := min(end.after, maxRetryAfter)
		if wait < 0 || failures > 1 { // the first time the server's delay is enough, even none
			wait = max(wait, c.backoff.Delay(failures))
		}
		c.log.Debug("connection lost", "error", end.err, "retry", wait)
		c.setState(State{Status: Waiting, Err: end.err, Retry: wait})
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
	}
}

// once makes a connection and serves it to its end.
func (c *Client) once(ctx context.Context) ending {
	ws, authorization, end := c.dial(ctx)
	if ws == nil {
		return end
	}
	conn := newConnection(c, ws)
	conn.authorization = authorization
	return conn.serve(ctx)
}

// State returns the present state of the client.
func (c *Client) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// setState is called on the goroutine of Run.
func (c *Client) setState(s State) {
	c.mu.Lock()
	c.state = s
	c.mu.Unlock()
	if c.opts.OnState != nil {
		c.opts.OnState(s)
	}
}

// announceLocked wakes the callers of ready.
func (c *Client) announceLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// ready waits for a connection.
func (c *Client) ready(ctx context.Context) (*connection, error) {
	for {
		c.mu.Lock()
		conn, changed, stopped := c.conn, c.changed, c.stopped
		c.mu.Unlock()
		switch {
		case stopped:
			return nil, ErrStopped
		case conn != nil:
			return conn, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *Client) useToken(token string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = token
	c.login.use("Bearer " + token)
}

func (c *Client) usedToken() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.token
}
