package requests

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/wire"
)

// Kind is a kind of thing that requests are about.
type Kind struct {
	// Name is its word in errors and metrics, such as "stream".
	Name string
	// Protocol and Describe tell operators about a request that waits for one.
	Protocol string
	Describe func(name string) clients.Subscription
}

// Subject is what a request is about.
type Subject struct {
	Kind   *Kind
	Name   string
	Params map[string]string
	// Guard is nil if no pattern matches the name.
	Guard *access.Declared
	// Row is nil without a row guard. Guards follow it, and are nil without a database.
	Row    *rowguard.Rule
	Guards *rowguard.Guards
	// Ledger is set if the request is about stored data, which can outlive the row.
	Ledger *keyreuse.Ledger
}

// Caller is who makes a request: a backend, or a client whom the guards allow its action. It does
// not change after [Requests.Admit].
type Caller struct {
	Backend bool
	// Actor is empty for backends and anonymous clients.
	Actor string
	// Client is who the caller counts as: its API key, or its [clients.Share].
	Client string
	// WithheldUntil is set if the entries of the subject's log up to that time belong to a deleted
	// row, and must not reach the caller.
	WithheldUntil time.Time

	subject Subject
	grant   *access.Grant  // that of a backend only says whether its key is revoked
	row     *rowguard.Hold // nil without a row guard; it lasts as long as the request
	arrival *clients.Arrival
	pays    spender // for a request that changes something; nil for a backend
}

// spender is a budget from which the request of a client has taken a token.
type spender interface {
	Spend(client string, tokens int)
}

// Admit finds out who makes a request, and asks the guards about a client. The error is a
// [*wire.Error]. Without one, [Caller.End] must be called when the request is over.
func (rs *Requests) Admit(r *http.Request, s Subject, action access.Action) (*Caller, error) {
	c := &Caller{subject: s, arrival: rs.arrivals.Begin()}
	err := rs.cfg.Door.Check(r, func() error { return rs.identify(r, c) })
	if err == nil {
		err = rs.authorize(r.Context(), c, action)
		rs.Report(c, err)
	}
	if err != nil {
		c.End()
		return nil, err
	}
	return c, nil
}

// Report passes the error of a client's request on to [Requests.Rejected]. It ignores nil.
func (rs *Requests) Report(c *Caller, err error) {
	if err != nil && !c.Backend && rs.Rejected != nil && !errors.Is(err, context.Canceled) {
		rs.Rejected(clients.Rejection{Kind: c.subject.Kind.Name, Name: c.subject.Name, Actor: c.Actor, Err: err})
	}
}

// End gives back what the request holds.
func (c *Caller) End() {
	c.arrival.End()
	c.row.Release()
}

// Spend charges a client for the body of a request that changes something, once its size is known.
func (c *Caller) Spend(bytes int) {
	if c.pays != nil {
		c.pays.Spend(c.Client, wire.FramesOf(bytes)-1)
	}
}

// identify fills in who a caller is.
func (rs *Requests) identify(r *http.Request, c *Caller) error {
	door := rs.cfg.Door
	if key, presented := auth.Token(r); presented && door.Backend != nil {
		err := door.Key(r)
		if err == nil {
			c.Backend = true
			c.Client = "key " + key
			c.grant = &access.Grant{Revoked: func() bool { return door.KeyRevoked(r, access.RoleBackend) }}
			return nil
		}
		if door.Authenticate == nil || !errors.Is(err, &wire.Error{Code: wire.CodeAPIKeyRequired}) {
			return err
		}
	}
	if err := door.Origin(r); err != nil {
		return err
	}
	grant, err := door.Client(r)
	if err != nil {
		return err
	}
	if grant.Expired(time.Now()) {
		return wire.Errorf(wire.CodeSocketUnauthenticated, "the credential is missing, wrong or expired")
	}
	if grant == nil {
		grant = &access.Grant{}
	}
	c.grant = grant
	c.Actor = grant.Actor.ID
	c.Client = clients.Share(c.Actor, access.Address(r.RemoteAddr))
	return nil
}

// authorize asks the guard, charges a write and then asks the row guard, which costs most.
func (rs *Requests) authorize(ctx context.Context, c *Caller, action access.Action) (err error) {
	s := c.subject
	if c.Backend {
		return s.Guards.CheckKey(s.Row, s.Name)
	}
	if err := rs.askGuard(ctx, c.grant, s, action); err != nil {
		return err
	}
	if action == access.Publish {
		c.pays, err = rs.charge(c)
		if err != nil {
			return err
		}
	}
	c.row, err = s.Guards.Allow(ctx, rowguard.Request{Rule: s.Row, Name: s.Name, Actor: c.grant.Actor, Action: action, Client: c.Client})
	if err != nil || s.Ledger == nil {
		return err
	}
	generation, err := s.Ledger.CheckRetained(ctx, c.row, s.Name)
	c.WithheldUntil = generation.WithheldUntil
	return err
}

func (rs *Requests) askGuard(ctx context.Context, g *access.Grant, s Subject, action access.Action) error {
	if s.Guard == nil {
		return wire.Errorf(wire.CodeTopicForbidden, "no declaration allows this %s", s.Kind.Name)
	}
	return rs.cfg.Gate.Ask(ctx, s.Guard, s.Kind.Name, access.Access{Actor: g.Actor, Channel: s.Name, Params: s.Params}, action)
}

// charge takes a token for a request that changes something.
func (rs *Requests) charge(c *Caller) (spender, error) {
	ok, retry := rs.cfg.Writes.Take(c.Client)
	if ok {
		return rs.cfg.Writes, nil
	}
	if c.Actor == "" {
		ok, retry = rs.cfg.AnonymousWrites.Take(c.Client)
		if ok {
			return rs.cfg.AnonymousWrites, nil
		}
	}
	return nil, &wire.Error{Code: wire.CodeFrameRateLimit, Message: "object rate limit exceeded (limits.frames_per_second)", Retry: retry}
}
