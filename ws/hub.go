package ws

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
)

// Defaults of [HubConfig].
const (
	DefaultHeartbeatInterval = 30 * time.Second
	DefaultPongTimeout       = 60 * time.Second
	DefaultWriteTimeout      = 10 * time.Second
	DefaultQueueMessages     = 256
	DefaultQueueBytes        = 1 << 20
	DefaultMaxMessageBytes   = 64 << 10
)

// maxChannelName bounds a channel's name, in bytes.
const maxChannelName = 255

// ErrChannelName means that a channel's name is empty or longer than 255 bytes.
var ErrChannelName = errors.New("ws: a channel's name has 1 to 255 bytes")

// Reason says why a connection ended. It has the close Code and its Text, and Remote is true if the
// peer asked for the close. Its method Abrupt reports whether the connection was lost.
type Reason = hub.Reason

// HubConfig configures a [Hub]. The zero value is ready to use: it accepts everyone.
type HubConfig struct {
	// HeartbeatInterval is the time between two pings of the server. A client is disconnected when
	// it has been silent for PongTimeout, or has accepted no data for WriteTimeout. Zero means 30
	// s, 60 s and 10 s.
	HeartbeatInterval time.Duration
	PongTimeout       time.Duration
	WriteTimeout      time.Duration
	// QueueMessages and QueueBytes bound the queue of each client. Zero means 256 messages and 1
	// MiB.
	QueueMessages int
	QueueBytes    int
	// MaxMessageBytes bounds a message from a client; a larger one disconnects it with 1009. Zero
	// means 64 KiB.
	MaxMessageBytes int
	// MaxClients, MaxChannels and MaxChannelsPerClient bound connections, channels and the
	// subscriptions of one client. Zero means 250,000, 1,000,000 and 10,000.
	MaxClients           int
	MaxChannels          int
	MaxChannelsPerClient int

	// AllowedOrigins are the origins of pages that may connect, besides those of the same host.
	// [hub.OriginAllowed] has their form. If CheckOrigin is not nil, it decides instead.
	AllowedOrigins []string
	CheckOrigin    func(r *http.Request) bool

	// Authenticator decides who may connect. Nil accepts everyone.
	Authenticator Authenticator
	// AllowFirstFrameAuth lets a client connect without a token and send it as its first message.
	AllowFirstFrameAuth bool
	// OnAuthFailure is called for each client that the Authenticator refuses or cannot decide
	// about, and for each client that sends no token in time. It is called before the client gets
	// an answer.
	OnAuthFailure func(r *http.Request, result AuthResult)
	// OnConnect is called when a client is accepted. OnDisconnect is called once for each
	// OnConnect, when the client has gone.
	OnConnect    func(client *Client)
	OnDisconnect func(client *Client)
	// OnClose is called before OnDisconnect, with the reason why the client has gone.
	OnClose func(client *Client, reason Reason)
	// OnSubscribe decides whether a client may subscribe to a channel. An error refuses the
	// subscription; the client does not see its text. Nil allows every subscription. OnSubscribe is
	// not called for [Hub.Subscribe].
	OnSubscribe func(client *Client, channel string) error

	// OnUnsubscribe is called when a client has left a channel that OnSubscribe allowed, or could
	// not join it after all. It is not called when the client disconnects: OnDisconnect is, and
	// Subscriptions is empty then.
	OnUnsubscribe func(client *Client, channel string)

	// FramesPerSecond and FrameBurst bound the messages of one client. Each message beyond them is
	// answered by an error. A client that continues is disconnected with 1008. Zero means no bound.
	FramesPerSecond int
	FrameBurst      int

	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
}

// DefaultHubConfig returns a configuration with the defaults filled in. The zero value means the
// same.
func DefaultHubConfig() HubConfig {
	return HubConfig{HeartbeatInterval: DefaultHeartbeatInterval, PongTimeout: DefaultPongTimeout, WriteTimeout: DefaultWriteTimeout}
}

