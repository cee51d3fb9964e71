package cli

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

const webhookSecret = "app-secret-0123456789"

// webhookBackend checks signatures, and records each event but resets once.
type webhookBackend struct {
	t      *testing.T
	url    string
	app    string // the keys of app in a configuration
	status atomic.Int32

	mu     sync.Mutex // guards below
	last   map[int]uint64
	events []string
}

func newWebhookBackend(t *testing.T) *webhookBackend {
	b := &webhookBackend{t: t, last: map[int]uint64{}}
	b.status.Store(http.StatusNoContent)
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	b.url = server.URL
	b.app = sprintf("url: %s, secret: %s", server.URL, webhookSecret)
	return b
}

func (b *webhookBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write([]byte(r.Header.Get("Webhook-Id") + "." + r.Header.Get("Webhook-Timestamp") + "." + string(body)))
	var batch tidewire.WebhookBatch
	if r.Header.Get("Webhook-Signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) || json.Unmarshal(body, &batch) != nil {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	status := int(b.status.Load())
	w.WriteHeader(status)
	if status == http.StatusOK {
		_, _ = io.WriteString(w, "<html>Sign in</html>")
	}
	if status != http.StatusNoContent {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range batch.Events {
		if e.Type != tidewire.WebhookReset && (e.Seq > b.last[batch.Partition] || e.Type == "test") {
			b.events = append(b.events, strings.Join(strings.Fields(sprintf("%s %s %s %s", e.Type, e.Channel, e.Actor, string(e.Data))), " "))
		}
		b.last[batch.Partition] = max(e.Seq, b.last[batch.Partition])
	}
}

// want waits for the next events, which may come in any order.
func (b *webhookBackend) want(events ...string) {
	b.t.Helper()
	var got []string
	testenv.Eventually(b.t, sprint(events), func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		got = append(got, b.events...)
		b.events = nil
		return len(got) >= len(events)
	})
	slices.Sort(got)
	if slices.Sort(events); !slices.Equal(got, events) {
		b.t.Fatalf("events = %q, want %q", got, events)
	}
}

func serveWebhooks(t *testing.T, b *webhookBackend, ofApp, ofChannel string) reloadable {
	return serveYAML(t, sprintf(`addr: 127.0.0.1:%s
streams: {objects: memory}
timing: {drain_window: 0s, presence_grace: 300ms}
auth: {jwt: {secret: %s}}
backend_keys: [{name: root, key: %s, role: admin}]
app: {%s, webhooks: [%s]}
channels: [{pattern: "room.{id}", guard: authenticated, presence: true, webhooks: [%s]}, {pattern: plain, guard: public}]
`, testenv.FreePort(t), jwtSecret, reloadKey, b.app, ofApp, ofChannel))
}

const joinRoom = `{"type":"subscribe","sid":"1","channel":"room.7","presence":{"data":{"name":"Ann"}}}`

func TestWebhooksFollowConnectionsAndPresence(t *testing.T) {
	t.Parallel()
	b := newWebhookBackend(t)
	s := serveWebhooks(t, b, "connected, disconnected", "joined, left, occupied, vacated")

	listen := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/v1/channels/room.7/events", nil))
	listen.Header.Set("Authorization", "Bearer "+reloadKey)
	listener := orPanic(http.DefaultClient.Do(listen))
	defer listener.Body.Close()
	if listener.StatusCode != http.StatusOK {
		t.Fatalf("a backend cannot listen: %s", listener.Status)
	}

	ann := greeted(t, s.url, token(t, "ann", nil))
	ann.say(`{"type":"subscribe","sid":"0","channel":"plain"}`)
	ann.say(joinRoom)
	b.want("connected ann", "occupied room.7", `joined room.7 ann {"name":"Ann"}`)
	greeted(t, s.url, token(t, "ann", nil)).say(joinRoom)

	bob := greeted(t, s.url, token(t, "bob", nil))
	bob.say(`{"type":"subscribe","sid":"1","channel":"room.7","presence":{"observe":true}}`)
	b.want("connected bob")
	bob.say(`{"type":"presence","channel":"room.7","tab":"a","data":1}`)
	b.want("joined room.7 bob 1")
	bob.say(`{"type":"presence","channel":"room.7","tab":"a","gone":true}`)
	b.want("left room.7 bob 1")
	bob.say(`{"type":"subscribe","sid":"1","channel":"room.7","presence":{"data":2}}`)
	b.want("joined room.7 bob 2")
	bob.say(`{"type":"unsubscribe","sid":"1"}`)
	b.want("left room.7 bob 2")

	b.status.Store(http.StatusInternalServerError)
	s.want(reloadKey, "POST /v1/actors/ann/disconnect", http.StatusOK)
	testenv.Eventually(t, "a finding", func() bool {
		_, body := callAPI(t, "GET", s.url+"/v1/findings", reloadKey, "", "")
		return strings.Contains(body, "WEBHOOKS_FAILING") && strings.Contains(body, "status 500")
	})
	s.want(reloadKey, "GET /v1/nodes", http.StatusOK, `"backlog":3`, `"lastError":"the backend responded with status 500"`)
	s.want(reloadKey, "GET /metrics", http.StatusOK, "\ntidewire_webhook_backlog 3\n")
	b.status.Store(http.StatusNoContent)
	b.want("disconnected ann", `left room.7 ann {"name":"Ann"}`, "vacated room.7")
}

func TestReloadChangesWebhooksOfOpenConnections(t *testing.T) {
	t.Parallel()
	b := newWebhookBackend(t)
	s := serveWebhooks(t, b, "", " ")
	reload := func(ofApp, ofChannel string, status int, parts ...string) {
		t.Helper()
		s.edit("webhooks: []", "webhooks: ["+ofApp+"]", "webhooks: [ ]", "webhooks: ["+ofChannel+"]")
		s.want(reloadKey, "POST /v1/config/reload", status, parts...)
	}
	ann := greeted(t, s.url, token(t, "ann", nil))
	ann.say(joinRoom)
	ann.expect("subscribed", "channel", "room.7")
	s.want(reloadKey, "GET /v1/nodes", http.StatusOK, "!webhooks")

	reload("joined", "", http.StatusUnprocessableEntity, "app.webhooks has")
	reload("connected, disconnected", "occupied, vacated", http.StatusOK, "app.webhooks")
	b.want("connected ann", "occupied room.7")
	reload("", "joined, left", http.StatusOK)
	b.want(`joined room.7 ann {"name":"Ann"}`)
	reload("", "", http.StatusOK)
	testenv.Eventually(t, "deliveries to stop", func() bool {
		_, body := get(t, s.url+"/metrics")
		return strings.Contains(body, "\ntidewire_webhook_partitions 0\n")
	})
	reload("", "occupied, vacated", http.StatusOK)
	b.want("occupied room.7")
	s.want(reloadKey, "POST /v1/actors/ann/disconnect", http.StatusOK)
	b.want("vacated room.7")
}

func TestWebhookSettingsAreChecked(t *testing.T) {
	t.Parallel()
	app := newWebhookBackend(t).app
	for yaml, want := range map[string]string{
		"app: {webhooks: [connected]}":                                                  "app.webhooks needs app.url",
		"channels: [{pattern: a, guard: public, webhooks: [vacated]}]":                  "channels[0].webhooks needs app.url",
		"app: {APP, webhooks: [left]}":                                                  `app.webhooks has "left", want connected or disconnected`,
		"app: {APP}\nchannels: [{pattern: a, guard: public, webhooks: [joined]}]":       "need presence",
		"app: {APP}\nchannels: [{pattern: a, guard: public, webhooks: [disconnected]}]": `webhooks has "disconnected", want joined`,
	} {
		_, _, err := tw(t, nil, "check", "-c", writeConfig(t, strings.Replace(yaml, "APP", app, 1)))
		wantConfigError(t, err, want)
	}
}

func TestDoctorSendsATestEvent(t *testing.T) {
	t.Parallel()
	b := newWebhookBackend(t)
	for status, want := range map[int]string{
		http.StatusNoContent:          "the backend acknowledges a signed test event",
		http.StatusOK:                 "an HTML page",
		http.StatusUnauthorized:       "the same app.secret",
		http.StatusServiceUnavailable: "the backend cannot be reached",
	} {
		b.status.Store(int32(status))
		out, err := doctorSays(t, "app: {"+b.app+", webhooks: [connected]}")
		fails := status == http.StatusOK || status == http.StatusUnauthorized
		if !strings.Contains(out, want) || (err != nil) != fails {
			t.Errorf("with status %d: error %v and\n%s\nwant %q", status, err, out, want)
		}
	}
	b.want("test")
}

func TestDevPrintsWebhookEvents(t *testing.T) {
	t.Parallel()
	b := newWebhookBackend(t)
	b.status.Store(http.StatusServiceUnavailable)
	d := startDev(t, "app: {"+b.app+"}\nchannels: [{pattern: 'room.*', guard: public, webhooks: [occupied]}]")
	greeted(t, d.url, d.Key).say(`{"type":"subscribe","sid":"1","channel":"room.7"}`)
	testenv.Eventually(t, "the event", func() bool { return strings.Contains(d.stderr.String(), "type=occupied channel=room.7") })
}
