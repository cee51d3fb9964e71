package access

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/base/rejection"
)

// Grant is what an authenticator gives a connection. The public tidewire.Grant documents its
// fields.
type Grant struct {
	Actor     Actor
	ExpiresAt time.Time
	Refresh   func(ctx context.Context) (*Grant, error)
	Session   bool
	Data      json.RawMessage
	Revoked   func() bool
	// ByBackend means that a backend listens in the name of the actor, who is not connected.
	ByBackend bool
}

// IsBackend reports whether a connection is a backend's, with or without a user's permissions.
func (g *Grant) IsBackend() bool { return g != nil && (g.ByBackend || Trusted(g.Actor)) }

// OnlyTickets is the grant of a socket that has presented a ticket in place of a credential. It
// may subscribe to tickets, and do nothing else.
var OnlyTickets = &Grant{}

// Expired reports whether the grant must be decided again. No grant never expires.
func (g *Grant) Expired(now time.Time) bool {
	return g != nil && !g.ExpiresAt.IsZero() && !now.Before(g.ExpiresAt)
}

// AuthenticateWith makes an authenticator of a verifier: the token is read by [auth.Token], the
// actor is the identity's subject with its claims, and the grant expires with the token.
func AuthenticateWith(v auth.Verifier) func(*http.Request) (*Grant, error) {
	return func(r *http.Request) (*Grant, error) {
		token, ok := auth.Token(r)
		if !ok {
			reject(r.Context(), "the request has no token")
			return nil, nil
		}
		return verify(r.Context(), v, token)
	}
}

// ReauthenticateWith is the same for a token that a client sends on an open connection.
func ReauthenticateWith(v auth.Verifier) func(context.Context, string) (*Grant, error) {
	return func(ctx context.Context, token string) (*Grant, error) { return verify(ctx, v, token) }
}

const (
	tokenRejected = "token rejected"
	// minRedacted keeps a token of a few letters from garbling the reason.
	minRedacted = 8
)

func verify(ctx context.Context, v auth.Verifier, token string) (*Grant, error) {
	id, err := v.Verify(ctx, token)
	switch {
	case errors.Is(err, auth.ErrDenied):
		reason := err.Error()
		if len(token) >= minRedacted { // a custom verifier may quote it
			reason = strings.ReplaceAll(reason, token, "***")
		}
		reject(ctx, reason)
		return nil, nil
	case err != nil:
		return nil, err
	case id.Subject == "":
		reject(ctx, "the token has no sub claim")
		return nil, nil // a token that names nobody must not make an anonymous actor
	}
	return &Grant{Actor: Actor{ID: id.Subject, Claims: id.Claims}, ExpiresAt: id.ExpiresAt, Revoked: id.Revoked}, nil
}

// reject reports why a token was rejected to the log and the admin API.
func reject(ctx context.Context, reason string) {
	ratelog.From(ctx).Warn(tokenRejected, reason)
	rejection.SetReason(ctx, reason)
}
