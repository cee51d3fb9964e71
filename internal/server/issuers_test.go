package server

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/server/config"
)

func TestReloadRotatesJWTSecrets(t *testing.T) {
	t.Parallel()
	old, current := strings.Repeat("a", 32), strings.Repeat("b", 32)
	load := func(jwt string) config.Config {
		cfg, err := config.Decode([]byte("auth: {jwt: {"+jwt+"}}"), func(string) string { return "" }, nil)
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	s, err := New(t.Context(), load("secret: "+old), nil, &Streams{}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.Loaded, s.Level = s.cfg, &slog.LevelVar{}
	for _, step := range []string{"secret: " + current + ", previous_secrets: " + old, "secret: " + current} {
		s.reload(t.Context(), load(step), nil)
		for _, secret := range []string{old, current} {
			token, _ := auth.Sign([]byte(secret), auth.Identity{Subject: "u", ExpiresAt: time.Now().Add(time.Hour)})
			if _, err := s.Tokens.Verify(t.Context(), token); (err == nil) != strings.Contains(step, secret) {
				t.Errorf("with %s, Verify of %s = %v", step, secret, err)
			}
		}
	}
}
