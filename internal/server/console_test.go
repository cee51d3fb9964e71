package server

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/server/config"
)

func TestConsoleNeedsAKeyThatMayView(t *testing.T) {
	for role, want := range map[string]int{"no key": 404, "": 404, "backend": 404, "view": 200, "read": 200, "admin": 200} {
		cfg := config.Defaults()
		if role != "no key" {
			cfg.BackendKeys = []config.Key{{Name: "ops", Key: "0123456789abcdef", Role: role}}
		}
		s, err := New(t.Context(), cfg, nil, &Streams{}, nil, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		if s.serveHTTP(w, httptest.NewRequest("GET", "/console/", nil)); w.Code != want {
			t.Errorf("role %q: status %d, want %d", role, w.Code, want)
		}
	}
}

func TestInvalidRolesAreRejected(t *testing.T) {
	for file, want := range map[string]string{
		"backend_keys: [{name: a, key: 0123456789abcdef, role: viewer}]":   `unknown role "viewer"`,
		"auth: {api_keys: [{name: a, key: 0123456789abcdef, role: view}]}": "only backend_keys have a role",
	} {
		if _, err := config.Decode([]byte(file), func(string) string { return "" }, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", file, err, want)
		}
	}
}
