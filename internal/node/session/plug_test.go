package session_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/channels"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/protocol/native"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// words is an invented protocol. Clients say "join CHANNEL", "leave CHANNEL" and "say CHANNEL
// TEXT", and hear "CHANNEL: TEXT". This is all that it takes to add one.
type words struct{}

func (words) Traits() dialect.Traits                  { return dialect.Traits{Ordered: true} }
func (words) Open(*http.Request) dialect.Conversation { return words{} }
func (words) Close(code uint16) uint16                { return code }
func (words) Message(m *dialect.Message) (heard []byte) {
	if p, err := m.Publication(); err == nil {
		var text string
		_ = json.Unmarshal(p.Data, &text)
		heard = []byte(p.Channel + ": " + text)
	}
	return heard
}

func (words) Read(data []byte) ([]wire.Command, error) {
	verb, rest, _ := strings.Cut(string(data), " ")
	channel, text, _ := strings.Cut(rest, " ")
	quoted, _ := json.Marshal(text)
	types := map[string]string{"join": wire.TypeSubscribe, "leave": wire.TypeUnsubscribe, "say": wire.TypePublish}
	if types[verb] == "" || !wire.ValidChannel(channel) {
		return nil, wire.Errorf(wire.CodeDataInvalid, "join, leave or say")
	}
	return []wire.Command{{Type: types[verb], SID: channel, Channel: channel, Data: quoted}}, nil
}

func (words) Say(s dialect.Said) [][]byte {
	switch r, _ := s.(wire.Reply); {
	case r.Code != "":
		return [][]byte{[]byte("no: " + r.Cause)}
	case r.Type == wire.TypeSubscribed:
		return [][]byte{[]byte("joined " + r.Channel)}
	}
	return nil
}

// counts is an invented source: the channel "count.N" tells the numbers up to N. This is all that
// it takes to add one.
type counts struct{}

func (counts) Key(c wire.Command) (string, bool) {
	return c.Channel, strings.HasPrefix(c.Channel, "count.")
}
func (counts) Limit() int { return 1 }
func (counts) Do(source.Client, source.Subscription, wire.Command) error {
	return wire.Errorf(wire.CodeTopicForbidden, "it only counts")
}

func (counts) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	return &count{client: cl, channel: c.Channel}, nil
}

type count struct {
	client  source.Client
	channel string
}

func (c *count) Lane() string                                         { return c.channel }
func (c *count) Channel() string                                      { return c.channel }
func (c *count) Repeat(wire.Command) error                            { return nil }
func (c *count) Recheck() error                                       { return nil }
func (c *count) Read(hub.Position, int) ([]hub.Replayed, bool, error) { return nil, true, nil }
func (c *count) Begin(cmd wire.Command) error {
	var most int
	if _, err := fmt.Sscanf(c.channel, "count.%d", &most); err != nil {
		return wire.Errorf(wire.CodeChannelInvalid, "count to what?")
	}
	c.client.Say(wire.Reply{Type: wire.TypeSubscribed, SID: cmd.SID, Channel: c.channel})
	for i := range most {
		c.client.Say(dialect.Raw(wire.Publication{Channel: c.channel, ID: "n", Data: fmt.Append(nil, i+1)}.Encode()))
	}
	return nil
}

func (c *count) End(later func()) {
	if later != nil {
		later()
	}
}

// serve runs a server that speaks the native protocol at /native and words at /words, over channels
// and counts.
func serve(t *testing.T) string {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	h := hub.New(hub.Options{Logger: logger})
	table := dialect.Table{&native.Dialect{}, words{}}
	gate := &access.Gate{Timeout: time.Minute, Logger: logger}
	declared := channels.New(channels.Config{
		Hub: h, Streams: stream.NewMemory(stream.MemoryOptions{}), Gate: gate, Dialects: table, Logger: logger,
		PerConnection: 10, QueueBytes: 1 << 20, CommandTimeout: time.Minute, PresenceTTL: time.Minute,
	})
	if err := declared.Declare("open.*", channels.Options{Guard: access.Public, Write: true}); err != nil {
		t.Fatal(err)
	}
	sv := session.New(session.Config{
		Hub: h, Dialects: table, Sources: []source.Source{counts{}, declared}, Tenants: &access.Tenants{}, Logger: logger,
		Limits: wire.Announced{FramesPerSecond: 100, FrameBurst: 100}, CommandTimeout: time.Minute,
		Refused: func(wire.Code) {}, Closed: func(uint16) {},
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	mux := http.NewServeMux()
	for form, path := range []string{"/native", "/words"} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if _, err := sv.Open(w, r, hub.Form(form), nil); err != nil {
				t.Error(err)
			}
		})
	}
	s := httptest.NewServer(mux)
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		s.Close()
	})
	return "ws" + strings.TrimPrefix(s.URL, "http")
}

// talk sends what begins with ">" and wants to hear the rest, or what contains it.
func talk(t *testing.T, url string, lines ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	c, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{Subprotocols: []string{wire.Subprotocol}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.CloseNow() }()
	for _, line := range lines {
		if said, ok := strings.CutPrefix(line, "> "); ok {
			if err := c.Write(ctx, websocket.MessageText, []byte(said)); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if _, heard, err := c.Read(ctx); err != nil || !strings.Contains(string(heard), line) {
			t.Fatalf("heard %s, %v, want %s", heard, err, line)
		}
	}
}

func TestNewProtocolNeedsNoOtherPackage(t *testing.T) {
	t.Parallel()
	url := serve(t)
	talk(t, url+"/words",
		"> join closed", "no: ",
		"> sing open.a", "no: join, leave or say",
		"> join open.a", "joined open.a",
		"> say open.a hello", "open.a: hello",
		"> join count.2", "joined count.2",
		"> leave open.a", "> say open.a nobody hears this",
		"> leave count.2", "> leave open.a", "no: ",
	)
}

func TestNewSourceNeedsNoOtherPackage(t *testing.T) {
	t.Parallel()
	talk(t, serve(t)+"/native",
		`> {"type":"hello","protocol":1}`, `"welcome"`,
		`> {"type":"subscribe","sid":"1","channel":"count.2"}`, `"subscribed"`, `"data":1`, `"data":2`,
		`> {"type":"subscribe","sid":"2","channel":"count.3"}`, `"SUBSCRIPTION_LIMIT"`,
		`> {"type":"publish","channel":"count.2","data":3}`, `"TOPIC_FORBIDDEN"`,
		`> {"type":"unsubscribe","sid":"1"}`, `"unsubscribed"`,
		`> {"type":"subscribe","sid":"1","channel":"count.x"}`, `"CHANNEL_INVALID"`,
		`> {"type":"subscribe","sid":"1","channel":"open.a"}`, `"subscribed"`,
	)
}
