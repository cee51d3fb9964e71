package server

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/server/config"
)

// keyring verifies the API keys of a list of the configuration. The list may be replaced at any
// time. A nil keyring has no keys.
type keyring struct{ now atomic.Pointer[keyringState] }

type keyringState struct {
	list []config.Key
	keys *auth.APIKeys
}

// newKeyring returns nil for an empty list.
func newKeyring(list []config.Key) *keyring {
	if len(list) == 0 {
		return nil
	}
	k := &keyring{}
	k.replace(list)
	return k
}

func (k *keyring) replace(list []config.Key) {
	ids := make(map[string]auth.Identity, len(list))
	for _, c := range list {
		id := auth.Identity{Subject: c.Name}
		if c.Role != "" {
			id.Claims = map[string]any{access.RoleClaim: c.Role}
		}
		ids[string(c.Key)] = id
	}
	k.now.Store(&keyringState{list, auth.NewAPIKeys(ids)})
}

// Verify implements [auth.Verifier].
func (k *keyring) Verify(ctx context.Context, token string) (auth.Identity, error) {
	id, err := k.now.Load().keys.Verify(ctx, token)
	if name := id.Subject; err == nil {
		id.Revoked = func() bool {
			now, err := k.now.Load().keys.Verify(context.Background(), token)
			return err != nil || now.Subject != name
		}
	}
	return id, err
}

// opensConsole reports whether a key may use the admin API.
func (k *keyring) opensConsole() bool {
	return k != nil && slices.ContainsFunc(k.now.Load().list, OpensConsole)
}

// developer is the identity of the development key.
func developer() auth.Identity {
	return auth.Identity{Subject: viaProgram, Claims: map[string]any{access.RoleClaim: access.RoleAdmin, admin.DevelopmentClaim: true}}
}

// has reports whether a key has the name.
func (k *keyring) has(name string) bool {
	return k != nil && slices.ContainsFunc(k.now.Load().list, func(c config.Key) bool { return c.Name == name })
}
