package redisbridge_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/bridgetest"
	"github.com/tidewire/tidewire/ws"
	"github.com/tidewire/tidewire/ws/bridge"
	"github.com/tidewire/tidewire/ws/redisbridge"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(testenv.RedisM{M: m, HasLeaks: func() bool { return goleak.Find() != nil }})
}

var quiet = slog.New(slog.DiscardHandler)

func open(cfg redisbridge.RedisConfig) func(*ws.Hub) (*bridge.Bridge, error) {
	return func(hub *ws.Hub) (*bridge.Bridge, error) { return redisbridge.NewRedisBridge(hub, cfg) }
}

func serve(t *testing.T, cfg redisbridge.RedisConfig) *bridgetest.Server {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = quiet
	}
	return bridgetest.Serve(t, open(cfg))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Shows H19, H20, H21.
func TestRedisKeepsWhatEveryBridgePromises(t *testing.T) {
	t.Parallel()
	bridgetest.Run(t, func(t *testing.T) bridgetest.Engine {
		redis := testenv.Redis(t)
		return bridgetest.Engine{Service: redis, Open: func(hub *ws.Hub, prefix string, opts bridge.Options) (*bridge.Bridge, error) {
			return open(redisbridge.RedisConfig{Addr: redis.Addr, Prefix: prefix, Options: opts})(hub)
		}}
	})
}

// Shows H20.
func TestPrefixIsNoPattern(t *testing.T) {
	t.Parallel()
	redis := testenv.Redis(t)
	s, other := serve(t, redisbridge.RedisConfig{Addr: redis.Addr}), serve(t, redisbridge.RedisConfig{Addr: redis.Addr, Prefix: "w?"})
	must(t, s.PublishBroadcast(bridgetest.Event("ws")))
	must(t, other.PublishBroadcast(bridgetest.Event("w?")))
	other.Expect(t, "w?")
	if n := other.Stats().Received; n != 0 {
		t.Errorf("%d messages came with another prefix", n)
	}
}

// goWSEnvelope and goWSMessage are what go-ws encodes.
type goWSEnvelope struct {
	SourceID string      `json:"sourceId"`
	Message  goWSMessage `json:"message"`
}

type goWSMessage struct {
	Type      string    `json:"type"`
	Channel   string    `json:"channel,omitempty"`
	ProcessID string    `json:"processId,omitempty"`
	Data      any       `json:"data,omitempty"`
	Timestamp time.Time `json:"timestamp"`
}

// connect returns a client of Redis.
func connect(t *testing.T, redis *testenv.Service) rueidis.Client {
	t.Helper()
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{redis.Addr}, DisableCache: true, ForceSingleClient: true})
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// Shows H19, H20, C20.
func TestMessagesAreThoseOfGoWSByteForByte(t *testing.T) {
	t.Parallel()
	redis := testenv.Redis(t)
	s := serve(t, redisbridge.RedisConfig{Addr: redis.Addr})
	client := connect(t, redis)

	seen := make(chan rueidis.PubSubMessage, 10)
	subscriber, release := client.Dedicate()
	defer release()
	subscriber.SetPubSubHooks(rueidis.PubSubHooks{OnMessage: func(m rueidis.PubSubMessage) { seen <- m }})
	must(t, subscriber.Do(t.Context(), subscriber.B().Psubscribe().Pattern("*").Build()).Error())
	at := time.Date(2026, 2, 3, 4, 5, 6, 789, time.UTC)
	must(t, s.PublishBroadcast(ws.Message{Type: ws.TypeEvent, Data: map[string]any{"b": 1, "a": "<&>"}, Timestamp: at}))
	must(t, s.PublishToChannel("process:abc", ws.Message{Type: ws.TypeProcessOutput, ProcessID: "abc", Data: "line", Timestamp: at}))
	for _, want := range []struct {
		channel string
		message goWSMessage
	}{
		{"ws:broadcast", goWSMessage{Type: "event", Data: map[string]any{"b": 1, "a": "<&>"}, Timestamp: at}},
		{"ws:channel:process:abc", goWSMessage{Type: "process_output", ProcessID: "abc", Data: "line", Timestamp: at}},
	} {
		text, err := json.Marshal(goWSEnvelope{s.SourceID(), want.message})
		must(t, err)
		if got := <-seen; got.Channel != want.channel || got.Message != string(text) {
			t.Errorf("on %s: %s\nwant on %s: %s", got.Channel, got.Message, want.channel, text)
		}
	}
	s.Next(t)
	s.Next(t)

	// go-ws leaves the time to the server that delivers.
	publish := func(channel, text string) {
		t.Helper()
		must(t, client.Do(t.Context(), client.B().Publish().Channel(channel).Message(text).Build()).Error())
	}
	publish("ws:channel:room", `{"sourceId":"00112233445566778899aabbccddeeff","message":{"type":"process_status","processId":"abc",`+
		`"data":{"exitCode":0,"status":"exited \u003cnow\u003e"},"timestamp":"0001-01-01T00:00:00Z"}}`)
	m := s.Next(t)
	data, _ := m.Data.(map[string]any)
	if m.Type != ws.TypeProcessStatus || m.Channel != "room" || m.ProcessID != "abc" || data["status"] != "exited <now>" || time.Since(m.Timestamp) > time.Hour {
		t.Errorf("got %+v", m)
	}
	publish("ws:broadcast", `{"sourceId":"00112233445566778899aabbccddeeff","message":{"type":"event","timestamp":"2026-02-03T04:05:06.5+02:00"}}`)
	if m := s.Next(t); m.Type != ws.TypeEvent || m.Data != nil || !m.Timestamp.Equal(time.Date(2026, 2, 3, 2, 5, 6, 5e8, time.UTC)) {
		t.Errorf("got %+v", m)
	}
}

