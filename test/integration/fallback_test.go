package integration_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/protocol/fallback/fallbacktest"
	"github.com/tidewire/tidewire/internal/testenv"
)

const helloFrame = `{"type":"hello","protocol":1}`

// poller is a client of the HTTP fallback that polls only when a test wants a frame.
type poller struct {
	*fallbacktest.Client
	t      *testing.T
	unread []message
}

func (s *server) newPoller() *poller {
	return &poller{t: s.t, Client: &fallbacktest.Client{HTTP: s.http.Client(), URL: s.http.URL, Header: http.Header{}}}
}

// poller connects and says hello.
func (s *server) poller(protocols ...string) *poller {
	s.t.Helper()
	p := s.newPoller()
	p.check(p.Open(s.t.Context(), protocols...))
	p.send(helloFrame)
	p.want("welcome")
	return p
}

func (p *poller) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *poller) send(frames ...string) {
	p.t.Helper()
	p.check(p.Send(p.t.Context(), frames...))
}

func (p *poller) read() (message, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), testenv.Patience)
	defer cancel()
	for len(p.unread) == 0 {
		err := p.Receive(ctx, false, func(frame []byte) {
			var m message
			p.check(json.Unmarshal(frame, &m))
			p.unread = append(p.unread, m)
		})
		if err != nil {
			return message{}, err
		}
	}
	m := p.unread[0]
	p.unread = p.unread[1:]
	return m, nil
}

func (p *poller) want(kind string) message {
	p.t.Helper()
	m, err := p.read()
	if err != nil || m.Type != kind {
		p.t.Fatalf("got %+v, %v; want %s", m, err, kind)
	}
	return m
}

func (p *poller) subscribe(channel string) {
	p.t.Helper()
	p.send(fmt.Sprintf(`{"type":"subscribe","sid":%q,"channel":%[1]q}`, channel))
	p.want("subscribed")
}

// wantClose fails unless the next thing to arrive is a close code.
func (p *poller) wantClose(code int) {
	p.t.Helper()
	m, err := p.read()
	if closed, ok := errors.AsType[*fallbacktest.Closed](err); !ok || closed.Code != code {
		p.t.Fatalf("got %+v, %v; want the close code %d", m, err, code)
	}
}

func (p *poller) post(path, body string) error {
	response, err := p.Post(p.t.Context(), path, json.RawMessage(body))
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func wantRejected(t *testing.T, err error, text string) {
	t.Helper()
	if _, ok := errors.AsType[*fallbacktest.Rejected](err); !ok || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a rejection with %q", err, text)
	}
}

// tokenIsActor takes a token for the id of its actor.
func tokenIsActor(r *http.Request) (*tidewire.Grant, error) {
	if token, _ := auth.Token(r); token != "wrong" {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: token}}, nil
	}
	return nil, nil
}

