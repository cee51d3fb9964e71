package accept

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// WebSocket returns the protocol of clients that speak a dialect over a WebSocket at a path.
func WebSocket(name, path string, d dialect.Dialect) Protocol {
	return Protocol{Name: name, Dialect: d, Routes: func(a *Acceptor, f hub.Form) []rest.Route {
		return []rest.Route{rest.ForAll(path, a.serveSocket(f, d.Traits().Subprotocol))}
	}}
}

// serveSocket connects clients that speak the protocol of a form.
func (a *Acceptor) serveSocket(f hub.Form, subprotocol string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := hub.CheckHandshake(r); err != nil {
			a.refuseHandshake(w, err)
			return
		}
		if err := CheckSubprotocol(r, subprotocol); err != nil {
			a.Problems.Write(w, err)
			return
		}
		arrival := a.Sessions.Arrivals.Begin()
		defer arrival.End()
		grant, err := a.AdmitSession(r, arrival)
		if err != nil {
			if !a.tellsPage(r, err) || a.Sessions.Refuse(w, r, f, err) != nil {
				a.Problems.Write(w, err)
			}
			return
		}
		s, err := a.Sessions.Open(w, r, f, grant)
		if err != nil {
			a.refuseHandshake(w, err)
			return
		}
		a.Opened(r, s, grant, arrival)
		if a.Draining() { // It slipped in while the drain began.
			s.SendAway(0)
		}
	}
}

// AdmitSession is [Acceptor.Admit] for a client that stays to send commands. It also times the
// decision, and lists an overload among the rejections.
func (a *Acceptor) AdmitSession(r *http.Request, arrival *clients.Arrival) (*access.Grant, error) {
	began := time.Now()
	var grant *access.Grant
	var err error
	if ticket, isPresented := ticketOf(r); isPresented {
		grant, err = a.admitTicket(r, ticket)
	} else {
		grant, err = a.Admit(r, arrival)
	}
	if err != nil {
		a.Connects.Since("rejected", began)
		a.recordOverload(r, err)
		return nil, err
	}
	a.Connects.Since("accepted", began)
	return grant, nil
}

// CheckSubprotocol rejects a handshake that does not offer a subprotocol, unless that is empty.
func CheckSubprotocol(r *http.Request, subprotocol string) error {
	if subprotocol != "" && !slices.Contains(subprotocols(r), subprotocol) {
		return wire.Errorf(wire.CodeProtocolVersion, "the client does not offer the subprotocol %s", subprotocol)
	}
	return nil
}

// tellsPage reports whether a page is told on a connection that its credential is wrong: all that a
// browser says of a refused handshake is that there is no connection. These connections have a
// budget of their own.
func (a *Acceptor) tellsPage(r *http.Request, err error) bool {
	return r.Header.Get("Origin") != "" && errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}) && a.mayTell(r)
}

func (a *Acceptor) refuseHandshake(w http.ResponseWriter, err error) {
	var h *hub.HandshakeError
	switch {
	case errors.Is(err, hub.ErrConnLimit):
		a.Problems.Write(w, a.errFull())
	case errors.Is(err, hub.ErrNotRunning):
		a.Problems.Write(w, &wire.Error{Code: wire.CodeDraining, Message: "the node is not running", Retry: wire.Spread(wire.RetryLater)})
	case errors.As(err, &h):
		if h.Status == http.StatusUpgradeRequired {
			w.Header().Set("Upgrade", "websocket")
			w.Header().Set("Sec-WebSocket-Version", "13")
		}
		a.Problems.WriteStatus(w, h.Status, wire.Errorf(wire.CodeHandshakeInvalid, "%s", h.Reason), nil)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		a.Logger.Error("connection dropped: too many open files; raise the file limit or lower limits.connections", "error", err)
	default: // the connection was taken over already and is closed
		a.Logger.Debug("upgrade failed", "error", err)
	}
}

// ticketPrefix begins the subprotocol with which a page presents a ticket.
const ticketPrefix = "tidewire.ticket."

// ticketOf returns the ticket that a handshake presents.
func ticketOf(r *http.Request) (ticket string, ok bool) {
	for _, offered := range subprotocols(r) {
		if ticket, ok := strings.CutPrefix(offered, ticketPrefix); ok {
			return ticket, true
		}
	}
	return "", false
}

// subprotocols returns those that the client offers.
func subprotocols(r *http.Request) (offered []string) {
	for _, v := range r.Header.Values("Sec-WebSocket-Protocol") {
		for p := range strings.SplitSeq(v, ",") {
			offered = append(offered, strings.TrimSpace(p))
		}
	}
	return offered
}
