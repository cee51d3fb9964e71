package ws

import (
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
)

// Subprotocol is the subprotocol that the hub selects if a client offers it. Clients need not offer
// any.
const Subprotocol = "tidewire.ws"

// firstFrameTime is how long a client may take to send its token.
const firstFrameTime = 10 * time.Second

// retryAfter is the delay in seconds that a client gets if the server cannot accept it now.
const retryAfter = "5"

// The close codes that this package sends.
const (
	codeNormal   = 1000
	codePolicy   = 1008
	codeTryLater = 1013
)

var (
	errNoToken = errors.New("ws: the first message was not a token")
	errLate    = errors.New("ws: no token came in time")
	errPanic   = errors.New("ws: the authenticator panicked")
)

// Handler returns the handler that accepts clients.
func (h *Hub) Handler() http.HandlerFunc { return h.HandleWebSocket }

// HandleWebSocket accepts one client. It answers 403 to a page of another origin and 401 to a
// client that is refused. It answers 503 with Retry-After if the hub is full or does not run, or if
// the authenticator could not decide.
func (h *Hub) HandleWebSocket(w http.ResponseWriter, r *http.Request) {
	if err := hub.CheckHandshake(r); err != nil {
		answer(w, err)
		return
	}
	if !h.originAllowed(r) {
		h.cfg.Logger.Warn("WebSocket connection refused: the page's origin is not in AllowedOrigins",
			"origin", r.Header.Get("Origin"), "host", r.Host)
		http.Error(w, "origin not allowed", http.StatusForbidden)
		return
	}
	result, wait := h.authenticateUpgrade(r)
	if !result.Valid && !wait {
		h.authFailed(r, result)
		if errors.Is(result.Error, auth.ErrUnavailable) {
			w.Header().Set("Retry-After", retryAfter)
			http.Error(w, "authentication unavailable", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, "unauthorized", http.StatusUnauthorized)
		return
	}
	conn, err := h.core.Upgrade(w, r, hub.UpgradeOptions{
		Protocol: func(offered string) bool { return offered == Subprotocol },
	})
	if err != nil {
		answer(w, err)
		return
	}
	c := &Client{hub: h, conn: conn, late: wait, frames: budget.NewFrames(h.clock(), h.cfg.FrameBurst)}
	if wait {
		c.pending = r.Clone(context.WithoutCancel(r.Context()))
		conn.SetMask(0) // no broadcast reaches it
		conn.SetIdle(firstFrameTime, codePolicy, "no token came in time")
	} else {
		c.accept(result)
	}
	conn.Start(handler{c})
	if !wait {
		c.expireAt(result.ExpiresAt)
		c.greet()
	}
}

// clock returns the milliseconds since the hub was made.
func (h *Hub) clock() uint32 { return uint32(time.Since(h.started).Milliseconds()) }

// answer tells a client why its handshake was refused. It ignores other errors: the connection has
// been taken over then, so no answer is possible.
func answer(w http.ResponseWriter, err error) {
	var refused *hub.HandshakeError
	if !errors.As(err, &refused) {
		return
	}
	switch refused.Status {
	case http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", retryAfter)
	case http.StatusUpgradeRequired:
		w.Header().Set("Upgrade", "websocket")
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Sec-WebSocket-Version", "13")
	}
	http.Error(w, refused.Reason, refused.Status)
}

func (h *Hub) originAllowed(r *http.Request) (ok bool) {
	if h.cfg.CheckOrigin == nil {
		return hub.OriginAllowed(r, h.cfg.AllowedOrigins)
	}
	h.contain(func() { ok = h.cfg.CheckOrigin(r) })
	return ok
}

// authenticateUpgrade authenticates a request. wait is true if the token may still come as the
// first message.
func (h *Hub) authenticateUpgrade(r *http.Request) (result AuthResult, wait bool) {
	if h.cfg.Authenticator == nil {
		return AuthResult{Valid: true}, false
	}
	result = h.authenticate(r)
	if result.Valid || !h.cfg.AllowFirstFrameAuth || errors.Is(result.Error, auth.ErrUnavailable) {
		return result, false
	}
	_, presented := auth.Token(r)
	return result, !presented
}

// authenticate calls the authenticator. A panic means that it could not decide.
func (h *Hub) authenticate(r *http.Request) (result AuthResult) {
	result.Error = errors.Join(auth.ErrUnavailable, errPanic)
	h.contain(func() { result = h.cfg.Authenticator.Authenticate(r) })
	return result
}

func (h *Hub) authFailed(r *http.Request, result AuthResult) {
	h.refused.Add(1)
	if h.cfg.OnAuthFailure != nil {
		h.contain(func() { h.cfg.OnAuthFailure(r, result) })
	}
}

// contain runs a callback that belongs to no connection, and logs a panic.
func (h *Hub) contain(f func()) {
	defer func() {
		if v := recover(); v != nil {
			h.panics.Add(1)
			h.cfg.Logger.Error("panic in a callback", "panic", v, "stack", string(debug.Stack()))
		}
	}()
	f()
}