// Hub holds clients and their channels. Its methods may be used concurrently.
type Hub struct {
	cfg     HubConfig
	started time.Time
	core    *hub.Hub
	// ctx is the context of Run. It is set before the core accepts a connection.
	ctx atomic.Pointer[context.Context]

	clients atomic.Int64 // accepted clients whose OnDisconnect has not been called
	panics  atomic.Uint64
	refused atomic.Uint64
}

// NewHub returns a hub that accepts everyone.
func NewHub() *Hub { return NewHubWithConfig(HubConfig{}) }

// NewHubWithConfig returns a hub. It starts nothing: see [Hub.Run].
func NewHubWithConfig(cfg HubConfig) *Hub {
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.MaxMessageBytes <= 0 {
		cfg.MaxMessageBytes = DefaultMaxMessageBytes
	}
	core := hub.New(hub.Options{
		HeartbeatInterval: cfg.HeartbeatInterval,
		PongTimeout:       cfg.PongTimeout,
		WriteTimeout:      cfg.WriteTimeout,
		// The hub's defaults are those of this package.
		QueueMessages:      cfg.QueueMessages,
		QueueBytes:         cfg.QueueBytes,
		MaxMessageBytes:    cfg.MaxMessageBytes,
		MaxConns:           cfg.MaxClients,
		MaxChannels:        cfg.MaxChannels,
		MaxChannelsPerConn: cfg.MaxChannelsPerClient,
		Logger:             cfg.Logger,
	})
	return &Hub{cfg: cfg, started: time.Now(), core: core}
}

// Encode returns the text that [Hub.SendToChannel] sends. It is for servers that implement this
// protocol themselves.
func Encode(channel string, msg Message) ([]byte, error) {
	msg.Channel = channel
	return msg.encode()
}

// Run serves until ctx ends, then closes every client with 1001 and returns when all goroutines
// have stopped. It must be called once. Clients that connect up to 5 s earlier wait for it. If it
// cannot start, it logs and returns an error.
func (h *Hub) Run(ctx context.Context) error {
	h.ctx.CompareAndSwap(nil, &ctx)
	if err := h.core.Run(ctx); err != nil {
		h.cfg.Logger.Error("the WebSocket hub is not running", "error", err)
		return fmt.Errorf("ws: run: %w", err)
	}
	return nil
}

// Broadcast sends a message to all clients. It disconnects clients whose queue is full. It returns
// an error if the message cannot be encoded or is larger than a queue.
func (h *Hub) Broadcast(msg Message) error {
	m, err := h.publication(msg, hub.Disconnect)
	if err != nil {
		return err
	}
	if _, err := h.core.Broadcast(m); err != nil {
		return fmt.Errorf("ws: broadcast: %w", err)
	}
	return nil
}

// SendToChannel sends a message to the subscribers of a channel, and sets the message's Channel.
// Subscribers whose queue is full miss the message. A channel without subscribers is not an error.
func (h *Hub) SendToChannel(name string, msg Message) error {
	if err := checkChannel(name); err != nil {
		return err
	}
	msg.Channel = name
	m, err := h.publication(msg, hub.DropNewest)
	if err != nil {
		return err
	}
	if _, err := h.core.Publish(name, m); err != nil {
		return fmt.Errorf("ws: send to channel: %w", err)
	}
	return nil
}

func (h *Hub) publication(msg Message, policy hub.Policy) (hub.Message, error) {
	data, err := msg.encode()
	if err != nil {
		return hub.Message{}, err
	}
	return hub.Message{Policy: policy, Encode: func(hub.Form) []byte { return data }}, nil
}

// SendProcessOutput sends a line of a process to the channel "process:ID".
func (h *Hub) SendProcessOutput(processID, line string) error {
	return h.SendToChannel("process:"+processID, Message{Type: TypeProcessOutput, ProcessID: processID, Data: line})
}

// SendProcessStatus sends the state of a process, such as "running" or "exited", to the channel
// "process:ID". Data is {"status": STATUS, "exitCode": CODE}.
func (h *Hub) SendProcessStatus(processID, status string, exitCode int) error {
	return h.SendToChannel("process:"+processID, Message{
		Type: TypeProcessStatus, ProcessID: processID, Data: map[string]any{"status": status, "exitCode": exitCode},
	})
}

