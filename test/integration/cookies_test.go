package integration_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestOriginListedByNameMaySendCookiesThatIdentifyNobody(t *testing.T) {
	t.Parallel()
	var seen string
	node := app.Start(t, tidewire.Options{
		AllowedOrigins: []string{"https://app.example", "null", "*"},
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			seen = r.Header.Get("Cookie")
			return nil, nil
		},
	})
	for _, c := range []struct{ origin, site, credentials, cookie string }{
		{"https://app.example", "same-origin", "true", "node=1"}, // A proxy has rewritten the host.
		{"https://app.example", "cross-site", "true", ""},
		{"https://other.example", "cross-site", "", "node=1"},
		{"null", "cross-site", "", "node=1"},
	} {
		for _, method := range []string{"OPTIONS", "POST"} {
			r := httptest.NewRequest(method, "/v1/mutations/save", strings.NewReader("{}"))
			r.Header = http.Header{"Origin": {c.origin}, "Sec-Fetch-Site": {c.site}, "Cookie": {"node=1"}, "Content-Type": {"application/json"}}
			response := httptest.NewRecorder()
			node.ServeHTTP(response, r)
			if got := response.Header().Get("Access-Control-Allow-Credentials"); got != c.credentials {
				t.Errorf("%s %+v: Access-Control-Allow-Credentials = %q", method, c, got)
			}
		}
		if seen != c.cookie {
			t.Errorf("%+v: the authenticator saw the cookie %q", c, seen)
		}
	}
}
