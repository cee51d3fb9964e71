package hub_test

import (
	"net/http"
	"testing"

	"github.com/tidewire/tidewire/internal/hub"
)

func TestOriginPatterns(t *testing.T) {
	t.Parallel()
	for pattern, origins := range map[string][]string{ // only the first matches
		"https://a.example/":        {"https://a.example", "http://a.example", "https://a.example:1"},
		"http://localhost:*":        {"http://localhost:5173", "http://localhost.example:1", "https://localhost:1"},
		"https://app-*.example.com": {"https://app-7.example.com", "https://app-7.b.example.com", "https://app-7example.com"},
	} {
		for i, origin := range origins {
			r := &http.Request{Header: http.Header{"Origin": {origin}}}
			if err := hub.CheckOrigins([]string{pattern}); err != nil || hub.OriginAllowed(r, []string{pattern}) != (i == 0) {
				t.Errorf("%s with %s: %v, want allowed = %v", pattern, origin, err, i == 0)
			}
		}
	}
	if hub.CheckOrigins([]string{"https://*example.com"}) == nil {
		t.Error("a wildcard in the registered name is accepted")
	}
}