// SendError broadcasts a failure. Data is the text.
func (h *Hub) SendError(text string) error {
	return h.Broadcast(Message{Type: TypeError, Data: text})
}

// SendEvent broadcasts an event of the application. Data is {"event": EVENT, "data": DATA}.
func (h *Hub) SendEvent(event string, data any) error {
	return h.Broadcast(Message{Type: TypeEvent, Data: map[string]any{"event": event, "data": data}})
}

// Subscribe adds a client to a channel, without calling [HubConfig.OnSubscribe]. Further calls
// change nothing. It fails with [ErrChannelName], at a limit, and if the client has gone.
func (h *Hub) Subscribe(client *Client, channel string) error {
	if err := checkChannel(channel); err != nil {
		return err
	}
	if err := client.conn.Join(channel, hub.Everyone, nil); err != nil {
		return fmt.Errorf("ws: subscribe: %w", err)
	}
	return nil
}

// Unsubscribe removes a client from a channel. After it returns, no more messages of the channel
// are queued for the client.
func (h *Hub) Unsubscribe(client *Client, channel string) {
	if client.conn.Leave(channel) && h.cfg.OnUnsubscribe != nil {
		h.cfg.OnUnsubscribe(client, channel)
	}
}

func checkChannel(name string) error {
	if name == "" || len(name) > maxChannelName {
		return ErrChannelName
	}
	return nil
}

// HubStats are the numbers of a hub at one moment. Totals only rise.
type HubStats struct {
	// Clients, Channels and Subscribers are current numbers. A client counts as a subscriber of
	// each of its channels.
	Clients     int `json:"clients"`
	Channels    int `json:"channels"`
	Subscribers int `json:"subscribers"`
	// Sent counts messages that were queued for clients. Dropped counts those that a client missed
	// because its queue was full. Received counts messages from clients.
	Sent     uint64 `json:"sent"`
	Dropped  uint64 `json:"dropped"`
	Received uint64 `json:"received"`
	// Slow counts clients that were disconnected because their queue was full. Refused counts
	// clients that failed to authenticate. Panics counts panics in callbacks.
	Slow    uint64 `json:"slow"`
	Refused uint64 `json:"refused"`
	Panics  uint64 `json:"panics"`
}

// Stats returns the hub's numbers. Its cost grows with the number of channels.
func (h *Hub) Stats() HubStats {
	s := h.core.Stats()
	subscribers := 0
	h.core.EachChannel(func(_ string, members int) bool {
		subscribers += members
		return true
	})
	return HubStats{
		Clients: h.ClientCount(), Channels: s.Channels, Subscribers: subscribers,
		Sent: s.Queued, Dropped: s.Dropped, Received: s.Received,
		Slow: s.SlowCloses, Refused: h.refused.Load(), Panics: s.Panics + h.panics.Load(),
	}
}

// ClientCount returns the number of accepted clients. It counts a client before its OnConnect, and
// no longer in its OnDisconnect.
func (h *Hub) ClientCount() int { return int(h.clients.Load()) }

// ChannelCount returns the number of channels that have subscribers.
func (h *Hub) ChannelCount() int { return h.core.Stats().Channels }

// ChannelSubscriberCount returns the number of subscribers of a channel.
func (h *Hub) ChannelSubscriberCount(channel string) int { return h.core.Subscribers(channel) }

// AllClients iterates over the accepted clients, in no order. It may or may not include clients
// that connect or disconnect meanwhile.
func (h *Hub) AllClients() iter.Seq[*Client] {
	return func(yield func(*Client) bool) {
		more := true
		h.core.Each(func(c *hub.Conn) {
			if own, ok := c.Handler().(handler); ok && more && own.client.hub == h && own.client.accepted.Load() {
				more = yield(own.client)
			}
		})
	}
}

// AllChannels iterates over the names of the channels that have subscribers, in no order.
func (h *Hub) AllChannels() iter.Seq[string] {
	return func(yield func(string) bool) {
		h.core.EachChannel(func(name string, _ int) bool { return yield(name) })
	}
}
