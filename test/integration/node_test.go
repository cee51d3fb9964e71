package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"
	"go.uber.org/goleak"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(testenv.M{M: m}, goleak.Cleanup(func(code int) {
		http.DefaultClient.CloseIdleConnections()
		os.Exit(code)
	}))
}

// logs collects what a node logs.
type logs = testenv.Buffer

// server is a node that serves over HTTP for one test.
type server struct {
	*tidewire.Node
	t    *testing.T
	http *httptest.Server
	logs *logs
	stop func()      // ends Run and waits for it
	deaf atomic.Bool // other nodes get no answer: see startLinked
}

// start runs a node. With nothing else said, channels "open.**" allow everything and have presence.
func start(t *testing.T, opts tidewire.Options, declare ...func(*tidewire.Node) error) *server {
	t.Helper()
	l := &logs{}
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	if opts.WriteTimeout == 0 {
		opts.WriteTimeout = testenv.Patience // readers that stall come back, however busy the machine is
	}
	declare = append(declare, func(n *tidewire.Node) error {
		return n.Channel("open.**", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Presence: true})
	})
	served := app.Start(t, opts, declare...)
	return &server{Node: served.Node, t: t, logs: l, http: served.HTTP, stop: served.Stop}
}

// awaitStartupCheck must precede a migration that a mutation does not fit. A node already serves
// during its check, and stops if that sees such a table.
func (s *server) awaitStartupCheck() {
	s.t.Helper()
	testenv.Eventually(s.t, "the startup check", func() bool {
		return strings.Contains(s.logs.String(), "checked the declared mutations")
	})
}

// message is anything that a server says.
type message struct {
	Tab          string          `json:"tab"`
	Type         string          `json:"type"`
	SID          string          `json:"sid"`
	ID           string          `json:"id"`
	Re           string          `json:"re"`
	Channel      string          `json:"channel"`
	Code         string          `json:"code"`
	Cause        string          `json:"cause"`
	Fix          string          `json:"fix"`
	Data         json.RawMessage `json:"data"`
	RetryAfterMs int64           `json:"retryAfterMs"`
	AfterMs      *int64          `json:"afterMs"`
	ExpiresInMs  int64           `json:"expiresInMs"`
	HeartbeatMs  int64           `json:"heartbeatMs"`
	Session      string          `json:"session"`
	Actor        string          `json:"actor"`
	Build        string          `json:"build"`
	Member       string          `json:"member"`
	Count        uint64          `json:"count"`
	Version      uint64          `json:"version"`
	Total        int             `json:"total"`
	Offset       *uint64         `json:"offset"`
	Epoch        string          `json:"epoch"`
	Recovered    *bool           `json:"recovered"`
	Snapshot     *[]member       `json:"snapshot"`
	Joins        []member        `json:"joins"`
	Updates      []member        `json:"updates"`
	Leaves       []string        `json:"leaves"`
	From         *struct {
		Actor   string `json:"actor"`
		Session string `json:"session"`
	} `json:"from"`
	Limits map[string]int `json:"limits"`
}

type member struct {
	ID       string                     `json:"id"`
	Data     json.RawMessage            `json:"data"`
	Sessions []string                   `json:"sessions"`
	State    map[string]json.RawMessage `json:"state"`
}

// client is a raw client: it says exactly what a test tells it to.
type client struct {
	t    *testing.T
	conn *websocket.Conn
}

type dialOptions struct {
	header       http.Header
	subprotocols []string
}

func (s *server) dialRaw(o dialOptions) (*websocket.Conn, *http.Response, error) {
	return app.Dial(s.t, s.http.URL, websocket.DialOptions{Subprotocols: o.subprotocols, HTTPHeader: o.header})
}

// dial connects without saying hello.
func (s *server) dial(o dialOptions) *client {
	s.t.Helper()
	conn, _, err := s.dialRaw(o)
	if err != nil {
		s.t.Fatal(err)
	}
	return &client{t: s.t, conn: conn}
}

// connect connects and says hello.
func (s *server) connect() *client {
	s.t.Helper()
	return s.connectAs("")
}

// connectAs connects with a bearer token and says hello.
func (s *server) connectAs(token string) *client {
	s.t.Helper()
	o := dialOptions{}
	if token != "" {
		o.header = http.Header{"Authorization": {"Bearer " + token}}
	}
	c := s.dial(o)
	c.send(`{"type":"hello","protocol":1}`)
	c.want("welcome")
	return c
}

func (c *client) send(frames ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	for _, f := range frames {
		if err := c.conn.Write(ctx, websocket.MessageText, []byte(f)); err != nil {
			c.t.Fatalf("send %s: %v", f, err)
		}
	}
}

