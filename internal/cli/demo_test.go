package cli

import (
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// demoRequest sends a request such as "POST /path body", and returns the status with the response.
func demoRequest(t *testing.T, url, token, request string) string {
	t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	r := orPanic(http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", rand.Text())
	r.Header.Set("Demo-Secret", "the-secret-of-a-visitor")
	response := orPanic(http.DefaultClient.Do(r))
	defer func() { _ = response.Body.Close() }()
	return sprintf("%d %s", response.StatusCode, orPanic(io.ReadAll(response.Body)))
}

// The demo declares in Go what its page shows as YAML. Both must answer the page's requests alike.
func TestTheYAMLOfTheDemoServesItsPage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	demo := start(t, nil, "demo", "--addr", "127.0.0.1:0", "--dir", dir)
	demo.url = strings.TrimPrefix(demo.wait("demo on "), "Tidewire demo on ")
	key, _, _ := strings.Cut(strings.TrimPrefix(demo.wait("API key"), "The API key is "), ".")
	press := func(button string) string { return demoRequest(t, demo.url, "", "POST /demo/project/"+button) }
	var session struct{ Ann, Bob string }
	orPanic(0, json.Unmarshal([]byte(strings.TrimPrefix(press("sign-in"), "200 ")), &session))

	const settings = "database: sqlite:%s\nauth: {jwt: {secret: %s}}\nbackend_keys: [{name: demo, key: %s}]\nstreams: {objects: memory}\n%s"
	yaml := sprintf(settings, filepath.Join(dir, "board.db"), jwtSecret, key+key, orPanic(os.ReadFile("./demo/web/project/tidewire.yaml")))
	if stdout, stderr, err := tw(t, nil, "check", "-c", file(t, "tidewire.yaml", yaml)); err != nil {
		t.Errorf("check: %v\n%s%s", err, stdout, stderr)
	}

	for _, s := range []struct{ name, url, ann, bob, backend string }{
		{"Go", demo.url, session.Ann, session.Bob, key},
		{"YAML", serve(t, yaml, nil).url, token(t, "ann-1", nil), token(t, "bob-1", nil), key + key},
	} {
		demoRequest(t, s.url, s.backend, `PUT /v1/durable-streams/reply.1.a "Hello"`)
		for phase, button := range []string{"add-bob", "remove-bob"} {
			press(button)
			// A row guard waits for the feed, so the queries below have the change too.
			if err := publish(t, connect(t, s.url, s.bob), "chat.1"); (err == nil) != (button == "add-bob") {
				t.Errorf("%s, after %s: publishing returned %v", s.name, button, err)
			}
			for _, c := range []struct{ token, request, asMember, afterRemoval string }{
				{s.backend, `GET /v1/queries/projects?actor={"id":"bob-1"}`, `"reply":null`, `"rows":[]`},
				{s.backend, `GET /v1/queries/members?actor={"id":"bob-1"}`, `"role":"owner"`, `"rows":[]`},
				{s.backend, `GET /v1/queries/tasks?actor={"id":"bob-1"}`, "Set the price", `"rows":[]`},
				{s.backend, `GET /v1/queries/lanes?actor={"id":"bob-1"}`, `"count":2,"lane":"doing"`, `"rows":[]`},
				{s.bob, "GET /v1/durable-streams/reply.1.a", "Hello", "403 "},
				{s.backend, `GET /v1/documents/note.1?actor={"id":"bob-1"}`, "Thursday", "403 "},
				{s.backend, `POST /v1/documents/note.1?actor={"id":"bob-1"} ` + "\x00\x00", "200 ", "403 "},
				{s.backend, "GET /v1/channels/chat.1/messages", "bob-1", "bob-1"},
				{s.backend, "GET /v1/channels/chat.1/presence", "200 ", "200 "},
				{s.bob, `POST /v1/mutations/addTask {"input":{"project_id":1,"title":"New","lane":"todo"}}`, "200 ", "403 "},
				{s.bob, `POST /v1/mutations/addTask {"input":{"project_id":1,"title":"New","lane":"done"}}`, "403 ", "403 "},
				{s.ann, `POST /v1/mutations/moveTask {"input":{"id":1,"lane":"done"}}`, "200 ", "200 "},
			} {
				want := []string{c.asMember, c.afterRemoval}[phase]
				if got := demoRequest(t, s.url, c.token, c.request); !strings.Contains(got, want) {
					t.Errorf("%s, after %s: %s: got %s, want %s", s.name, button, c.request, got, want)
				}
			}
		}
	}
}
