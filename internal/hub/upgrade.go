package hub

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/gobwas/ws"
)

// HandshakeError is returned for a refused upgrade. Nothing has been written to the client: the
// caller answers with Status.
type HandshakeError struct {
	Status int
	Reason string
	Err    error // [ErrConnLimit] or [ErrNotRunning], where that is the cause
}

func (e *HandshakeError) Error() string { return "hub: handshake: " + e.Reason }
func (e *HandshakeError) Unwrap() error { return e.Err }

// UpgradeOptions says how a connection is accepted.
type UpgradeOptions struct {
	// Form is the protocol of the connection. Its framing is [WebSocket], perhaps with another
	// ping.
	Form Form
	// Protocol selects a subprotocol among those that the client offers, in its order. Nil selects
	// none.
	Protocol func(offered string) bool
}

// CheckHandshake reports what is wrong with a request to upgrade, or nil. It does not look at the
// origin: see [OriginAllowed].
func CheckHandshake(r *http.Request) error {
	bad := func(status int, reason string) error { return &HandshakeError{Status: status, Reason: reason} }
	switch {
	case r.Method != http.MethodGet:
		return bad(http.StatusMethodNotAllowed, "the method is not GET")
	case r.ProtoMajor != 1 || r.ProtoMinor < 1:
		return bad(http.StatusHTTPVersionNotSupported, "HTTP/1.1 is needed")
	case r.Host == "":
		return bad(http.StatusBadRequest, "no host")
	case !headerHas(r.Header, "Connection", "upgrade") || !headerHas(r.Header, "Upgrade", "websocket"):
		return bad(http.StatusUpgradeRequired, "not a WebSocket upgrade")
	case r.Header.Get("Sec-WebSocket-Version") != "13":
		return bad(http.StatusUpgradeRequired, "Sec-WebSocket-Version is not 13")
	case len(r.Header.Get("Sec-WebSocket-Key")) != 24:
		return bad(http.StatusBadRequest, "bad Sec-WebSocket-Key")
	}
	return nil
}

func headerHas(h http.Header, name, token string) bool {
	for _, v := range h.Values(name) {
		for t := range strings.SplitSeq(v, ",") {
			if strings.EqualFold(strings.TrimSpace(t), token) {
				return true
			}
		}
	}
	return false
}

// Upgrade answers a request to upgrade and returns the connection, which does nothing until
// [Conn.Start]. The caller has decided that the client may connect. A refusal is a
// [*HandshakeError], and nothing has been written.
func (h *Hub) Upgrade(w http.ResponseWriter, r *http.Request, o UpgradeOptions) (*Conn, error) {
	if err := CheckHandshake(r); err != nil {
		return nil, err
	}
	deflate := h.opts.Compression && offersDeflate(r.Header)
	c, err := h.Attach(r.Context(), o.Form, func() (net.Conn, []byte, error) {
		return h.upgrade(w, r, o, deflate)
	})
	switch {
	case errors.Is(err, ErrNotRunning), errors.Is(err, ErrConnLimit):
		return nil, &HandshakeError{Status: http.StatusServiceUnavailable, Reason: err.Error(), Err: err}
	case err != nil:
		return nil, fmt.Errorf("hub: upgrade: %w", err)
	}
	c.deflate = deflate
	return c, nil
}

// upgrade writes the answer. It returns the socket, and the bytes that came with the request.
func (h *Hub) upgrade(w http.ResponseWriter, r *http.Request, o UpgradeOptions, deflate bool) (net.Conn, []byte, error) {
	answer := http.Header{} // its keys are not canonical: some small clients look for these
	if p := selectProtocol(r.Header, o.Protocol); p != "" {
		answer["Sec-WebSocket-Protocol"] = []string{p}
	}
	if deflate {
		answer["Sec-WebSocket-Extensions"] = []string{deflateAnswer}
	}
	up := ws.HTTPUpgrader{Header: answer, Timeout: h.opts.WriteTimeout}
	conn, rw, _, err := up.Upgrade(plain(r), w)
	if err != nil {
		if conn != nil {
			_ = conn.Close()
		}
		return nil, nil, err
	}
	early := make([]byte, rw.Reader.Buffered())
	_, _ = io.ReadFull(rw, early)
	return conn, early, nil
}

// plain returns a request that [CheckHandshake] has accepted as the library wants it. The library
// is stricter, and would answer other requests by itself after it has taken the connection over.
func plain(r *http.Request) *http.Request {
	r = r.WithContext(r.Context())
	r.Header = http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"},
		"Sec-Websocket-Key": {r.Header.Get("Sec-WebSocket-Key")},
	}
	return r
}

// selectProtocol returns the first subprotocol offered that is accepted, or nothing.
func selectProtocol(h http.Header, accept func(offered string) bool) string {
	if accept == nil {
		return ""
	}
	for _, line := range h.Values("Sec-WebSocket-Protocol") {
		for p := range strings.SplitSeq(line, ",") {
			if p = strings.TrimSpace(p); p != "" && accept(p) {
				return p
			}
		}
	}
	return ""
}
