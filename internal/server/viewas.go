package server

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/wire"
)

// viewAs returns the grant of a token with which the start page acts as a user. Such a token is the
// page's own, a dot, and {"id": ..., "claims": ...} in base64url. Without an id the user is
// anonymous. The grant is nil if the token does not begin with the page's token of this start.
//
// The actor gets none of the start page's privileges, so all rules apply as they do to that user.
func (d *Development) viewAs(ctx context.Context, token string) (*node.Grant, error) {
	secret, encoded, _ := strings.Cut(token, ".")
	if subtle.ConstantTimeCompare([]byte(secret), []byte(d.Page)) != 1 {
		rejection.SetReason(ctx, "a start page was open before this restart; it reconnects by itself")
		return nil, nil
	}
	invalid := wire.Errorf(wire.CodeSocketUnauthenticated, `the user to view as must be JSON such as {"id": "7", "claims": {}}`)
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return nil, invalid
	}
	user, err := auth.ParseClaims(text)
	id, hasID := user["id"].(string)
	given, hasClaims := user["claims"].(map[string]any)
	if err != nil || !hasID || !hasClaims {
		return nil, invalid
	}
	if id == "" {
		return &node.Grant{}, nil
	}
	delete(given, via)
	return &node.Grant{Actor: actorjson.New(id, given)}, nil
}
