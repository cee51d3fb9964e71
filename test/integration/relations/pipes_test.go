package relations_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// pipedNode is a node whose connections have no buffers, so a client that does not read holds it
// back at once. It counts the bytes in both directions.
type pipedNode struct {
	*tidewire.Node
	t       testing.TB
	http    *http.Client
	bytes   atomic.Int64
	running sync.WaitGroup
	accepts chan net.Conn

	mu  sync.Mutex // guards below
	log strings.Builder
}

// startPiped runs a node. A client's bearer token is its actor's id.
func startPiped(t testing.TB, db *database, limits tidewire.Limits) *pipedNode {
	n := &pipedNode{t: t, accepts: make(chan net.Conn)}
	n.Node = app.NewNode(t, tidewire.Options{
		Judged:   true, // Many rules are odd on purpose.
		Database: db.Database, Logger: slog.New(slog.NewTextHandler(n, nil)), Limits: limits, WriteTimeout: testenv.Patience,
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			return &tidewire.Grant{Actor: tidewire.Actor{ID: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")}}, nil
		},
	})
	n.http = &http.Client{Transport: &http.Transport{DialContext: n.dial}}
	n.running.Go(func() { _ = n.Run(t.Context()) })
	n.running.Go(func() { _ = http.Serve(n, n.Node) })
	t.Cleanup(n.running.Wait)
	return n
}

func (n *pipedNode) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(line)
}

func (n *pipedNode) logged() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

func (n *pipedNode) Accept() (net.Conn, error) {
	select {
	case conn := <-n.accepts:
		return conn, nil
	case <-n.t.Context().Done():
		return nil, net.ErrClosed
	}
}

func (n *pipedNode) Close() error   { return nil }
func (n *pipedNode) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

func (n *pipedNode) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case n.accepts <- far:
		context.AfterFunc(n.t.Context(), func() { _ = near.Close() })
		return countedConn{near, &n.bytes}, nil
	case <-n.t.Context().Done():
		return nil, net.ErrClosed
	}
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (n *pipedNode) client(actor string) *client.Client {
	token := func(context.Context) (string, error) { return actor, nil }
	c := must(client.New(client.Options{URL: "http://localhost", HTTPClient: n.http, Token: token, Logger: quiet}))
	n.running.Go(func() { _ = c.Run(n.t.Context()) })
	return c
}

// rawClient reads only when a test asks it to.
type rawClient struct {
	t    testing.TB
	conn *websocket.Conn
}

type rawFrame struct {
	Type, Code, Cause, Text string
	OrderSum                string
	First, Last             bool
	Rows, Items             []json.RawMessage
	Ops                     []map[string]json.RawMessage

	size int
}

// subscribe connects and subscribes. members are further members of the command.
func (n *pipedNode) subscribe(actor, query, members string) *rawClient {
	conn, _, err := websocket.Dial(n.t.Context(), "ws://localhost/v1/socket", &websocket.DialOptions{
		HTTPClient: n.http, Subprotocols: []string{"tidewire.1"}, HTTPHeader: http.Header{"Authorization": {"Bearer " + actor}},
	})
	check(n.t, err)
	conn.SetReadLimit(-1)
	n.t.Cleanup(func() { _ = conn.CloseNow() })
	c := &rawClient{n.t, conn}
	c.send(`{"type":"hello","protocol":1}`)
	c.want("welcome")
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","query":%q%s}`, query, members))
	return c
}

func (c *rawClient) send(text string) {
	check(c.t, c.conn.Write(c.t.Context(), websocket.MessageText, []byte(text)))
}

func (c *rawClient) read() rawFrame {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience)
	defer cancel()
	_, text, err := c.conn.Read(ctx)
	check(c.t, err)
	return c.parse(text)
}

func (c *rawClient) parse(text []byte) rawFrame {
	f := rawFrame{size: len(text)}
	check(c.t, json.Unmarshal(text, &f))
	return f
}

func (c *rawClient) want(kind string) rawFrame {
	c.t.Helper()
	f := c.read()
	if f.Type != kind {
		c.t.Fatalf("got %s %s %s, want %s", f.Type, f.Code, f.Cause, kind)
	}
	return f
}

// join reads the rest of a frame in parts, whose first ones have the given text.
func (c *rawClient) join(text string) rawFrame {
	c.t.Helper()
	whole := []byte(text)
	for {
		part := c.want("part")
		whole = append(whole, part.Text...)
		if part.Last {
			return c.parse(whole)
		}
	}
}
