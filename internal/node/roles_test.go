package node

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
)

// Shows F18.
func TestEveryRouteWithEveryRole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, tryEveryRole)
}

func tryEveryRole(t *testing.T) {
	const everyone = "none wrong unknown default backend view read admin"
	// The first match counts.
	allowed := []struct{ route, keys string }{
		{`^OPTIONS |^GET /(healthz|readyz|metrics|ws|v1/(page\.js|socket|hocuspocus|yjs/x))$`, everyone}, // sockets fail before authentication
		{`^POST /v1/connections(/receive|/send)?$`, everyone},                                            // the HTTP transports of clients, like the sockets
		{`^POST /v1/mutations/x/as$`, "default backend admin"},
		{`^POST /v1/(mutations|console/session)`, ""},
		{`^GET /v1/(key|stats|cluster|channels/x|channels/x/acks)$`, "default backend view read admin"},
		{`^GET /v1/(channels/x/(messages|presence|events)|queries/x(/explain|/events)?|row-guards/x/x)$`, "default backend read admin"},
		{`^GET /v1/(queries/x/results|writes)$`, "read admin"},
		{`^GET /v1/(audit|channels|connections(/x)?|actors/x|rejections|queries|mutations|operations|nodes|samples|findings|config|documents|durable-streams|endpoints)$| /v1/trace$`, "view read admin"},
		{`^DELETE /v1/(channels|connections)/|^POST /v1/config/reload$|^GET /v1/profiles/`, "admin"},
		{``, "default backend admin"},
	}
	keys := map[string]auth.Identity{"default": {Subject: "default"}}
	for role := range strings.FieldsSeq("unknown backend view read admin") {
		keys[role] = auth.Identity{Subject: role, Claims: map[string]any{access.RoleClaim: role}}
	}
	n, err := New(Options{
		Portable: true, Backend: auth.NewAPIKeys(keys), Logger: slog.New(slog.DiscardHandler),
		Authenticate: func(*http.Request) (*Grant, error) { return nil, nil },
		Limits:       Limits{AcceptsPerSecond: 1000, AcceptBurst: 1_000_000},
	})
	if err == nil {
		err = n.Channel("x", ChannelOptions{})
	}
	if err == nil {
		err = n.DurableStream("x", DurableStreamOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- n.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	for _, route := range n.routes {
		path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(route.Path, "x")
		var got []string
		for key := range strings.FieldsSeq(everyone) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // ends streams
			r, w := httptest.NewRequestWithContext(ctx, route.Method, path, nil), httptest.NewRecorder()
			if key != "none" {
				r.Header.Set("Authorization", "Bearer "+key)
			}
			if n.ServeHTTP(w, r); w.Code != http.StatusUnauthorized && w.Code != http.StatusForbidden {
				got = append(got, key)
			}
			cancel()
		}
		i := slices.IndexFunc(allowed, func(a struct{ route, keys string }) bool {
			return regexp.MustCompile(a.route).MatchString(route.Method + " " + path)
		})
		if strings.Join(got, " ") != allowed[i].keys {
			t.Errorf("%s %s accepts %v, want [%s]", route.Method, path, got, allowed[i].keys)
		}
	}
}
