package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"
)

// sessionBackend has one route, with a trailing slash, and one user whose organization can change.
type sessionBackend struct {
	url    string
	org    atomic.Value
	status atomic.Int32 // instead of an answer, if not zero
}

func newSessionBackend(t *testing.T) *sessionBackend {
	b := &sessionBackend{}
	b.org.Store("a")
	mux := http.NewServeMux()
	mux.HandleFunc("POST /tidewire/{$}", func(w http.ResponseWriter, r *http.Request) {
		if status := b.status.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		var body struct{ Ask []asked }
		_ = json.NewDecoder(r.Body).Decode(&body)
		answer := `"refuse":"NO_SESSION"`
		if r.Header.Get("Cookie") != "" {
			answer = sprintf(`"for":"1h","actor":{"id":"ann","claims":{"org":%q}},"data":%[1]q`, b.org.Load())
		}
		_, _ = io.WriteString(w, sprintf(`{"answers":[{"id":%q,%s}]}`, body.Ask[0].ID, answer))
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *sessionBackend) config(path string) string {
	return `
streams: {objects: memory}
backend_keys: [{name: b, key: backend-key-0123456789, role: admin}]
app: {url: "` + b.url + path + `", secret: app-secret-0123456789, timeout: 10m, ask: connect}
`
}

// dialPage connects as a page does, and returns the welcome, or nil if the handshake fails.
func dialPage(t *testing.T, s *running, origin, login string) (welcome map[string]any) {
	t.Helper()
	conn, _, err := websocket.Dial(t.Context(), s.url+"/v1/socket", &websocket.DialOptions{
		HTTPClient:   &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		HTTPHeader:   http.Header{"Cookie": {"session=1"}, "Origin": {origin}},
		Subprotocols: []string{"tidewire.1", "tidewire.login." + login},
	})
	if err != nil {
		return nil
	}
	defer conn.CloseNow()
	if err := conn.Write(t.Context(), websocket.MessageText, []byte(`{"type":"hello","protocol":1}`)); err != nil {
		t.Fatal(err)
	}
	_, text, err := conn.Read(t.Context())
	if err != nil || json.Unmarshal(text, &welcome) != nil {
		t.Fatalf("welcome %s: %v", text, err)
	}
	return welcome
}

func TestNewLoginGetsThePresentIdentity(t *testing.T) {
	t.Parallel()
	b := newSessionBackend(t)
	s := serve(t, b.config("/tidewire/"), nil)
	first := dialPage(t, s, s.url, "1")
	b.org.Store("b")
	reconnected, signedIn := dialPage(t, s, s.url, "1"), dialPage(t, s, s.url, "2")
	if first["data"] != "a" || reconnected["data"] != "a" || signedIn["data"] != "b" {
		t.Errorf("the organizations are %v, %v and %v, want a, a and b", first["data"], reconnected["data"], signedIn["data"])
	}
	if first["claims"] != reconnected["claims"] || first["claims"] == signedIn["claims"] {
		t.Errorf("the claims are %v, %v and %v, want only the last to differ", first["claims"], reconnected["claims"], signedIn["claims"])
	}
}

func TestDoctorTriesTheBackend(t *testing.T) {
	t.Parallel()
	b := newSessionBackend(t)
	for _, c := range []struct {
		path   string
		status int32
		ok     bool
		want   string
	}{
		{"/tidewire/", 0, true, "ok    app.url"},
		{"/none", 0, false, "correct the path"},
		{"/tidewire", 0, false, "redirects are not followed"},
		{"/tidewire/", http.StatusUnauthorized, false, "the same app.secret"},
		{"/tidewire/", http.StatusOK, false, `is not {"answers"`},
		{"/tidewire/", http.StatusBadGateway, true, "warn  app.url"},
	} {
		b.status.Store(c.status)
		out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, b.config(c.path)))
		if (err == nil) != c.ok || !strings.Contains(out, c.want) {
			t.Errorf("%s with status %d: doctor = %v, want success %t and %q in:\n%s", c.path, c.status, err, c.ok, c.want, out)
		}
	}
}

func TestConsoleNamesWhyNobodyCanConnect(t *testing.T) {
	t.Parallel()
	b := newSessionBackend(t)
	s := serve(t, b.config("/tidewire/"), nil)
	want := func(path string, parts ...string) {
		t.Helper()
		_, body := callAPI(t, "GET", s.url+path, "backend-key-0123456789", "", "")
		for _, part := range parts {
			if !strings.Contains(body, part) {
				t.Errorf("%s lacks %s:\n%.2000s", path, part, body)
			}
		}
	}
	dialPage(t, s, "https://app.example.com", "1")
	b.status.Store(http.StatusInternalServerError)
	for range 3 {
		dialPage(t, s, s.url, "1")
	}
	want("/v1/findings", "ORIGIN_REJECTED", `allowed_origins: [\"https://app.example.com\"]`, "APP_UNAVAILABLE", "status 500")
	want("/v1/rejections", "ORIGIN_FORBIDDEN", "SOCKET_AUTH_UNAVAILABLE")
	want("/metrics", "tidewire_app_unavailable 1")
	b.status.Store(0)
	dialPage(t, s, s.url, "1")
	want("/metrics", "tidewire_app_unavailable 0")
}
