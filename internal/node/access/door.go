package access

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/wire"
)

// Door finds out who makes a request. Its errors are [*wire.Error]s.
type Door struct {
	// Authenticate decides who a client is. Nil accepts everyone as anonymous.
	Authenticate func(r *http.Request) (*Grant, error)
	// Backend checks the API keys of backends. Nil refuses all.
	Backend auth.Verifier
	// Origins are those of pages that may make requests beside those of the same host.
	Origins []string
	// Requests has a token for each credential that is being checked for a request over HTTP.
	Requests *budget.Accepts
	// Timeout bounds each decision.
	Timeout time.Duration
	Logger  *slog.Logger
	// Audit, if not nil, gets the requests that [Door.Key] accepts.
	Audit func(*http.Request, auth.Identity)
	// OriginRejected, if not nil, gets the requests that [Door.Origin] rejects, with the error.
	OriginRejected func(*http.Request, error)

	told atomic.Int64 // the second in which a failure was last logged: strangers can cause many
}

// Origin refuses pages that may not make requests.
func (d *Door) Origin(r *http.Request) error {
	if hub.OriginAllowed(r, d.Origins) {
		return nil
	}
	d.Logger.Warn("origin rejected; add it to the allowed origins to accept it", "origin", r.Header.Get("Origin"), "host", r.Host, "setting", "allowed_origins")
	err := wire.Errorf(wire.CodeOriginForbidden, "this origin is not allowed to connect")
	if d.OriginRejected != nil {
		d.OriginRejected(r, err)
	}
	return err
}

// Check finds out who makes a request that is answered over HTTP, by Key or Client. A good
// credential costs nothing, and strangers are bounded as those that connect.
func (d *Door) Check(r *http.Request, who func() error) error {
	address := Address(r.RemoteAddr)
	if ok, retry := d.Requests.Take(address); !ok {
		return &wire.Error{Code: wire.CodeAcceptBudget, Message: "more wrong credentials than the node checks in a second (limits.accepts_per_second)", Retry: retry}
	}
	began := time.Now()
	err := who()
	took := time.Since(began)
	if err == nil {
		took = 0
	}
	d.Requests.GiveBack(address, took)
	return err
}

// Client returns the grant of a client; nil if everyone is anonymous.
func (d *Door) Client(r *http.Request) (*Grant, error) {
	if d.Authenticate == nil {
		return nil, nil
	}
	g, err := d.authenticate(r)
	switch {
	case errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}): // a no that says why
		return nil, err
	case err != nil:
		if now := time.Now().Unix(); d.told.Swap(now) != now {
			d.Logger.Error("authentication unavailable", "error", err)
		}
		return nil, &wire.Error{Code: wire.CodeSocketAuthUnavailable, Message: "the credential could not be checked", Retry: max(wire.AsError(err).Retry, wire.Spread(wire.RetryLater)), Err: err}
	case g != nil && !utf8.ValidString(g.Actor.ID): // as JSON it would be another one's
		d.Logger.Error("the id of an actor is not UTF-8", "actor", g.Actor.ID)
		return nil, wire.Errorf(wire.CodeSocketUnauthenticated, "the actor's id is not UTF-8")
	case g == nil:
		return nil, wire.Errorf(wire.CodeSocketUnauthenticated, "the credential is missing, wrong or expired")
	}
	return g, nil
}

// authenticate runs the application's code. A panic there is a failure to decide, not a decision.
func (d *Door) authenticate(r *http.Request) (g *Grant, err error) {
	defer func() {
		if p := recover(); p != nil {
			d.Logger.Error("authenticator panicked", "panic", p)
			g, err = nil, errors.New("authenticator panicked")
		}
	}()
	ctx, cancel := context.WithTimeout(r.Context(), d.Timeout)
	defer cancel()
	return d.Authenticate(r.WithContext(ctx))
}

// KeyIdentity checks the API key of a backend, whatever its role.
func (d *Door) KeyIdentity(r *http.Request) (id auth.Identity, err error) {
	token, ok := auth.Token(r)
	if !ok || d.Backend == nil {
		return id, wire.Errorf(wire.CodeAPIKeyRequired, "an API key is needed")
	}
	ctx, cancel := context.WithTimeout(r.Context(), d.Timeout)
	defer cancel()
	id, err = d.Backend.Verify(ctx, token)
	switch {
	case err == nil:
		return id, nil
	case errors.Is(err, auth.ErrDenied):
		return id, wire.Errorf(wire.CodeAPIKeyRequired, "the API key is wrong")
	}
	d.Logger.Error("API key could not be checked", "error", err)
	return id, &wire.Error{Code: wire.CodeSocketAuthUnavailable, Message: "the API key could not be checked", Retry: wire.RetryLater, Err: err}
}

// Address is what an anonymous client counts as: its IP address, of which a network has many if it
// is IPv6.
func Address(remote string) string {
	a, err := netip.ParseAddrPort(remote)
	if err != nil {
		return "address " + remote
	}
	ip := a.Addr().Unmap().WithZone("")
	if ip.Is6() {
		ip = netip.PrefixFrom(ip, 64).Masked().Addr()
	}
	return "address " + ip.String()
}
