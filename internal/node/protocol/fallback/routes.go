package fallback

import (
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/protocol/accept"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

const (
	// idHeader carries a connection's id, which logs of URLs would reveal.
	idHeader     = "Tidewire-Connection"
	cacheControl = "no-store, no-transform"

	// openBytes and receiveBytes bound the bodies of those requests. The first fits a token.
	openBytes    = 32 << 10
	receiveBytes = 1 << 10
	// batchBytes is the room for small frames in the body of a send request.
	batchBytes = 256 << 10
	// maxReason is the longest reason that a WebSocket can close with.
	maxReason = 123

	// streamBytes ends a stream, so that the next request acknowledges it. The other half of the
	// window takes what is published until then.
	streamBytes = window / 2
)

var cors = browser.CORS{Headers: "Authorization, Content-Type, " + idHeader}

func (s *Server) routes(a *accept.Acceptor, form hub.Form) (routes []rest.Route) {
	s.acceptor = a
	s.form = form
	s.warnings = ratelog.New(a.Logger)
	for _, method := range []string{http.MethodPost, http.MethodOptions} {
		routes = append(routes,
			// As on a socket, the parameters of this URL belong to the application.
			rest.Route{Method: method, Path: "/v1/connections", Handle: s.handler(s.open), Open: true},
			rest.ForClients(method, "/v1/connections/receive", s.handler(s.withLink(s.receive, receiveBytes))),
			rest.ForClients(method, "/v1/connections/send", s.handler(s.withLink(s.send, s.sendBytes()))),
		)
	}
	return routes
}

// sendBytes bounds the body of a send request. As a JSON string, a frame is up to twice as long.
func (s *Server) sendBytes() int64 { return int64(2*s.config.FrameBytes + batchBytes) }

// operation serves a request. If it returns an error, it has written nothing.
type operation func(http.ResponseWriter, *http.Request) error

func (s *Server) handler(serve operation) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", cacheControl)
		h.Set("X-Accel-Buffering", "no") // This is for nginx.
		h.Set("X-Content-Type-Options", "nosniff")
		if err := s.acceptor.Door.Origin(r); err != nil {
			s.acceptor.Problems.Write(w, err)
			return
		}
		cors.Allow(w, r)
		if r.Method == http.MethodOptions {
			return
		}
		if err := serve(w, r); err != nil {
			s.acceptor.Problems.Write(w, err)
		}
	}
}

// withLink serves a request on the node that has its connection.
func (s *Server) withLink(serve func(http.ResponseWriter, *http.Request, *link) error, bodyBytes int64) operation {
	return func(w http.ResponseWriter, r *http.Request) error {
		id := r.Header.Get(idHeader)
		if id == "" {
			return wire.Errorf(wire.CodeConnectionUnknown, "the header %s is missing; a proxy must forward it", idHeader)
		}
		node, secret := parseID(id)
		// The secret decides, because a node that was taken for dead goes on under another name.
		if l := s.find(secret); l != nil {
			return serve(w, r, l)
		}
		return s.forward(w, r, node, bodyBytes)
	}
}

// open is POST /v1/connections.
func (s *Server) open(w http.ResponseWriter, r *http.Request) error {
	if s.config.Disabled {
		return wire.Errorf(wire.CodeNotFound, "this server accepts only WebSocket connections (http_fallback)")
	}
	var body struct {
		Protocols []string `json:"protocols"`
	}
	if err := rest.Decode(w, r, openBytes, &body); err != nil {
		return err
	}
	// Authenticators find the credential where a browser's handshake has it.
	handshake := r.Clone(r.Context())
	handshake.Header.Set("Sec-WebSocket-Protocol", strings.Join(body.Protocols, ", "))
	if err := accept.CheckSubprotocol(handshake, s.config.Dialect.Traits().Subprotocol); err != nil {
		return err
	}
	secret, err := s.connect(handshake)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	if origin := r.Header.Get("Origin"); origin != "" {
		w.Header().Set("Timing-Allow-Origin", origin) // The page can then see the HTTP version.
	}
	_, _ = w.Write([]byte(`{"id":"` + s.idOf(secret) + `"}` + "\n")) // Without a hello it ends soon.
	return nil
}

