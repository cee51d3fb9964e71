package cli

import (
	"bufio"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// firstSnapshot returns the line of an event stream that has the rows.
func firstSnapshot(t *testing.T, address, credential string) string {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	request.Header.Set("Authorization", "Bearer "+credential)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if strings.Contains(lines.Text(), `"rows"`) {
			return lines.Text()
		}
	}
	t.Fatalf("%s sent no rows: %s", address, response.Status)
	return ""
}

func TestEveryRouteShowsAnActorWhatItsClientSees(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE notes (id INTEGER PRIMARY KEY, org TEXT, internal BOOLEAN, title TEXT);
		INSERT INTO notes VALUES (1, 'x', 0, 'shared'), (2, 'x', 1, 'private'), (3, 'y', 0, 'foreign')`)
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}, optional_claims: [link]}
backend_keys: [{name: root, key: `+reloadKey+`}]
streams: {objects: memory}
database: sqlite:`+path+`
entities: [{name: note, from: notes, visible: org = $actor.org AND (NOT internal OR $actor.guest IS NULL) OR id = $actor.link}]
queries: [{name: notes, entity: note, guard: authenticated}]
channels: [{pattern: 'note.{id}', guard: authenticated, row: {entity: note}}]
`, nil)
	wantRows := func(way, text string) {
		t.Helper()
		if !strings.Contains(text, "shared") || strings.Contains(text, "private") || strings.Contains(text, "foreign") {
			t.Errorf("%s shows %s, want only the shared note", way, text)
		}
	}
	wantRows("a client", firstSnapshot(t, s.url+"/v1/queries/notes/events", token(t, "ann", map[string]any{"org": "x", "guest": true})))
	for _, actor := range []string{`{"id":"ann","claims":{"org":"x","guest":true}}`, `{"id":"ann","org":"x","guest":true}`} {
		param := "?actor=" + url.QueryEscape(actor)
		_, body := callAPI(t, "GET", s.url+"/v1/queries/notes"+param, reloadKey, "", "")
		wantRows("a read as "+actor, body)
		wantRows("an event stream as "+actor, firstSnapshot(t, s.url+"/v1/queries/notes/events"+param, reloadKey))
		explain := func(args ...string) string {
			return mustRun(t, append([]string{"explain", "--actor", actor, "--url", s.url, "--key", reloadKey}, args...)...)
		}
		wantInText(t, explain("notes", "1"), "shown as row 1")
		wantInText(t, explain("notes", "2"), "not shown")
		wantInText(t, explain("--of", "channel", "note.1"), "allowed by the row guard")
		wantInText(t, explain("--of", "channel", "note.2"), "rejected")
	}
	if log := s.stderr.String(); strings.Contains(log, "lacks a claim") {
		t.Errorf("the log reports the optional claim:\n%s", log)
	}
}
