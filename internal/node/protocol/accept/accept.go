// Package accept lets clients in. It decides whether the node takes a connection, finds out who
// makes it, and hands it to the sessions or the documents.
//
// # Protocols
//
// A node has one list of [Protocols]. Each brings its dialect, its framing and its routes. A route
// begins an arrival, calls [Acceptor.Admit], opens an ordinary session and calls [Acceptor.Opened].
// Package sse is an example that does not use WebSocket.
package accept

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/latency"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/wire"
)

// Config is what an [Acceptor] needs. All of it is required.
type Config struct {
	Door      *access.Door
	Sessions  *session.Holder
	Documents *documents.Service
	Admin     *admin.API
	Problems  *rest.Problems
	Logger    *slog.Logger
	// IsTicket reports whether the node can read a ticket of a live endpoint.
	IsTicket func(ticket string) bool

	// Accepts paces new connections, and Connections bounds the open ones.
	Accepts     *budget.Accepts
	Connections int
	// Draining reports whether the node is shutting down.
	Draining                  func() bool
	DrainWindow, WriteTimeout time.Duration
	// Connects times the admission of sockets.
	Connects *latency.Histogram
}

// Acceptor lets the clients of a node in. Its methods may be called from any goroutine.
type Acceptor struct {
	Config
	tellings *budget.Accepts // of pages that have a wrong credential
	shed     atomic.Uint64
}

// New returns an acceptor. It starts nothing.
func New(c Config) *Acceptor { return &Acceptor{Config: c, tellings: c.Accepts.Twin()} }

// Shed counts the connections that were sent away because of a limit.
func (a *Acceptor) Shed() uint64 { return a.shed.Load() }

// Admit decides whether a connection may come in, cheapest question first: origin, drain, budget,
// place, and last who it is. The place is asked for again by the upgrade, since authentication may
// take long. The grant is nil if everyone is anonymous.
func (a *Acceptor) Admit(r *http.Request, arrival *clients.Arrival) (*access.Grant, error) {
	if err := a.Door.Origin(r); err != nil {
		return nil, err
	}
	if err := a.admitStranger(r); err != nil {
		return nil, err
	}
	began := time.Now()
	grant, err := a.Door.Client(r)
	if err == nil && clients.IsSession(grant) && arrival.TakeReauthorization(grant.Actor.ID) {
		grant, err = a.refresh(r.Context(), grant)
	}
	if err != nil {
		a.Accepts.GiveBack(access.Address(r.RemoteAddr), time.Since(began))
		return nil, err
	}
	if a.Draining() {
		return nil, wire.Draining()
	}
	return grant, nil
}

// refresh decides again about a session that may have ended while it was being authenticated.
func (a *Acceptor) refresh(ctx context.Context, g *access.Grant) (*access.Grant, error) {
	next, err := clients.Refresh(ctx, g, a.Door.Timeout, a.Logger)
	if errors.Is(err, clients.ErrWithdrawn) {
		return nil, wire.Errorf(wire.CodeSocketUnauthenticated, "the session has ended")
	}
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeSocketAuthUnavailable, Message: "the credential could not be checked", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	return next, nil
}

// Opened applies the revocations that came after [Acceptor.Admit], and before they could find the
// session.
func (a *Acceptor) Opened(r *http.Request, s *session.Session, grant *access.Grant, arrival *clients.Arrival) {
	if grant == nil {
		return
	}
	actor := grant.Actor.ID
	if arrival.Disconnected(actor) {
		s.Disconnect()
	} else if clients.IsSession(grant) && arrival.TakeReauthorization(actor) {
		// The call passes by the holder, which would tell the actor's other arrivals again.
		a.Sessions.Server.Reauthorize(context.WithoutCancel(r.Context()), actor)
	}
}

// admitTicket is Admit for a socket that presents a ticket in place of a credential. The origin
// does not matter, because neither cookies nor a token are read.
func (a *Acceptor) admitTicket(r *http.Request, ticket string) (*access.Grant, error) {
	if err := a.admitStranger(r); err != nil {
		return nil, err
	}
	if !a.IsTicket(ticket) {
		const cause = "the ticket is unreadable; all nodes need the backend key that has issued it"
		return nil, wire.Errorf(wire.CodeSocketUnauthenticated, cause)
	}
	return access.OnlyTickets, nil
}

// admitStranger is the part of Admit that needs no credential.
func (a *Acceptor) admitStranger(r *http.Request) error {
	if a.Draining() {
		return wire.Draining()
	}
	if ok, retry := a.Accepts.Take(access.Address(r.RemoteAddr)); !ok {
		a.shed.Add(1)
		return &wire.Error{Code: wire.CodeAcceptBudget, Message: "more connections than the node accepts in a second (limits.accepts_per_second)", Retry: retry}
	}
	if a.isFull() {
		return a.errFull()
	}
	return nil
}

// isFull reports whether the two hubs together have as many connections as the node may.
func (a *Acceptor) isFull() bool {
	hub, sockets := a.Sessions.Hub, a.Documents.Sockets()
	return hub.Full() || sockets > 0 && sockets+hub.Stats().Conns >= a.Connections
}

// recordOverload lists a connection among the rejections if the node could not take or identify it.
// Rejected origins and credentials are recorded where they are checked.
func (a *Acceptor) recordOverload(r *http.Request, err error) {
	switch wire.AsError(err).Code {
	case wire.CodeAcceptBudget, wire.CodeConnectionLimit, wire.CodeSocketAuthUnavailable:
		a.Admin.NotAdmitted(r, err)
	}
}

// mayTell takes from the budget of the connections that only report a wrong credential.
func (a *Acceptor) mayTell(r *http.Request) bool {
	if a.isFull() {
		return false
	}
	ok, _ := a.tellings.Take(access.Address(r.RemoteAddr))
	return ok
}

func (a *Acceptor) errFull() error {
	a.shed.Add(1)
	return &wire.Error{Code: wire.CodeConnectionLimit, Message: "the node is full (limits.connections)", Retry: wire.Spread(5 * time.Second)}
}

// WhyNotAttached returns what a client is told if the hub has not taken its connection.
func (a *Acceptor) WhyNotAttached() error {
	if a.Sessions.Hub.Full() {
		return a.errFull()
	}
	return wire.Draining()
}