func (s *server) publishOrFail(channel string, data any) {
	s.t.Helper()
	if _, err := s.Publish(s.t.Context(), channel, data, tidewire.PublishOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

func TestFallbackRejectsBadRequestsAndKeepsTheConnection(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{Authenticate: tokenIsActor, HelloTimeout: testenv.Patience})
	p := s.poller("tidewire.token.ann")
	for _, c := range []struct{ path, body, want string }{
		{"", `{"protocols":[]}`, "400 PROTOCOL_VERSION"},
		{"", `{"protocols":["tidewire.1","tidewire.token.wrong"]}`, "401 SOCKET_UNAUTHENTICATED"},
		{"", `{"protocols":["` + strings.Repeat("x", 40_000) + `"]}`, "413 BODY_TOO_LARGE"},
		{"/receive", `{"after":2}`, "after is 2, but only 1 frames were sent"},
		{"/receive", `{"after":-1}`, "400 BODY_INVALID"},
		{"/receive", `{"offset":1}`, "offset"},
		{"/send", `{"seq":2,"frames":["{}"]}`, "seq is 2, but only 1 frames have arrived"},
		{"/send", `{"seq":1,"frames":[{}]}`, "400 BODY_INVALID"},
		{"/send", `{"seq":1,"close":{"code":1000,"reason":"` + strings.Repeat("x", 124) + `"}}`, "close.reason"},
	} {
		wantRejected(t, p.post(c.path, c.body), c.want)
	}

	p.Header.Set("Origin", "https://elsewhere.example.com")
	for _, path := range []string{"", "/receive", "/send"} {
		wantRejected(t, p.post(path, `{}`), "403 ORIGIN_FORBIDDEN")
	}
	p.Header.Del("Origin")

	stranger := s.newPoller()
	wantRejected(t, stranger.post("/receive", `{}`), "Tidewire-Connection is missing")
	stranger.ID = p.ID + "x"
	wantRejected(t, stranger.post("/send", `{}`), "410 CONNECTION_UNKNOWN")

	p.send(helloFrame)
	if m := p.want("welcome"); m.Actor != "ann" {
		t.Errorf("the actor is %q, want ann", m.Actor)
	}
	p.send(strings.Repeat(" ", 256<<10+1))
	p.wantClose(1009)
	if strings.Contains(s.logs.String(), p.ID) {
		t.Errorf("the id was logged:\n%s", s.logs)
	}
}

func TestFallbackResponsesPassProxiesAndBrowsers(t *testing.T) {
	t.Parallel()
	const origin = "https://app.example.com"
	s := start(t, tidewire.Options{AllowedOrigins: []string{origin}, HelloTimeout: testenv.Patience})
	p := s.poller()
	p.Header.Set("Origin", origin)
	for body, hasLength := range map[string]bool{`{"after":1,"waitMs":0}`: true, `{"after":1,"waitMs":1,"stream":true}`: false} {
		response, err := p.Post(t.Context(), "/receive", json.RawMessage(body))
		p.check(err)
		text, err := io.ReadAll(response.Body)
		p.check(errors.Join(err, response.Body.Close()))
		if string(text) != "event: open\ndata: 1\n\n" || hasLength != (response.ContentLength > 0) {
			t.Errorf("%s: got %q with the length %d", body, text, response.ContentLength)
		}
		for name, want := range map[string]string{
			"Cache-Control": "no-store, no-transform", "X-Accel-Buffering": "no", "Access-Control-Allow-Origin": origin,
		} {
			if got := response.Header.Get(name); got != want {
				t.Errorf("%s: %s = %q, want %q", body, name, got, want)
			}
		}
	}
}

func TestFallbackCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{DisableHTTPFallback: true})
	wantRejected(t, s.newPoller().Open(t.Context()), "http_fallback")
	s.connect()
}

