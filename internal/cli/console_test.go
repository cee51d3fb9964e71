package cli

import (
	"encoding/json"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	consoleKeys  = "auth: {anonymous: true}\nbackend_keys: [{name: app, key: backend-key-0123456789}, " + operatorKeys + "]\n"
	consoleYAML  = consoleKeys + "streams: {objects: memory}\n"
	exchangeLink = "POST /v1/console/session"
)

func linkToken(t *testing.T, key string) string {
	t.Helper()
	out, _, err := tw(t, env{"TIDEWIRE_KEY": key}, "console")
	_, token, found := strings.Cut(strings.TrimSpace(out), "/console/#link=")
	if err != nil || !found || strings.Contains(out, key) {
		t.Fatalf("console = %q, %v", out, err)
	}
	return token
}

// wantResponse checks a part of the response, and returns its session token, if any.
func wantResponse(t *testing.T, s *running, request, bearer, want string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	_, body := callAPI(t, method, s.url+path, bearer, "", "")
	var session struct{ Token string }
	if err := json.Unmarshal([]byte(body), &session); err != nil || !strings.Contains(body, want) {
		t.Errorf("%s = %s, want %s", request, body, want)
	}
	return session.Token
}

func TestConsoleLinkOpensOneSession(t *testing.T) {
	t.Parallel()
	s := serve(t, consoleYAML, nil)
	link := linkToken(t, viewKey)
	for _, path := range []string{"key", "findings", "objects/o/log", "channels/a/events"} {
		wantResponse(t, s, "GET /v1/"+path, link, "TOPIC_FORBIDDEN")
	}
	session := wantResponse(t, s, exchangeLink, link, `"token"`)
	wantResponse(t, s, exchangeLink, link, "already used")
	wantResponse(t, s, "GET /v1/key", session, `"name":"viewer","role":"view"`)
	wantResponse(t, s, "GET /v1/audit", session, "/v1/console/session")
	for _, bad := range []string{"", viewKey, session, linkToken(t, "unknown-key"), linkToken(t, "backend-key-0123456789")} {
		wantResponse(t, s, exchangeLink, bad, "was not signed with")
	}

	restarted := serve(t, consoleYAML, nil)
	wantResponse(t, restarted, exchangeLink, link, "API_KEY_REQUIRED")
	wantResponse(t, restarted, "GET /v1/key", session, "viewer")
	rotated := serve(t, strings.Replace(consoleYAML, viewKey, viewKey+"2", 1), nil)
	wantResponse(t, rotated, "GET /v1/key", session, "API_KEY_REQUIRED")
}

// Shows F19.
func TestConsoleLinkWorksOnceInACluster(t *testing.T) {
	t.Parallel()
	for name, engine := range map[string]func(*testing.T) string{
		"postgres": func(t *testing.T) string { return testenv.Postgres(t) },
		"redis":    func(t *testing.T) string { return "redis://" + testenv.Redis(t).Addr },
		"nats":     func(t *testing.T) string { return "nats://" + testenv.JetStream(t).Addr },
	} {
		t.Run(name, func(t *testing.T) {
			e := env{"TIDEWIRE_CLUSTER": engine(t)}
			nodes := []*running{serve(t, consoleKeys, e), serve(t, consoleKeys, e)}
			link, sessions := linkToken(t, readKey), make(chan string, 4)
			var wg sync.WaitGroup
			for i := range cap(sessions) {
				wg.Go(func() {
					if session := wantResponse(t, nodes[i%2], exchangeLink, link, ""); session != "" {
						sessions <- session
					}
				})
			}
			if wg.Wait(); len(sessions) != 1 {
				t.Fatalf("the link opened %d sessions, want 1", len(sessions))
			}
			session := <-sessions
			for _, n := range nodes {
				wantResponse(t, n, "GET /v1/key", session, "reader")
			}
		})
	}
}

func TestConsoleCommandChoosesKeyAndAddress(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{consoleYAML, "", `one of ["viewer" "reader"]`},
		{consoleYAML, "app", "no key of that name"},
		{consoleYAML, "viewer --url nonsense", "--url is not an address"},
		{consoleYAML, "viewer --url wss://localhost/live/v1/socket", "https://localhost/live/console/#link="},
		{consoleYAML, "viewer --url https://localhost/live/", "https://localhost/live/console/#link="},
		{"addr: ':9000'\nbackend_keys: [{name: a, role: view, key: " + viewKey + "}]", "", ":9000/console/#link="},
		{openConfig, "", "no key in backend_keys"},
	} {
		out, _, err := tw(t, nil, append([]string{"console", "-c", file(t, "tidewire.yaml", c[0])}, strings.Fields(c[1])...)...)
		if !strings.Contains(out+sprint(err), c[2]) || err != nil && exitCode(err) != exitUsage {
			t.Errorf("console %s = %q, %v, want %s", c[1], out, err, c[2])
		}
	}
}
