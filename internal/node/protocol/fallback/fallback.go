// Package fallback carries the native protocol over HTTP streaming and long polling, for clients
// whose network blocks WebSocket. spec/protocol.md describes the requests.
//
// A connection is an ordinary session, attached to the hub through a [link] in place of a socket.
// Guards, limits, backpressure, expiry and draining therefore apply as they do to a WebSocket.
//
// # Ordering
//
// Both directions count their frames, and each request says where it continues. A request that is
// lost, repeated or late therefore loses and doubles nothing.
//
// # Bounds
//
// A connection keeps the frames that its client has not acknowledged. At [window] bytes it takes no
// more from the hub, whose queue then fills as it does for a slow socket. It has a place in the hub
// from its first request until it closes. After that only its close code is kept, for [keepClosed]
// and for at most [maxClosed] connections.
//
// # Clusters
//
// An id names the node that has the connection, and other nodes forward its requests there. The
// rest of the id is a secret that stands for the client's credential, so it is never logged.
package fallback

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/protocol/accept"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
)

// The names of the two transports, as operators see them.
const (
	nameStream = "http-stream"
	namePoll   = "http-poll"
)

const (
	// keepClosed is how long a client that polls can still learn why its connection was closed.
	keepClosed = 30 * time.Second
	maxClosed  = 16_384
	// longestResponse is below the idle timeout of common proxies.
	longestResponse = 25 * time.Second
)

// Cluster is what a server needs of the other nodes.
type Cluster interface {
	Name() string
	Nodes() []cluster.Node
	Transport() http.RoundTripper
}

// Config is what a [Server] needs.
type Config struct {
	// Disabled rejects new connections. Requests for those of other nodes are still forwarded.
	Disabled bool
	// Dialect is the native protocol.
	Dialect dialect.Dialect
	// FrameBytes bounds a frame from a client.
	FrameBytes int
	// PingInterval bounds how long a response stays open, so that the next request comes as often
	// as a socket's pong. PongTimeout is how long a full backlog waits for an acknowledgement.
	PingInterval, PongTimeout time.Duration
}

// Server holds the HTTP connections of a node. Its methods may be called from any goroutine.
type Server struct {
	config Config
	// Cluster is nil if the node is alone. It is set before the first request.
	Cluster Cluster

	// Set by routes, then read-only.
	acceptor *accept.Acceptor
	form     hub.Form
	warnings *ratelog.Logger

	running context.Context
	stop    context.CancelFunc

	mu       sync.Mutex // guards below
	bySecret map[string]*link
	byConn   map[*hub.Conn]*link
	closed   int // the links in bySecret that only have their close code
}

// New returns a server. It starts nothing.
func New(c Config) *Server {
	s := &Server{config: c, bySecret: map[string]*link{}, byConn: map[*hub.Conn]*link{}}
	s.running, s.stop = context.WithCancel(context.Background())
	return s
}

// Stop ends the requests that are being forwarded. The node's own connections end with its hub.
func (s *Server) Stop() { s.stop() }

// Protocol returns the server as a protocol of a node.
func (s *Server) Protocol() accept.Protocol {
	return accept.Protocol{
		Name: nameStream, OtherNames: []string{namePoll}, NameOf: s.nameOf,
		Dialect: s.config.Dialect, Framing: new(framing()), Routes: s.routes,
	}
}

// nameOf returns the transport of a connection's latest request.
func (s *Server) nameOf(c *hub.Conn) string {
	s.mu.Lock()
	l := s.byConn[c]
	s.mu.Unlock()
	if l != nil && l.polls.Load() {
		return namePoll
	}
	return nameStream
}

func (s *Server) find(secret string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bySecret[secret]
}

// register makes a link known until the hub closes it. The hub must not have started it yet.
func (s *Server) register(secret string, c *hub.Conn, l *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bySecret[secret] = l
	s.byConn[c] = l
	l.onClose = func(hasCloseCode bool) { s.retire(secret, c, hasCloseCode) }
}

func (s *Server) retire(secret string, c *hub.Conn, hasCloseCode bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byConn, c)
	if !hasCloseCode || s.closed >= maxClosed {
		delete(s.bySecret, secret)
		return
	}
	s.closed++
	time.AfterFunc(keepClosed, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closed--
		delete(s.bySecret, secret)
	})
}