func TestFallbackIsCountedByTransport(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{HelloTimeout: testenv.Patience})
	s.connect()
	s.poller()
	changes := s.poller()
	wantCounts := func(streams, polls int) {
		t.Helper()
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for name, count := range map[string]int{"websocket": 1, "sse": 0, "http-stream": streams, "http-poll": polls} {
			if want := fmt.Sprintf("tidewire_connections_by_transport{transport=%q} %d\n", name, count); !strings.Contains(w.Body.String(), want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
	}
	wantCounts(0, 2)
	changes.check(changes.post("/receive", `{"after":1,"stream":true}`))
	wantCounts(1, 1)
}

func TestAbandonedFallbackConnectionsTakeAPlaceUntilTheyTimeOut(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	full := start(t, tidewire.Options{Limits: tidewire.Limits{Connections: 2}, HelloTimeout: testenv.Patience})
	full.connect()
	p := full.newPoller()
	p.check(p.Open(t.Context()))
	wantRejected(t, full.newPoller().Open(t.Context()), "503 CONNECTION_LIMIT")
	if _, response, _ := full.dialRaw(dialOptions{}); response == nil || problemOf(t, response).Code != "CONNECTION_LIMIT" {
		t.Error("a socket was accepted beyond the limit")
	}

	mute := start(t, tidewire.Options{HelloTimeout: 20 * time.Millisecond}).newPoller()
	mute.check(mute.Open(t.Context()))
	mute.wantClose(4002)

	s := start(t, tidewire.Options{PingInterval: 20 * time.Millisecond, PongTimeout: 50 * time.Millisecond, HelloTimeout: testenv.Patience})
	silent := s.newPoller()
	silent.check(silent.Open(t.Context()))
	testenv.Eventually(t, "the silent connection ends", func() bool { return s.Stats().DeadPeers == 1 && s.Stats().Connections == 0 })
	testenv.Eventually(t, "its id is forgotten", func() bool { return silent.post("/send", `{}`) != nil })
}

func TestFallbackClientThatNeverAcknowledgesTakesBoundedMemory(t *testing.T) {
	t.Parallel()
	s := start(t, tidewire.Options{HelloTimeout: testenv.Patience}, func(n *tidewire.Node) error {
		return n.Channel("lossy", tidewire.ChannelOptions{Guard: tidewire.Public, Policy: tidewire.PolicyDropOldest})
	})
	p := s.poller()
	p.subscribe("lossy")
	position, data := p.After, strings.Repeat("x", 10_000)
	for range 40 {
		for range 10 {
			s.publishOrFail("lossy", data)
		}
		kept := 0
		p.After = position
		p.check(p.Receive(t.Context(), false, func(frame []byte) { kept += len(frame) }))
		// The window may be exceeded by one frame and one write of the hub.
		if limit := (256+16)<<10 + 2*len(data); kept > limit {
			t.Fatalf("the server keeps %d bytes of frames, want at most %d", kept, limit)
		}
	}
	if s.Stats().Dropped == 0 {
		t.Error("the channel's policy for slow consumers did not apply")
	}
}

func TestRemoveThenPublishLeaksNothingToAPoller(t *testing.T) {
	t.Parallel()
	var member atomic.Bool
	guard := func(context.Context, tidewire.Access) error {
		if !member.Load() {
			return tidewire.ErrDenied
		}
		return nil
	}
	options := tidewire.Options{Authenticate: tokenIsActor, HelloTimeout: testenv.Patience, Limits: tidewire.Limits{FramesPerSecond: 100_000, FrameBurst: 1000}}
	s := start(t, options, func(n *tidewire.Node) error { return n.Channel("team", tidewire.ChannelOptions{Guard: guard}) })
	p := s.poller("tidewire.token.ann")
	p.subscribe("open.marks")
	for round := range 200 {
		member.Store(true)
		p.subscribe("team")
		s.publishOrFail("team", "allowed")
		p.want("message")
		member.Store(false)
		p.check(s.Reauthorize(t.Context(), "ann"))
		s.publishOrFail("team", "secret")
		s.publishOrFail("open.marks", round)
		p.want("unsubscribed")
		if m := p.want("message"); m.Channel != "open.marks" {
			t.Fatalf("round %d: %s leaked", round, m.Data)
		}
	}

	// A disconnect also takes back what the client has not fetched.
	written := s.Stats().Written
	s.publishOrFail("open.marks", "not fetched")
	testenv.Eventually(t, "the frame leaves the hub", func() bool { return s.Stats().Written > written })
	_, err := s.Disconnect(t.Context(), "ann")
	p.check(err)
	p.wantClose(1008)
}

func TestAnyNodeServesAFallbackConnection(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{HelloTimeout: testenv.Patience, DrainWindow: testenv.Patience})
	owner, draining, other := nodes[0], nodes[1], nodes[2]
	p := owner.poller()
	p.URL = draining.http.URL
	p.subscribe("open.a")

	// A repeated request doubles nothing, on whichever node it arrives.
	seq := p.Seq
	for _, node := range nodes {
		p.URL = node.http.URL
		p.Seq = seq
		p.send(`{"type":"publish","channel":"open.a","data":1}`)
	}
	p.send(`{"type":"publish","channel":"open.a","data":2}`)
	for _, want := range []string{"1", "2"} {
		if m := p.want("message"); string(m.Data) != want {
			t.Fatalf("got %s, want %s", m.Data, want)
		}
	}
	wantRejected(t, p.post("/receive", `{"after":99}`), "400 BODY_INVALID")

	// An id names a member, and is never taken for an address.
	var asked atomic.Bool
	outsider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Store(true) }))
	defer outsider.Close()
	secret, name, _ := strings.Cut(p.ID, ".")
	stranger := other.newPoller()
	for _, id := range []string{"x." + name, secret + "." + base64.RawURLEncoding.EncodeToString([]byte(outsider.URL)), secret + ".%"} {
		stranger.ID = id
		wantRejected(t, stranger.post("/send", `{}`), "410 CONNECTION_UNKNOWN")
	}
	if asked.Load() {
		t.Error("a request went to an address from an id")
	}

	// A node that drains sends its own clients away, and still forwards.
	own := draining.poller()
	own.URL = other.http.URL
	go draining.stop()
	own.want("reconnect")
	wantRejected(t, draining.newPoller().Open(t.Context()), "503 DRAINING")
	p.URL = draining.http.URL
	p.send(helloFrame)
	p.want("welcome")
	for _, leaving := range []*poller{p, own} {
		leaving.check(leaving.post("/send", fmt.Sprintf(`{"seq":%d,"close":{"code":1000}}`, leaving.Seq)))
	}
	for _, node := range nodes {
		node.stop()
		if strings.Contains(node.logs.String(), secret) {
			t.Errorf("the id was logged:\n%s", node.logs)
		}
	}
}
