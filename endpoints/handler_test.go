package endpoints_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/endpoints"
)

// The suite in test/adapters checks the rules of all adapters. These tests add what only Go has.

const document = "<html><head></head></html>"

// site stands for Tidewire, and keeps the headers of the last request for a ticket.
type site struct {
	opts endpoints.Options
	sent http.Header
}

func newSite(t *testing.T) *site {
	t.Setenv("TIDEWIRE_ENABLED", "1")
	s := &site{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.sent = r.Header
		_, _ = io.WriteString(w, `{"ticket":"issued"}`)
	}))
	t.Cleanup(server.Close)
	s.opts = endpoints.Options{URL: server.URL, Key: "key", Timeout: time.Minute}
	return s
}

func page(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		endpoints.Record(r.Context(), "SELECT 1")
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, body)
	}
}

func get(h http.Handler, target string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, target, nil))
	return response
}

func TestScriptIsBelowTheRoot(t *testing.T) {
	for _, c := range []struct{ option, stripped, target, want string }{
		{"", "", "/a?b=/a", ""},
		{"", "/app", "/app/a%2Fb", "/app"},
		{"", "/app/", "/app/a", "/app"},
		{"", "/app", "http://app.test/app/a", "/app"},
		{"/app/", "", "/app/a", "/app"},
		{"", "//other.test", "//other.test/a", "/other.test"},
		{"", `/\other.test`, `/%5Cother.test/a`, "/%5Cother.test"},
		{"", `/"><b>`, `/%22%3E%3Cb%3E/a`, "/%22%3E%3Cb%3E"},
	} {
		s := newSite(t)
		s.opts.Root = c.option
		h := http.StripPrefix(c.stripped, endpoints.Handler(page(document), s.opts))
		want := fmt.Sprintf(`<script src="%s/_tidewire/script">`, c.want)
		if got := get(h, c.target).Body.String(); !strings.Contains(got, want) {
			t.Errorf("page %s = %s, want %s", c.target, got, want)
		}
		script := strings.TrimSuffix(c.stripped+c.option, "/") + "/_tidewire/script"
		if got := get(h, script).Header().Get("Content-Type"); !strings.Contains(got, "javascript") {
			t.Errorf("type of %s = %q, want JavaScript", script, got)
		}
	}
}

func TestRouteIsThePatternUnlessThatIsASubtree(t *testing.T) {
	for _, c := range []struct{ pattern, path, want, isTemplate string }{
		{"GET /teams/{team}", "/teams/a", "%2Fteams%2F%7Bteam%7D", "1"},
		{"example.com/v2", "/v2", "%2Fv2", "1"},
		{"/{$}", "/", "%2F", "1"},
		{"/", "/a", "%2Fa", ""},
		{"/api/", "/api/a", "%2Fapi%2Fa", ""},
		{"/api/{rest...}", "/api/a", "%2Fapi%2Fa", ""},
	} {
		s, mux := newSite(t), http.NewServeMux()
		mux.Handle(c.pattern, page(document))
		get(endpoints.Handler(mux, s.opts), c.path)
		got, isTemplate := s.sent.Get("Tidewire-Route"), s.sent.Get("Tidewire-Template")
		if got != c.want || isTemplate != c.isTemplate {
			t.Errorf("route of %s = %q, %q, want %q, %q", c.pattern, got, isTemplate, c.want, c.isTemplate)
		}
	}
}

// A scan in quadratic time would not end.
func TestUnclosedMarkupIsNoPage(t *testing.T) {
	s := newSite(t)
	for _, part := range []string{"<!--", "<script ", `<a b="`, "<a = ", "<!---->", "< "} {
		body := strings.Repeat(part, 1<<18/len(part))
		if get(endpoints.Handler(page(body), s.opts), "/").Body.String() != body {
			t.Errorf("a body of %q has changed", part)
		}
	}
}

func TestInvalidEnabledPanics(t *testing.T) {
	t.Setenv("TIDEWIRE_ENABLED", "yes")
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, `TIDEWIRE_ENABLED is "yes"`) {
			t.Errorf("panic = %s, want one that names the variable", got)
		}
	}()
	endpoints.Handler(page(document), endpoints.Options{})
}

func TestCloseNotifyFollowsTheRequest(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	h := endpoints.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		closed := w.(interface{ CloseNotify() <-chan bool }).CloseNotify()
		leave()
		<-closed
	}), newSite(t).opts)
	h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
}
