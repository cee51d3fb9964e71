package auth_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/auth"
)

func TestRequireDecidesAboutValidTokens(t *testing.T) {
	t.Parallel()
	key := []byte(strings.Repeat("a", 32))
	for _, c := range []struct {
		name         string
		signedWith   []byte
		answer, want error
		asked        bool
	}{
		{"accepted", key, nil, nil, true},
		{"rejected", key, errors.New("pending"), auth.ErrDenied, true},
		{"undecided", key, auth.ErrUnavailable, auth.ErrUnavailable, true},
		{"forged", []byte(strings.Repeat("b", 32)), nil, auth.ErrDenied, false},
	} {
		asked := false
		j := must(auth.NewJWT(auth.JWTOptions{Secret: key, Require: func(id auth.Identity) error {
			asked = id.Subject == "ann" && id.Claims["level"] == int64(2)
			return c.answer
		}}))
		token := sign(jwt.SigningMethodHS256, c.signedWith, jwt.MapClaims{"sub": "ann", "level": 2, "exp": soon()}, nil)
		id, err := j.Verify(t.Context(), token)
		_, _, errWithSigner := j.VerifySigner(t.Context(), token)
		if !errors.Is(err, c.want) || !errors.Is(errWithSigner, c.want) || asked != c.asked || (id.Subject != "") != (c.want == nil) {
			t.Errorf("%s: got %+v, %v and %v, asked %v; want %v", c.name, id, err, errWithSigner, asked, c.want)
		}
	}
}
