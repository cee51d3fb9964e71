package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
)

// Issuer verifies the tokens of auth.jwt or of an entry of auth.issuers.
type Issuer struct {
	// Key is its place in the configuration.
	Key    string
	prefix string
	jwt    atomic.Pointer[auth.JWT] // replaced when secrets are reloaded

	require         atomic.Pointer[celrules.Condition] // nil without one; replaced by a reload
	onKeysWithdrawn func()
}

func (i *Issuer) configure(c *config.JWT, log *slog.Logger) error {
	o := auth.JWTOptions{
		JWKSURL: c.JWKSURL, JWKSFile: c.JWKSFile, Discover: c.Discovers(), Issuer: c.Issuer, Audience: c.RequiredAudience(), Leeway: c.Leeway,
		OnFetchError: i.fetchErrorLogger(log), OnKeysWithdrawn: i.onKeysWithdrawn, Require: i.checkRequire,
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

// fetchErrorLogger logs a failed fetch, and repeats the same error once a minute at most.
func (i *Issuer) fetchErrorLogger(log *slog.Logger) func(error) {
	var last string
	var logged time.Time
	return func(err error) {
		if err.Error() == last && time.Since(logged) < time.Minute {
			return
		}
		last = err.Error()
		logged = time.Now()
		log.Error("JWKS fetch failed; retrying", "setting", i.Key, "error", err, "fix", FixForKeys(err))
	}
}

// KeyStatus returns the state of the issuer's keys.
func (i *Issuer) KeyStatus() auth.KeyStatus { return i.jwt.Load().KeyStatus() }

// Load fetches the issuer's key set, if it has one.
func (i *Issuer) Load(ctx context.Context) error { return i.jwt.Load().Load(ctx) }

// Verify implements [auth.Verifier].
func (i *Issuer) Verify(ctx context.Context, token string) (auth.Identity, error) {
	met := i.require.Load() // It is read first, so that a reload during the call counts as a change.
	id, signer, err := i.jwt.Load().VerifySigner(ctx, token)
	if id.Subject != "" {
		unprefixed := id
		id.Subject = i.prefix + id.Subject
		id.Revoked = func() bool {
			changed := i.require.Load() != met
			return !i.jwt.Load().Trusts(signer) || changed && i.checkRequire(unprefixed) != nil
		}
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

// keysLoaded reports whether every issuer has had keys. An empty key set may stay so for good, so
// it keeps the node unready only if no client can connect in another way.
func (s *Server) keysLoaded() bool {
	othersConnect := s.apiKeys != nil || s.cfg.Auth.Anonymous || s.cfg.App.Authenticates()
	anyEmpty := false
	for _, issuer := range s.Issuers {
		switch {
		case issuer.jwt.Load().Loaded():
			othersConnect = true
		case errors.Is(issuer.KeyStatus().Err, auth.ErrNoKeys):
			anyEmpty = true
		default:
			return false
		}
	}
	return othersConnect || !anyEmpty
}

// reloadIssuers fetches the key sets again and applies changed secrets and conditions.
func (s *Server) reloadIssuers(ctx context.Context, next *config.Auth) {
	s.reloadRequire(next)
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
