package access

import (
	"maps"
	"net/http"
	"slices"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/wire"
)

// Role says what a backend key may do.
type Role string

// The roles. Any other value allows nothing.
const (
	RoleBackend Role = "backend" // the application's routes; the default
	RoleView    Role = "view"    // the admin API, without messages and rows
	RoleRead    Role = "read"    // the same, with messages and rows
	RoleAdmin   Role = "admin"   // everything
)

// RoleClaim is the claim of a backend key's [auth.Identity] that holds its role.
const RoleClaim = "tidewire.role"

// RoleOf returns the role of a backend key.
func RoleOf(id auth.Identity) Role {
	switch role := id.Claims[RoleClaim].(type) {
	case nil:
		return RoleBackend
	case Role:
		return role
	case string:
		return Role(role)
	}
	return ""
}

// trusted is a claim value that no token can contain.
type trusted struct{}

const trustedClaim = "tidewire.trusted"

// Trust returns a copy of an actor that bypasses guards, as a backend key does. Row-level rules
// still apply.
func Trust(a Actor) Actor {
	claims := map[string]any{}
	maps.Copy(claims, a.Claims)
	claims[trustedClaim] = trusted{}
	return Actor{ID: a.ID, Claims: claims}
}

// Trusted reports whether an actor comes from [Trust].
func Trusted(a Actor) bool {
	_, ok := a.Claims[trustedClaim].(trusted)
	return ok
}

// Require returns an error unless the role is [RoleAdmin] or one of those given.
func (r Role) Require(allowed ...Role) error {
	if r == RoleAdmin || slices.Contains(allowed, r) {
		return nil
	}
	return wire.Errorf(wire.CodeTopicForbidden, "the key has the role %q; this request needs one of %q (backend_keys.role)", r, append(slices.Clip(allowed), RoleAdmin))
}

// KeyRevoked reports whether the backend key of a request in progress was removed, or no longer has
// [RoleAdmin] or one of the roles.
func (d *Door) KeyRevoked(r *http.Request, roles ...Role) bool {
	id, err := d.KeyIdentity(r)
	if err != nil {
		return wire.AsError(err).Code == wire.CodeAPIKeyRequired
	}
	return RoleOf(id).Require(roles...) != nil
}

// Key checks that a request has the API key of a backend or an administrator.
func (d *Door) Key(r *http.Request) error {
	id, err := d.KeyIdentity(r)
	if err == nil {
		err = RoleOf(id).Require(RoleBackend)
	}
	if err == nil && d.Audit != nil {
		d.Audit(r, id)
	}
	return err
}