// connect admits a client and begins its session.
func (s *Server) connect(r *http.Request) (secret string, err error) {
	a := s.acceptor
	arrival := a.Sessions.Arrivals.Begin()
	defer arrival.End()
	grant, err := a.AdmitSession(r, arrival)
	if err != nil {
		return "", err
	}
	l := newLink(s.config.PongTimeout)
	c, err := a.Sessions.Hub.Attach(r.Context(), s.form, func() (net.Conn, []byte, error) { return l, nil, nil })
	if err != nil {
		return "", a.WhyNotAttached()
	}
	secret = rand.Text()
	s.register(secret, c, l)
	talk := conversation{s.config.Dialect.Open(r), l}
	session := a.Sessions.Serve(c, talk, grant, access.Address(r.RemoteAddr))
	a.Opened(r, session, grant, arrival)
	if a.Draining() { // It slipped in while the drain began.
		session.SendAway(0)
	}
	return secret, nil
}

// closeRevoked is the close code of a client that was disconnected, or whose credential has ended.
const closeRevoked = 1008

// conversation empties the backlog when the session is revoked. The session calls Close before the
// revocation returns, whereas the hub writes the close code later.
type conversation struct {
	dialect.Conversation
	link *link
}

func (c conversation) Close(code uint16) uint16 {
	if code == closeRevoked {
		c.link.revoke()
	}
	return c.Conversation.Close(code)
}

// send is POST /v1/connections/send.
func (s *Server) send(w http.ResponseWriter, r *http.Request, l *link) error {
	var body struct {
		Seq    uint64   `json:"seq"`
		Frames []string `json:"frames"`
		Close  *closing `json:"close"`
	}
	if err := rest.Decode(w, r, s.sendBytes(), &body); err != nil {
		return err
	}
	if body.Close != nil && len(body.Close.Reason) > maxReason {
		return wire.Errorf(wire.CodeBodyInvalid, "close.reason has more than %d bytes", maxReason)
	}
	if err := l.send(body.Seq, body.Frames, body.Close); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// responseTime is how long a response waits for frames at most.
func (s *Server) responseTime() time.Duration { return min(s.config.PingInterval, longestResponse) }

// receive is POST /v1/connections/receive.
func (s *Server) receive(w http.ResponseWriter, r *http.Request, l *link) error {
	var body struct {
		After  uint64  `json:"after"`
		Stream bool    `json:"stream"`
		WaitMs *uint32 `json:"waitMs"`
	}
	if err := rest.Decode(w, r, receiveBytes, &body); err != nil {
		return err
	}
	l.pong()
	from, err := l.receive(body.After, body.Stream)
	if err != nil {
		return err
	}
	wait := s.responseTime()
	if body.WaitMs != nil {
		wait = min(wait, time.Duration(*body.WaitMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	defer context.AfterFunc(ctx, from.expire)()

	out := newResponse(w, r, wait, s.acceptor.WriteTimeout)
	if body.Stream {
		stream(out, from, openEvent(body.After))
	} else {
		poll(out, from, openEvent(body.After))
	}
	return nil
}

// stream sends the first event at once, so that the client can tell whether a proxy buffers.
func stream(out *response, from *receiver, first []byte) {
	browser.SetEventHeaders(out.w.Header(), cacheControl)
	out.send(first)
	for more := true; more && out.err == nil && out.written < streamBytes; {
		more = from.next(out.send)
	}
}

// poll responds with the first frames, in a form that no proxy has a reason to hold back.
func poll(out *response, from *receiver, first []byte) {
	respond := func(events []byte) {
		h := out.w.Header()
		h.Set("Content-Type", "text/plain; charset=utf-8")
		h.Set("Content-Length", strconv.Itoa(len(first)+len(events)))
		out.write(first)
		out.write(events)
	}
	from.next(respond)
	if out.written == 0 {
		respond(nil)
	}
}