// Shows H20.
func TestForeignTextsHarmNothing(t *testing.T) {
	t.Parallel()
	redis := testenv.Redis(t)
	var warnings syncWriter
	s := serve(t, redisbridge.RedisConfig{Addr: redis.Addr, Options: bridge.Options{Logger: slog.New(slog.NewTextHandler(&warnings, nil))}})
	client := connect(t, redis)
	foreign := []string{
		"", "hello", "null", "7", "[]", "{}", "\x00\xff", `{"sourceId":"x"}`, `{"sourceId":"x","message":null}`, `{"message":{"type":"event","data":"no source"}}`,
		`{"sourceId":"x","message":{"type":"event","data":"no time","timestamp":"yesterday"}}`, `{"sourceId":7,"message":{"type":"event"}}`,
		`{"sourceId":"x","message":{"type":"event","data":"` + strings.Repeat("x", bridge.DefaultMaxMessageBytes) + `"}}`,
	}
	for _, text := range foreign {
		for _, channel := range []string{"ws:broadcast", "ws:channel:room"} {
			must(t, client.Do(t.Context(), client.B().Publish().Channel(channel).Message(text).Build()).Error())
		}
	}
	good := `{"sourceId":"x","message":{"type":"event","data":%q,"more":true},"more":1}`
	for _, channel := range []string{"ws:channel:", "ws:channel:" + strings.Repeat("x", 256), "ws:other", "ws:broadcast:x", "wsx", "ws:broadcast"} {
		must(t, client.Do(t.Context(), client.B().Publish().Channel(channel).Message(fmt.Sprintf(good, channel)).Build()).Error())
	}
	s.Expect(t, "ws:broadcast")
	testenv.Eventually(t, "the message is counted", func() bool { return s.Stats().Received == 1 })
	if got, want := s.Stats().Refused, uint64(2*len(foreign)+1); got != want {
		t.Errorf("%d refused, want %d", got, want)
	}
	if n := strings.Count(warnings.String(), "\n"); n != 1 {
		t.Errorf("%d lines in the log, want 1:\n%.500s", n, warnings.String())
	}
}

type syncWriter struct {
	mu sync.Mutex // guards below
	b  strings.Builder
}

func (w *syncWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func (w *syncWriter) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.String()
}

// Shows H19.
func TestRedisThatIsAwayAtTheStartIsAnError(t *testing.T) {
	t.Parallel()
	hub := ws.NewHub()
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	redis := testenv.Redis(t, "--requirepass", "secret")
	for name, cfg := range map[string]redisbridge.RedisConfig{
		"no address":        {},
		"nobody listens":    {Addr: "127.0.0.1:1"},
		"two, nobody":       {Addr: "127.0.0.1:1,127.0.0.1:2"},
		"no Sentinel":       {Addr: "127.0.0.1:1", SentinelMaster: "main"},
		"not a Sentinel":    {Addr: redis.Addr, Password: "secret", SentinelMaster: "main", SentinelPassword: "secret"},
		"not a Redis":       {Addr: web.Listener.Addr().String()},
		"silent":            {Addr: silent.Addr().String()},
		"no password":       {Addr: redis.Addr},
		"wrong password":    {Addr: redis.Addr, Password: "wrong"},
		"no such database":  {Addr: redis.Addr, Password: "secret", DB: 99},
		"Redis without TLS": {Addr: redis.Addr, Password: "secret", TLSConfig: insecure},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Timeout = 500 * time.Millisecond
			start := time.Now()
			if b, err := redisbridge.NewRedisBridge(hub, cfg); err == nil {
				t.Errorf("a bridge: %+v", b.Stats())
			}
			if d := time.Since(start); d > 20*time.Second {
				testenv.TooSlow(t, "it took %s", d)
			}
		})
	}
	if _, err := redisbridge.NewRedisBridge(nil, redisbridge.RedisConfig{Addr: redis.Addr}); err == nil {
		t.Error("a bridge without a hub")
	}
}

func TestPublishingGoesOnAfterItsConnectionIsKilled(t *testing.T) {
	t.Parallel()
	redis := testenv.Redis(t)
	a, b := serve(t, redisbridge.RedisConfig{Addr: redis.Addr}), serve(t, redisbridge.RedisConfig{Addr: redis.Addr})
	client := connect(t, redis)
	must(t, a.PublishBroadcast(bridgetest.Event("before")))
	b.Expect(t, "before")
	do(t, client, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
	testenv.Eventually(t, "publishing goes on", func() bool { return a.PublishBroadcast(bridgetest.Event("after")) == nil })
	b.Expect(t, "after")
	if n := a.Stats().Losses; n != 0 {
		t.Errorf("%d losses of the subscription", n)
	}
	// So a subscriber ends that Redis finds too slow.
	do(t, client, "CLIENT", "KILL", "TYPE", "pubsub")
	testenv.Eventually(t, "both subscribe again", func() bool {
		return a.Stats().Losses == 1 && b.Stats().Losses == 1 && a.Stats().Up && b.Stats().Up
	})
	must(t, a.PublishBroadcast(bridgetest.Event("end")))
	b.Expect(t, "end")
}
