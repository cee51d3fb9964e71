package cli

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

type asked struct{ ID, Type, Channel, Data string }

// askingServer serves channels whose decisions are made by answer, which returns JSON members. The
// backend takes any token for the user u.
func askingServer(t *testing.T, answer func(asked) string) *running {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Ask []asked }
		_ = json.NewDecoder(r.Body).Decode(&body)
		var answers []string
		for _, q := range body.Ask {
			members := `"actor":{"id":"u"},"data":"hi"`
			if q.Type != "connect" {
				members = answer(q)
			}
			answers = append(answers, sprintf(`{"id":%q,%s}`, q.ID, members))
		}
		_, _ = io.WriteString(w, `{"answers":[`+strings.Join(answers, ",")+`]}`)
	}))
	t.Cleanup(backend.Close)
	return serve(t, `
streams: {objects: memory}
backend_keys: [{name: b, key: backend-key-0123456789}]
app: {url: "`+backend.URL+`", secret: app-secret-0123456789, timeout: 10m, ask: connect, headers: Authorization}
timing: {command_timeout: 10m, drain_window: 0s}
channels:
  - {pattern: plain, guard: authenticated, write: true}
  - {pattern: 'guarded.*', guard: app}
  - {pattern: checked, guard: public, publish: app, history: {size: 10}}
  - {pattern: stateful, guard: public, write: true, state: app, history: {size: 10}}
`, nil)
}

func (r raw) expect(typ, member string, want any) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testenv.Patience)
	defer cancel()
	var frame map[string]any
	for frame["type"] != typ {
		_, text, err := r.conn.Read(ctx)
		if frame = nil; err != nil || json.Unmarshal(text, &frame) != nil {
			r.t.Fatalf("waiting for %s: %v", typ, err)
		}
	}
	if frame[member] != want {
		r.t.Fatalf("got %v, want %s = %v", frame, member, want)
	}
}

func (r raw) join(channel string) {
	r.say(sprintf(`{"type":"subscribe","sid":%q,"channel":%[1]q}`, channel))
}

func (r raw) send(channel, text string) {
	r.say(sprintf(`{"type":"publish","channel":%q,"id":%q,"data":%[2]q,"run":1}`, channel, text))
}

func TestBackendChecksMessagesInOrder(t *testing.T) {
	t.Parallel()
	s := askingServer(t, func(q asked) string {
		return map[string]string{
			"long": `"refuse":"TOO_LONG"`, "taken": `"handled":true`, "broken": `"x":1`,
			"a": `"allow":["publish"],"data":"A"`, "b": `"allow":["publish"],"key":"k"`, "c": `"allow":["publish"]`,
		}[q.Data]
	})
	writer, reader := greeted(t, s.url, "t"), greeted(t, s.url, "t")
	writer.expect("welcome", "data", "hi")
	for _, text := range []string{"long", "taken", "a", "b", "broken", "c"} {
		writer.send("checked", text)
	}
	writer.expect("refused", "reason", "TOO_LONG")
	writer.expect("published", "id", "taken")
	writer.expect("refused", "code", "APP_UNAVAILABLE")
	writer.expect("refused", "code", "APP_UNAVAILABLE") // c must not overtake the retry
	reader.say(`{"type":"subscribe","sid":"1","channel":"checked","since":{"last":10}}`)
	reader.expect("message", "data", "A")
	reader.expect("message", "key", "k")
}

func TestMessagePublishedWhileStateIsReadFollowsIt(t *testing.T) {
	t.Parallel()
	var reading atomic.Bool
	held, release := context.WithCancel(t.Context())
	defer release()
	s := askingServer(t, func(asked) string {
		reading.Store(true)
		<-held.Done()
		return `"data":"state"`
	})
	writer, reader := greeted(t, s.url, "t"), greeted(t, s.url, "t")
	reader.join("stateful")
	testenv.Eventually(t, "the question", reading.Load)
	writer.send("stateful", "meanwhile")
	writer.expect("published", "id", "meanwhile")
	release()
	reader.expect("subscribed", "data", "state")
	reader.expect("message", "data", "meanwhile")
}

func TestHangingBackendBlocksNoOtherChannel(t *testing.T) {
	t.Parallel()
	s := askingServer(t, func(asked) string {
		<-t.Context().Done()
		return `"allow":[]`
	})
	for range 40 {
		c := greeted(t, s.url, "t")
		for i := range 25 { // a connection runs 32 commands at a time
			c.join(sprintf("guarded.%d", i))
		}
		c.join("plain")
		c.expect("subscribed", "channel", "plain")
		c.send("plain", "a")
		c.expect("published", "id", "a")
	}
}

func TestSubscriptionsOutliveFailuresButNotRejections(t *testing.T) {
	t.Parallel()
	var answer atomic.Value
	answer.Store(`"allow":["subscribe"],"for":"1h"`)
	s := askingServer(t, func(asked) string { return answer.Load().(string) })
	reauthorize := func(next string) {
		answer.Store(next)
		r := orPanic(http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/v1/actors/u/reauthorize", nil))
		r.Header.Set("Authorization", "Bearer backend-key-0123456789")
		r.Close = true
		_ = orPanic(http.DefaultClient.Do(r)).Body.Close()
	}
	c := greeted(t, s.url, "t")
	c.join("guarded.1")
	c.expect("subscribed", "channel", "guarded.1")
	c.send("guarded.1", "a")
	c.expect("refused", "code", "TOPIC_FORBIDDEN")
	reauthorize("not JSON")
	c.join("guarded.2")
	c.expect("refused", "code", "GUARD_FAILED")
	reauthorize(`"refuse":"REMOVED"`)
	c.expect("unsubscribed", "reason", "REMOVED")
}

func TestGoClientPublishesAgainAfterABackendFailure(t *testing.T) {
	t.Parallel()
	var questions atomic.Int64
	s := askingServer(t, func(asked) string {
		return []string{`"x":1`, `"refuse":"NO"`, `"allow":["publish"]`}[min(questions.Add(1)-1, 2)]
	})
	c := connect(t, s.url, "t")
	wantCode(t, publish(t, c, "checked"), wire.CodeAppUnavailable)
	if err := publish(t, c, "checked"); wire.AsError(err).Reason != "NO" {
		t.Errorf("got %v, want the reason NO", err)
	}
	if err := publish(t, c, "checked"); err != nil {
		t.Error(err)
	}
}