// read returns the next message.
func (c *client) read() (message, error) {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	_, b, err := c.conn.Read(ctx)
	if err != nil {
		return message{}, err
	}
	var m message
	if err := json.Unmarshal(b, &m); err != nil {
		c.t.Fatalf("the server sent %q: %v", b, err)
	}
	return m, nil
}

// want returns the next message, which must be of the type.
func (c *client) want(typ string) message {
	c.t.Helper()
	m, err := c.read()
	if err != nil {
		c.t.Fatalf("want %s: %v", typ, err)
	}
	if m.Type != typ {
		c.t.Fatalf("got %+v, want %s", m, typ)
	}
	return m
}

// await returns the next message that fits, and drops those before it.
func (c *client) await(what string, fits func(message) bool) message {
	c.t.Helper()
	for {
		m, err := c.read()
		if err != nil {
			c.t.Fatalf("waiting for %s: %v", what, err)
		}
		if fits(m) {
			return m
		}
	}
}

func (c *client) wantRefused(code string) message {
	c.t.Helper()
	m := c.want("refused")
	if m.Code != code {
		c.t.Fatalf("refused with %s (%s), want %s", m.Code, m.Cause, code)
	}
	if m.Cause == "" || m.Fix == "" {
		c.t.Fatalf("%s has no cause or no fix: %+v", code, m)
	}
	return m
}

// wantClose reads until the server closes, and checks the code.
func (c *client) wantClose(code int) {
	c.t.Helper()
	for {
		_, err := c.read()
		if err == nil {
			continue
		}
		if got := int(websocket.CloseStatus(err)); got != code {
			c.t.Fatalf("closed with %d (%v), want %d", got, err, code)
		}
		return
	}
}

// subscribe subscribes and waits until it is live.
func (c *client) subscribe(sid, channel string) {
	c.t.Helper()
	c.send(fmt.Sprintf(`{"type":"subscribe","sid":%q,"channel":%q}`, sid, channel))
	if m := c.want("subscribed"); m.SID != sid || m.Channel != channel {
		c.t.Fatalf("subscribed %+v", m)
	}
}

// problemOf reads a problem document.
func problemOf(t *testing.T, resp *http.Response) tidewire.Problem {
	t.Helper()
	if got := resp.Header.Get("Content-Type"); got != "application/problem+json" {
		t.Fatalf("Content-Type = %q", got)
	}
	var p tidewire.Problem
	if err := json.NewDecoder(resp.Body).Decode(&p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestNode_PublishReachesSubscribers(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{})
	a, b := s.connect(), s.connect()
	a.subscribe("1", "open.room")
	b.subscribe("x", "open.room")
	a.send(`{"type":"publish","channel":"open.room","id":"p1","data":{"text":"hi"}}`)
	got := b.want("message")
	if string(got.Data) != `{"text":"hi"}` || got.ID != "p1" || got.From == nil || got.From.Session == "" {
		t.Fatalf("message %+v", got)
	}
	a.want("message")
	a.want("published")
	p, err := s.Publish(t.Context(), "open.room", map[string]int{"n": 1}, tidewire.PublishOptions{})
	if err != nil || p.ID == "" {
		t.Fatal(p, err)
	}
	if m := b.want("message"); string(m.Data) != `{"n":1}` || m.From != nil || m.ID != p.ID {
		t.Fatalf("message %+v", m)
	}
	b.send(`{"type":"unsubscribe","sid":"x"}`)
	b.want("unsubscribed")
	_, _ = s.Publish(t.Context(), "open.room", 1, tidewire.PublishOptions{})
	b.send(`{"type":"hello","protocol":1}`)
	b.want("welcome")
	s.stop()
	b.wantClose(1012)
}

func TestNegativeTimesAreRefused(t *testing.T) {
	t.Parallel()
	for _, o := range []tidewire.Options{{ReauthorizeInterval: -1}, {HeartbeatInterval: -1}, {CommandTimeout: -1}} {
		if _, err := tidewire.New(o); err == nil {
			t.Errorf("New accepts %+v", o)
		}
	}
}

var errBackendDown = errors.New("backend down")

// A client may take an id for the identity of a message, also after a restart.
func TestNodesOfOneNameGiveDifferentMessageIDs(t *testing.T) {
	t.Parallel()
	id := func() string {
		node, err := tidewire.New(tidewire.Options{Name: "node1"})
		if err != nil {
			t.Fatal(err)
		}
		if err := node.Channel("a", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true}); err != nil {
			t.Fatal(err)
		}
		p, err := node.Publish(t.Context(), "a", 1, tidewire.PublishOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return p.ID
	}
	if first, second := id(), id(); first == second {
		t.Errorf("two messages have the id %s", first)
	}
}
