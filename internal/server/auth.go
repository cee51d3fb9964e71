package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node"
)

// authentication sets who may connect and who may publish over HTTP.
func (s *Server) authentication(opts *node.Options) error {
	c := s.cfg.Auth
	var verifiers []auth.Verifier
	if s.apiKeys = newKeyring(c.APIKeys); s.apiKeys != nil {
		verifiers = append(verifiers, s.apiKeys)
	}
	for _, v := range c.Verifiers() {
		issuer := &Issuer{Key: v.Key, prefix: v.Prefix()}
		issuer.onKeysWithdrawn = func() { s.Node.DisconnectRevoked() }
		if err := issuer.setRequire(v.Require); err != nil {
			return err
		}
		if err := issuer.configure(v.JWT, s.Log); err != nil {
			return err
		}
		s.Issuers = append(s.Issuers, issuer)
		verifiers = append(verifiers, named{issuer, s.apiKeys})
	}
	s.open = c.Anonymous || len(verifiers) > 0 || s.cfg.App.Authenticates()
	s.Tokens = auth.Any(verifiers...)
	check := node.AuthenticateWith(s.Tokens)
	opts.Authenticate = func(r *http.Request) (*node.Grant, error) {
		if _, presented := auth.Token(r); c.Anonymous && !presented {
			return &node.Grant{}, nil
		}
		return check(r) // a client with a wrong token is never anonymous
	}
	if len(verifiers) > 0 {
		opts.Reauthenticate = node.ReauthenticateWith(s.Tokens)
	}
	if s.backendKeys = newKeyring(s.cfg.BackendKeys); s.backendKeys != nil {
		opts.Backend = withLinks{s.backendKeys}
	}
	if claim := c.TenantClaim; claim != "" {
		var once sync.Once
		opts.Tenant = func(a node.Actor) string {
			tenant := tenantOf(claimAt(a.Claims, claim))
			if tenant == "" {
				once.Do(func() {
					s.Log.Warn("an actor has no tenant claim; limits.subscriptions_per_tenant does not apply to such actors",
						"auth.tenant_claim", claim, "actor", a.ID)
				})
			}
			return tenant
		}
	}
	return s.useApp(opts)
}

// claimAt returns the claim with exactly this name, or else the one at this path.
func claimAt(all map[string]any, name string) any {
	value, found := all[name]
	if path, n, err := claims.ScanPath(name); !found && err == nil && n == len(name) {
		value, _ = claims.Lookup(all, path)
	}
	return value
}

// tenantOf returns the tenant that a claim names. It is the claim's text, or its JSON if it is not
// a text, so that 42 and "42" are the same tenant. It is empty for null and for a missing claim.
func tenantOf(claim any) string {
	if text, ok := claim.(string); ok || claim == nil {
		return text
	}
	raw, err := json.Marshal(claim)
	if err != nil { // no claim of a token
		return fmt.Sprint(claim)
	}
	return string(raw)
}

// named denies tokens whose actor would be taken for another: those without a subject for an
// anonymous client, and those with the name of an API key for the program that has the key.
type named struct {
	auth.Verifier
	keys *keyring
}

func (n named) Verify(ctx context.Context, token string) (auth.Identity, error) {
	id, err := n.Verifier.Verify(ctx, token)
	switch {
	case err != nil:
		return id, err
	case id.Subject == "":
		return auth.Identity{}, fmt.Errorf("%w: the token has no sub claim", auth.ErrDenied)
	case n.keys.has(id.Subject):
		return auth.Identity{}, fmt.Errorf("%w: the subject is the name of an API key", auth.ErrDenied)
	}
	return id, nil
}
