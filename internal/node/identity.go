package node

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/wire"
)

// logRejections lets the authenticators of [AuthenticateWith] and [ReauthenticateWith] log why they
// reject a token, and records every rejected credential for the admin API.
func (n *Node) logRejections() {
	log := ratelog.New(n.log)
	if check := n.opts.Authenticate; check != nil {
		n.opts.Authenticate = func(r *http.Request) (*Grant, error) {
			ctx, reason := rejection.WithReason(log.Context(r.Context()))
			grant, err := check(r.WithContext(ctx))
			if unauthenticated(grant, err) {
				token, _ := auth.Token(r)
				n.admin.TokenRejected(r.RemoteAddr, token, reason())
			}
			return grant, err
		}
	}
	if check := n.opts.Reauthenticate; check != nil {
		n.opts.Reauthenticate = func(ctx context.Context, token string) (*Grant, error) {
			ctx, reason := rejection.WithReason(log.Context(ctx))
			grant, err := check(ctx, token)
			if unauthenticated(grant, err) {
				n.admin.TokenRejected("", token, reason())
			}
			return grant, err
		}
	}
}

func unauthenticated(grant *Grant, err error) bool {
	return grant == nil && (err == nil || errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}))
}

// fingerprint returns the identity that a client binds its writes to.
func (n *Node) fingerprint(a Actor) string {
	read := n.writes.Fingerprint(a)
	if !n.opts.Cookies || strings.Contains(","+read, ",sub:") {
		return read
	}
	return strings.TrimPrefix(read+","+claims.Fingerprint([]string{"sub"}, a.Claims), ",")
}
