package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// serveEachKind declares the channel, the object and the stream "it" with the same keys.
func serveEachKind(t *testing.T, keys, settings string) *running {
	t.Helper()
	entry := "[{pattern: it, " + keys + "}]\n"
	return serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
backend_keys: [{name: root, key: `+reloadKey+`}]
streams: {objects: memory}
channels: `+entry+"objects: "+entry+"durable_streams: "+entry+settings, nil)
}

// wantClientWrites has a user try each write. want is part of the rejection, or empty for none.
func wantClientWrites(t *testing.T, s *running, want string) {
	t.Helper()
	const stream = "/v1/durable-streams/it"
	if status, body := callAPI(t, "PUT", s.url+stream, reloadKey, "", ""); status != http.StatusCreated {
		t.Fatalf("the backend creates a stream: %d %s", status, body)
	}
	ann := token(t, "ann", nil)
	told := map[string]string{}
	for name, args := range map[string][]string{
		"publish":              {"pub", "it", "1"},
		"publish to an object": {"object", "publish", "it", "c", "text"},
		"close":                {"object", "close", "it", "c"},
		"append":               {"object", "append", "it", "text"},
		"erase the log":        {"object", "trim", "it", "--keep", "0"},
	} {
		told[name] = ""
		if _, _, err := tw(t, env{"TIDEWIRE_URL": s.url, "TIDEWIRE_TOKEN": ann}, args...); err != nil {
			told[name] = err.Error()
		}
	}
	stop := orPanic(http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+stream, nil))
	stop.Close = true
	stop.Header.Set("Authorization", "Bearer "+ann)
	stop.Header.Set("Stream-Closed", "true")
	response := orPanic(http.DefaultClient.Do(stop))
	defer func() { _ = response.Body.Close() }()
	told["stop the stream"] = string(orPanic(io.ReadAll(response.Body)))
	for write, got := range told {
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: Ann is told %q, want %q", write, got, want)
		}
	}
}

// Ann may read a channel, an object and a stream. That alone must not let her change them.
func TestClientWritesOnlyIfTheDeclarationSaysSo(t *testing.T) {
	t.Parallel()
	const addKey, byGuard = "add write: true", "the guard does not allow publish"
	for keys, want := range map[string]string{
		`guard: public`:                                   addKey,
		`guard: authenticated`:                            addKey,
		`guard: actor.id == "ann"`:                        addKey,
		`guard: action != "publish" || actor.id == "ann"`: addKey,
		`guard: authenticated, write: false`:              addKey,
		`guard: authenticated, write: true`:               "",
		`guard: actor.id == "bob", write: true`:           byGuard,
		`guard: readonly`:                                 byGuard,
	} {
		t.Run(keys, func(t *testing.T) {
			t.Parallel()
			wantClientWrites(t, serveEachKind(t, keys, ""), want)
		})
	}
}

func TestDoctorNamesPatternsThatMayNeedWrite(t *testing.T) {
	t.Parallel()
	out := mustRun(t, "doctor", "--strict", "-c", writeConfig(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
streams: {objects: memory}
channels:
  - {pattern: chat, guard: authenticated}
  - {pattern: decided.open, guard: authenticated, write: true}
  - {pattern: decided.closed, guard: authenticated, write: false}
  - {pattern: decided.readonly, guard: readonly}
  - {pattern: decided.nobody, guard: "false"}
objects: [{pattern: job, guard: public}]
durable_streams: [{pattern: reply, guard: 'actor.id != ""'}]`))
	wantInText(t, out, "CLIENTS_CANNOT_WRITE", "write: true", `"chat"`, `"job"`, `"reply"`)
	wantNotInText(t, out, "decided")
}

// The backend allows every action. It decides about writes unless the file has closed them.
func TestGuardAppLetsClientsWrite(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Ask []asked }
		_ = json.NewDecoder(r.Body).Decode(&body)
		const answer = `{"answers":[{"id":%q,"allow":["subscribe","publish"]}]}`
		_, _ = io.WriteString(w, sprintf(answer, body.Ask[0].ID))
	}))
	t.Cleanup(backend.Close)
	app := sprintf("app: {url: %q, secret: app-secret-0123456789}", backend.URL)
	wantClientWrites(t, serveEachKind(t, "guard: app", app), "")
	wantClientWrites(t, serveEachKind(t, "guard: app, write: false", app), "add write: true")
}

func TestWriteCannotBeOverruled(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{
		"guard: authenticated, write: false, publish: app",
		"guard: authenticated, write: false, row: {entity: chat, write: 'TRUE'}",
		"guard: authenticated, write: true, row: {entity: chat}",
		"guard: readonly, write: true",
	} {
		_, _, err := tw(t, nil, "check", "-c", writeConfig(t, `
database: sqlite:unused.db
app: {url: "http://127.0.0.1:1", secret: app-secret-0123456789}
entities: [{name: chat, from: chats, visible: owner = $actor.id}]
channels: [{pattern: 'chat.{id}', `+keys+`}]`))
		wantConfigError(t, err, `channels[0] "chat.{id}": write is `)
	}
}
