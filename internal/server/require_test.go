package server

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestReloadAppliesRequireToOpenConnections(t *testing.T) {
	t.Parallel()
	keys := newKeyServer(t)
	keys.rotate("a")
	settings := "actor_prefix: 'p:', jwks_url: '" + keys.url + "'"
	s, url := runWithJWT(t, settings)
	guest, member := keys.sign(t, jwt.MapClaims{"sub": "bob", "guest": true}), keys.sign(t, jwt.MapClaims{"sub": "ann", "guest": false})
	conn := connect(t, url, guest)
	kept, err := s.Tokens.Verify(t.Context(), member)
	if err != nil {
		t.Fatal(err)
	}

	const require = `!actor.claims.guest && actor.id == 'p:ann'`
	if err := s.reload(t.Context(), decodeJWT(t, settings+`, require: "`+require+`"`), nil); err != nil {
		t.Fatal(err)
	}
	wantRevoked(t, conn)
	if _, err := s.Tokens.Verify(t.Context(), guest); err == nil || !strings.Contains(err.Error(), "auth.jwt.require is false") {
		t.Errorf("Verify of the guest = %v", err)
	}
	if kept.Revoked() || s.Loaded.Auth.JWT.Require != require {
		t.Errorf("member revoked: %v; loaded condition: %q", kept.Revoked(), s.Loaded.Auth.JWT.Require)
	}

	if err := s.reload(t.Context(), decodeJWT(t, settings), nil); err != nil {
		t.Fatal(err)
	}
	connect(t, url, guest)
}
