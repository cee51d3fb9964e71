package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/testenv"
)

// presenceServer has a backend that signs everybody in as Ann, and answers other questions with the
// JSON members in answer.
func presenceServer(t *testing.T, answer *atomic.Value) *running {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Ask []asked }
		_ = json.NewDecoder(r.Body).Decode(&body)
		members := `"actor":{"id":"u","claims":{"profile":{"name":"Ann"}}}`
		if body.Ask[0].Type != "connect" {
			members = answer.Load().(string)
		}
		_, _ = w.Write([]byte(sprintf(`{"answers":[{"id":%q,%s}]}`, body.Ask[0].ID, members)))
	}))
	t.Cleanup(backend.Close)
	return serve(t, `
streams: {objects: memory}
backend_keys: [{name: b, key: backend-key-0123456789}]
app: {url: "`+backend.URL+`", secret: app-secret-0123456789, ask: connect, headers: Authorization}
timing: {drain_window: 0s}
channels:
  - {pattern: claims, guard: app, presence: true, presence_data: {id: $actor.id, name: $actor.profile.name, team: $actor.team}}
  - {pattern: 'asked.*', guard: app, presence: true}
`, nil)
}

func TestServerFixesPresenceData(t *testing.T) {
	t.Parallel()
	const allow = `"allow":["subscribe","presence"]`
	var answer atomic.Value
	s := presenceServer(t, &answer)
	call := func(method, path string, into any) {
		r := orPanic(http.NewRequestWithContext(context.Background(), method, s.url+path, nil))
		r.Header.Set("Authorization", "Bearer backend-key-0123456789")
		r.Close = true
		response := orPanic(http.DefaultClient.Do(r))
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(into); err != nil {
			t.Fatal(err)
		}
	}
	// The list is published in batches, so want waits for the one that has this many sessions.
	want := func(channel string, sessions int, data string) {
		t.Helper()
		testenv.Eventually(t, channel+" to list "+data, func() bool {
			var list struct {
				Members []struct {
					Data     json.RawMessage
					Sessions []json.RawMessage
				}
			}
			call(http.MethodGet, "/v1/channels/"+channel+"/presence", &list)
			return len(list.Members) == 1 && len(list.Members[0].Sessions) == sessions && string(list.Members[0].Data) == data
		})
	}
	c := greeted(t, s.url, "t")
	join := func(channel string) {
		c.say(sprintf(`{"type":"subscribe","sid":%q,"channel":%[1]q,"presence":{"data":"joined"}}`, channel))
	}
	update := func(channel string) {
		c.say(sprintf(`{"type":"presence","channel":%q,"tab":"a","data":"tab"}`, channel))
		c.say(sprintf(`{"type":"presence","channel":%q,"data":"updated"}`, channel))
	}

	answer.Store(allow + `,"presenceData":null`)
	const fromClaims = `{"id":"u","name":"Ann","team":null}`
	join("claims")
	want("claims", 1, fromClaims)
	update("claims")
	want("claims", 2, fromClaims)
	join("asked.free")
	want("asked.free", 1, `"joined"`)

	answer.Store(allow + `,"presenceData":{"name":"Ann B."}`)
	join("asked.fixed")
	want("asked.fixed", 1, `{"name":"Ann B."}`)
	update("asked.fixed")
	want("asked.fixed", 2, `{"name":"Ann B."}`)

	answer.Store(allow + `,"presenceData":{"name":"Ann C."}`)
	call(http.MethodPost, "/v1/actors/u/reauthorize", new(any))
	want("asked.fixed", 2, `{"name":"Ann C."}`)
	want("asked.free", 1, `{"name":"Ann C."}`)
	want("claims", 2, `{"name":"Ann C."}`)

	answer.Store(allow + `,"presenceData":"` + strings.Repeat("x", 1024) + `"`)
	join("asked.large")
	c.expect("refused", "code", "MESSAGE_TOO_LARGE")
}

func TestPresenceDataSettingIsChecked(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		`presence_data: {name: $actor.name}`:                   "presence_data needs presence: true",
		`presence: true, presence_data: {name: name}`:          `presence_data.name is "name", want $actor.id or a claim`,
		`presence: true, presence_data: {name: $actor.}`:       `presence_data.name is "$actor."`,
		`presence: true, presence_data: {name: $actor.a or b}`: `presence_data.name is "$actor.a or b"`,
	} {
		file := "channels: [{pattern: a, guard: public, " + settings + "}]"
		_, err := config.Decode([]byte(file), func(string) string { return "" }, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", settings, err, want)
		}
	}
}

func TestReloadSetsPresenceDataOfMembers(t *testing.T) {
	t.Parallel()
	r := serveYAML(t, `
addr: 127.0.0.1:0
reload: watch
auth: {api_keys: [{name: ann, key: client-key-0123456789}]}
streams: {objects: memory}
timing: {drain_window: 0s}
channels: [{pattern: room, guard: authenticated, presence: true}]
`)
	c := greeted(t, r.url, "client-key-0123456789")
	c.say(`{"type":"subscribe","sid":"1","channel":"room","presence":{"data":"chosen"}}`)
	c.expect("subscribed", "channel", "room")
	r.edit("presence: true", "presence: true, presence_data: {user: $actor.id}")
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	for {
		_, frame, err := c.conn.Read(ctx)
		if err != nil {
			t.Fatalf("waiting for the new data: %v", err)
		}
		if strings.Contains(string(frame), `"data":{"user":"ann"}`) {
			return
		}
	}
}
