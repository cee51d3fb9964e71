package cli

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// A page is rendered on the server. A visitor must not get the payroll that a clerk is refused, nor
// a stranger the history of a chat.
func TestReadForAUserAsksTheGuards(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE payroll (id INTEGER PRIMARY KEY, note TEXT);
		CREATE TABLE chats (id INTEGER PRIMARY KEY AUTOINCREMENT, owner TEXT);
		INSERT INTO payroll VALUES (1, 'confidential'); INSERT INTO chats VALUES (1, 'ann')`)
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
backend_keys: [{name: root, key: `+reloadKey+`}]
streams: {objects: memory}
database: sqlite:`+path+`
entities:
  - {name: pay, from: payroll, visible: "TRUE"}
  - {name: chat, from: chats, visible: owner = $actor.id}
queries:
  - {name: managers, entity: pay, guard: 'actor.claims.role == "manager"'}
  - {name: staff, entity: pay, guard: authenticated}
  - {name: open, entity: pay, guard: public}
channels:
  - {pattern: 'chat.{id}', guard: authenticated, row: {entity: chat}, history: {size: 9}}
  - {pattern: 'user.{id}', guard: params.id == actor.id, history: {size: 9}}
  - {pattern: news, guard: public, history: {size: 9}}
`, nil)
	const chat, inbox = "channels/chat.1/messages", "channels/user.ann/messages"
	const news = "channels/news/messages"
	for _, channel := range []string{chat, inbox, news} {
		status, body := callAPI(t, "POST", s.url+"/v1/"+channel, reloadKey, "", `{"data":"confidential"}`)
		if status != http.StatusOK {
			t.Fatalf("POST %s = %d %s", channel, status, body)
		}
	}
	const backend, visitor, ann, eve = "no actor", `{"id":null}`, `{"id":"ann"}`, `{"id":"eve"}`
	const allowed, refused = "confidential", "TOPIC_FORBIDDEN"
	for _, c := range []struct{ path, actor, want string }{
		{"queries/managers", `{"id":"ann","claims":{"role":"manager"}}`, allowed},
		{"queries/managers", `{"id":"ann","claims":{"role":"clerk"}}`, refused},
		{"queries/managers", visitor, refused},
		{"queries/managers", `{}`, refused},
		{"queries/managers", backend, allowed},
		{"queries/staff", visitor, refused},
		{"queries/staff", `{"id":""}`, refused},
		{"queries/staff", ``, refused},
		{"queries/open", visitor, allowed},
		{chat, ann, allowed},
		{chat, eve, refused},
		{chat, visitor, refused},
		{chat, backend, allowed},
		{inbox, ann, allowed},
		{inbox, eve, refused},
		{inbox, ``, refused},
		{inbox, `ann`, "INPUT_INVALID"},
		{news, visitor, allowed},
	} {
		address := s.url + "/v1/" + c.path
		if c.actor != backend {
			address += "?actor=" + url.QueryEscape(c.actor)
		}
		if _, body := callAPI(t, "GET", address, reloadKey, "", ""); !strings.Contains(body, c.want) {
			t.Errorf("%s for %q = %.150s, want %s", c.path, c.actor, body, c.want)
		}
	}
	for _, c := range []struct {
		path, parameters string
		want             int
	}{
		{"queries/managers", "?actor=" + url.QueryEscape(eve), http.StatusForbidden},
		{"queries/staff", "?actor=", http.StatusForbidden},
		{"queries/staff", "?actor=" + url.QueryEscape(eve), http.StatusOK},
		{"queries/managers", "", http.StatusOK},
	} {
		request, _ := http.NewRequestWithContext(t.Context(), "GET", s.url+"/v1/"+c.path+"/events"+c.parameters, nil)
		request.Header.Set("Authorization", "Bearer "+reloadKey)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("the events of %s%s = %d, want %d", c.path, c.parameters, response.StatusCode, c.want)
		}
	}
}
