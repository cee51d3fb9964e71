package server

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"log/slog"
	"net/http"
	"strings"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/server/config"
)

// NewForTests makes a server on which whoever knows a secret can be any actor. A token is the
// secret, a dot, and {"id": ..., "claims": ...} in base64url. Unlike `tidewire dev`, it opens
// nothing else: what is not declared is denied, and so are anonymous clients without
// auth.anonymous.
func NewForTests(ctx context.Context, cfg config.Config, secret string, kept *Streams, db feed.Database, logger *slog.Logger) (*Server, error) {
	check := node.AuthenticateWith(testActors(secret))
	return assemble(ctx, cfg, nil, kept, db, logger, func(opts *node.Options) {
		opts.Authenticate = func(r *http.Request) (*node.Grant, error) {
			if _, presented := auth.Token(r); cfg.Auth.Anonymous && !presented {
				return &node.Grant{}, nil
			}
			return check(r)
		}
		opts.Reauthenticate = node.ReauthenticateWith(testActors(secret))
	})
}

// testActors verifies the tokens that begin with a secret.
type testActors string

// Verify implements [auth.Verifier].
func (secret testActors) Verify(_ context.Context, token string) (auth.Identity, error) {
	given, encoded, _ := strings.Cut(token, ".")
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || subtle.ConstantTimeCompare([]byte(given), []byte(secret)) != 1 {
		return auth.Identity{}, auth.ErrDenied
	}
	actor, err := actorjson.Parse(text)
	if err != nil || actor.ID == "" {
		return auth.Identity{}, auth.ErrDenied
	}
	return auth.Identity{Subject: actor.ID, Claims: actor.Claims}, nil
}
