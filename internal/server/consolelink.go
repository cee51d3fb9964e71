package server

import (
	"context"
	"crypto/sha256"
	"iter"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/admin/consolelink"
	"github.com/tidewire/tidewire/internal/server/config"
)

// roleLink allows no route: a link can only be exchanged for a session.
const roleLink = "sign-in link"

// OpensConsole reports whether a backend key may use the console.
func OpensConsole(key config.Key) bool {
	return access.Role(key.Role).Require(access.RoleView, access.RoleRead) == nil
}

// withLinks verifies backend keys, and the console links and sessions signed with them.
type withLinks struct{ keys *keyring }

// Digests implements [endpoints.KeyLister].
func (v withLinks) Digests() iter.Seq2[[sha256.Size]byte, auth.Identity] {
	return v.keys.now.Load().keys.Digests()
}

func (v withLinks) Verify(ctx context.Context, token string) (auth.Identity, error) {
	id, err := v.keys.Verify(ctx, token)
	if err == nil {
		return id, nil
	}
	for _, key := range v.keys.now.Load().list {
		if t, ok := consolelink.Verify(string(key.Key), token); ok && OpensConsole(key) {
			claims := map[string]any{access.RoleClaim: key.Role}
			if t.Session != "" {
				claims = map[string]any{access.RoleClaim: roleLink, consolelink.Claim: t}
			}
			return auth.Identity{Subject: key.Name, Claims: claims}, nil
		}
	}
	return id, err
}
