package session

import (
	"github.com/tidewire/tidewire/internal/base/claims"
)

// claimsDigest returns [wire.Welcome.Claims]. A client with a token can read its claims itself.
func (s *Session) claimsDigest() string {
	if !s.server.Cookies {
		return ""
	}
	return claims.Fingerprint([]string{claims.All}, s.Actor().Claims)
}
