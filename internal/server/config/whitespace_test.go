package config

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/hub"
)

func TestErrorsNameTheMistakeInTheFile(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"log:\n\tlevel: info\n\tformat: json":                   "line 2 is indented with a tab",
		"log:\n  level: info\n \tformat: json":                  "line 3 is indented with a tab",
		"log: {}\naddr:\u00a0\"${PORT:-1}\"\ncompression: true": "line 2 has the invisible character U+00A0",
		"addr\u00a0: 3000":                                      "line 1 has the invisible character U+00A0",
		"log:\n\u00a0\u00a0level: info":                         "line 2 has the invisible character U+00A0",
		"addr:\u202f3000":                                       "line 1 has the invisible character U+202F",
		"\u200baddr: 3000":                                      "line 1 has the invisible character U+200B",
		"# a\u00a0comment\nadr: 3000":                           "unknown key adr",
		"x-a: |\n  b\n  \tc\nadr: 3000":                         "unknown key adr",
		"auth: {jwt: {audience: 289734598234759823}}":           "auth.jwt.audience is not a string: put it in quotes",
		"auth: {issuers: [{audience: true}]}":                   "audience is not a string: put it in quotes",
		"channels: 5":                                           "want a list",
	} {
		if _, err := Decode([]byte(yaml), func(string) string { return "" }, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", yaml, err, want)
		}
	}
}

func TestOriginWithItsDefaultPortMatchesWhatBrowsersSend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		allowed, origin string
		want            bool
	}{
		{"https://a.example.com:443", "https://a.example.com", true},
		{"https://a.example.com:443", "https://a.example.com:443", true},
		{"*.example.com:443/", "https://a.example.com", true},
		{"localhost:80", "http://localhost", true},
		{"http://a.example.com:443", "http://a.example.com", false},
		{"https://a.example.com:8443", "https://a.example.com", false},
	} {
		cfg, err := Decode([]byte("allowed_origins: '"+c.allowed+"'"), func(string) string { return "" }, nil)
		r := &http.Request{Header: http.Header{"Origin": {c.origin}}}
		if got := hub.OriginAllowed(r, cfg.AllowedOrigins); err != nil || got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}
