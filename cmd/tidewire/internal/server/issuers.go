package server

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
)

// Issuer verifies the tokens of auth.jwt or of an entry of auth.issuers.
type Issuer struct {
	// Key is its place in the configuration.
	Key    string
	prefix string
	jwt    atomic.Pointer[auth.JWT] // replaced when secrets are reloaded
}

func (i *Issuer) configure(c *config.JWT, log *slog.Logger) error {
	o := auth.JWTOptions{
		JWKSURL: c.JWKSURL, JWKSFile: c.JWKSFile, Discover: c.Discovers(), Issuer: c.Issuer, Audience: c.Audience, Leeway: c.Leeway,
		OnFetchError: func(err error) { log.Error("JWKS fetch failed; retrying", "setting", i.Key, "error", err) },
	}
	if c.Secret != "" {
		o.Secret = []byte(c.Secret)
	}
	for _, secret := range c.PreviousSecrets {
		if secret != "" { // an unset ${NAME:-}
			o.PreviousSecrets = append(o.PreviousSecrets, []byte(secret))
		}
	}
	jwt, err := auth.NewJWT(o)
	if err != nil {
		return config.Errorf("%s: %v", i.Key, err)
	}
	if c.JWKSFile != "" { // a URL may be down for a while, but a file must exist
		if err := jwt.Load(context.Background()); err != nil {
			return config.Errorf("%s.jwks_file: %v", i.Key, err)
		}
	}
	i.jwt.Store(jwt)
	return nil
}

// Load fetches the issuer's key set, if it has one.
func (i *Issuer) Load(ctx context.Context) error { return i.jwt.Load().Load(ctx) }

// Verify implements [auth.Verifier].
func (i *Issuer) Verify(ctx context.Context, token string) (auth.Identity, error) {
	id, signer, err := i.jwt.Load().VerifySigner(ctx, token)
	if id.Subject != "" {
		id.Subject = i.prefix + id.Subject
		id.Revoked = func() bool { return !i.jwt.Load().Trusts(signer) }
	}
	return id, err
}

// RunAuth keeps the key sets fresh until ctx ends.
func (s *Server) RunAuth(ctx context.Context) {
	var all sync.WaitGroup
	for _, i := range s.Issuers {
		all.Go(func() { _ = i.jwt.Load().Run(ctx) })
	}
	all.Wait()
}

func (s *Server) keysLoaded() bool {
	return !slices.ContainsFunc(s.Issuers, func(i *Issuer) bool { return !i.jwt.Load().Loaded() })
}

// reloadIssuers fetches the key sets again and applies changed secrets.
func (s *Server) reloadIssuers(ctx context.Context, next *config.Auth) {
	for _, issuer := range s.Issuers {
		if err := issuer.Load(ctx); err != nil {
			s.Log.Error("JWKS reload failed; keeping the previous keys", "error", err)
		}
	}
	for i, now := range s.Loaded.Auth.Verifiers() {
		for _, v := range next.Verifiers() {
			if v.Key != now.Key || v.Issuer != now.Issuer || v.Secret == "" || now.Secret == "" {
				continue
			}
			rotated := *now.JWT
			rotated.Secret, rotated.SecretEnv, rotated.PreviousSecrets = v.Secret, v.SecretEnv, v.PreviousSecrets
			if err := s.Issuers[i].configure(&rotated, s.Log); err != nil {
				s.Log.Error("secret reload failed; keeping the previous secrets", "error", err)
				continue
			}
			*now.JWT = rotated
		}
	}
}
