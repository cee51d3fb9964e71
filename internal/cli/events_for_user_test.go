package cli

import (
	"net/http"
	"net/url"
	"testing"
)

// An operator who follows a query as Ann must not make the application believe that she is online.
func TestEventsForAUserAreNoConnectionOfThatUser(t *testing.T) {
	t.Parallel()
	b := newWebhookBackend(t)
	path, _ := sqliteFile(t, "CREATE TABLE notes (id INTEGER PRIMARY KEY)")
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
backend_keys: [{name: root, key: `+reloadKey+`, role: admin}]
streams: {objects: memory}
app: {`+b.app+`, webhooks: [connected]}
database: sqlite:`+path+`
entities: [{name: note, from: notes, visible: "TRUE"}]
queries: [{name: notes, entity: note, guard: authenticated}]
`, nil)
	address := s.url + "/v1/queries/notes/events?actor=" + url.QueryEscape(`{"id":"ann"}`)
	request := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil))
	request.Header.Set("Authorization", "Bearer "+reloadKey)
	events := orPanic(http.DefaultClient.Do(request))
	defer func() { _ = events.Body.Close() }()
	if events.StatusCode != http.StatusOK {
		t.Fatalf("the events: %s", events.Status)
	}
	_, connections := callAPI(t, "GET", s.url+"/v1/connections", reloadKey, "", "")
	wantInText(t, connections, `"backend":true`)
	greeted(t, s.url, token(t, "bob", nil))
	b.want("connected bob")
}
