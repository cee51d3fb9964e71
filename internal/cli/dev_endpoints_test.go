package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

const endpointSchema = `CREATE TABLE plans (id integer PRIMARY KEY);
	CREATE TABLE tasks (id integer PRIMARY KEY, team text);
	CREATE TABLE notes (id integer PRIMARY KEY);
	CREATE TABLE logs (line text);
	CREATE VIEW titles AS SELECT id FROM tasks`

func endpointConfig(path string) string {
	return "database: sqlite:" + path + "\nbackend_keys: [{name: app, key: " + reloadKey + ", role: admin}]\n"
}

// register posts one statement as a backend does, and returns the response.
func register(t *testing.T, url, key, route, sql string, params ...any) string {
	t.Helper()
	statements := []map[string]any{{"sql": sql, "params": params}}
	body := orPanic(json.Marshal(map[string]any{"age_ms": 0, "statements": statements}))
	request := orPanic(http.NewRequestWithContext(
		t.Context(), http.MethodPost, url+"/v1/tickets", strings.NewReader(string(body))))
	request.Header.Set("Authorization", "Bearer "+key)
	request.Header.Set("Tidewire-Route", route)
	response := orPanic(http.DefaultClient.Do(request))
	defer func() { _ = response.Body.Close() }()
	return string(orPanic(io.ReadAll(response.Body)))
}

// awaitList waits until a list of the admin API has a text, and returns the list.
func awaitList(t *testing.T, url, list, part string) (body string) {
	t.Helper()
	testenv.Eventually(t, part+" in "+list, func() bool {
		_, body = callAPI(t, "GET", url+"/v1/"+list, reloadKey, "", "")
		return strings.Contains(body, part)
	})
	return body
}

// Adapters look for Tidewire on port 8080, and tests never get that one.
func TestDevTellsTheBackendOfAnotherPort(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, endpointSchema)
	d := startDev(t, endpointConfig(path))
	wantInText(t, d.stdout.String(), "TIDEWIRE_URL="+strings.Replace(d.url, "localhost", "127.0.0.1", 1))
}

func TestFindingsOfEndpointsFollowAFirstTicketAndLast(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, endpointSchema)
	d := startDev(t, endpointConfig(path))
	wantInText(t, register(t, d.url, reloadKey, "/plans", "select * from plans"), `"pending":true`)
	register(t, d.url, reloadKey, "/titles", "select * from titles")
	awaitList(t, d.url, "findings", "Last seen on /plans.")
	awaitList(t, d.url, "findings", "Last seen on /titles.")

	register(t, d.url, reloadKey, "/notes", "select * from notes") // Its triggers change the schema.
	awaitList(t, d.url, "findings", "/notes")
	d.write(t, endpointConfig(path)+"limits: {connections: 99}")
	testenv.Eventually(t, "a reload", func() bool { return strings.Contains(d.stderr.String(), "99") })
	wantInText(t, awaitList(t, d.url, "findings", "/notes"), "/plans", "/titles")
	wantInText(t, awaitList(t, d.url, "endpoints", "/notes"), "/plans", "/titles")
}

func TestFindingsOfEndpointsSayWhatToChange(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, endpointSchema)
	d := startDev(t, endpointConfig(path))
	register(t, d.url, reloadKey, "/task", "select * from tasks where id = :id")
	awaitList(t, d.url, "findings", "statement on tasks with a named parameter")
	register(t, d.url, reloadKey, "/logs", "select * from logs")
	if found := awaitList(t, d.url, "findings", "/logs"); strings.Contains(found, "feed:") {
		t.Errorf("a chain of errors in %s", found)
	}
}

func TestAListOfFindingsSaysThatItIsCut(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, endpointSchema)
	d := startDev(t, endpointConfig(path))
	for i := range 13 {
		register(t, d.url, reloadKey, "/", fmt.Sprintf("select f%d()", i))
	}
	awaitList(t, d.url, "findings", "3 more findings of this kind")
}

func TestRoutesCountSignalsWhoseCauseOnlyDevTells(t *testing.T) {
	t.Parallel()
	for _, isDev := range []bool{true, false} {
		path, _ := sqliteFile(t, endpointSchema)
		config := endpointConfig(path) + "auth: {jwt: {secret: " + jwtSecret + "}}\nstreams: {objects: memory}\n"
		var url string
		if isDev {
			url = startDev(t, config).url
		} else {
			url = serve(t, config, nil).url
		}
		const byTeam = "select * from tasks where team = ?"
		var early, late struct{ Ticket string }
		_ = json.Unmarshal([]byte(register(t, url, reloadKey, "/teams/red", byTeam, "red")), &early)
		awaitList(t, url, "endpoints", `"reads":[{"name":"main.tasks","followed":"key"}]`)

		page := greeted(t, url, token(t, "ann", nil))
		page.say(`{"type":"subscribe","sid":"1","ticket":"` + early.Ticket + `"}`)
		changed := page.await("changed") // The table has joined the feed since that ticket.
		if _, hasCause := changed["cause"]; hasCause != isDev {
			t.Errorf("dev is %t, and the signal %v", isDev, changed)
		}
		awaitList(t, url, "endpoints", `"name":"/teams/:id","tickets":1,"signals":1`)

		testenv.Eventually(t, "the route of a subscription", func() bool {
			_ = json.Unmarshal([]byte(register(t, url, reloadKey, "/teams/x", byTeam, "x")), &late)
			page.say(`{"type":"subscribe","sid":"` + late.Ticket[:20] + `","ticket":"` + late.Ticket + `"}`)
			_, list := callAPI(t, "GET", url+"/v1/connections", reloadKey, "", "")
			var open struct{ Items []struct{ ID string } }
			_ = json.Unmarshal([]byte(list), &open)
			_, details := callAPI(t, "GET", url+"/v1/connections/"+open.Items[0].ID, reloadKey, "", "")
			return strings.Contains(details, `"route":"/teams/:id"`)
		})
	}
}

func TestAWrongBackendKeyIsReported(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, endpointSchema)
	d := startDev(t, endpointConfig(path))
	wantInText(t, d.stdout.String(), "its live endpoints")
	for range 3 {
		register(t, d.url, "a-wrong-key-0123456789", "/plans", "select * from plans")
	}
	awaitList(t, d.url, "findings", "ENDPOINT_KEY_REJECTED")
	awaitList(t, d.url, "rejections", `"count":3`)
	log := d.stderr.String()
	if strings.Count(log, "key was rejected") != 1 || strings.Contains(log, "a-wrong-key") {
		t.Errorf("the log is %s", log)
	}
}
