package session_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/protocol/dialect"
	"github.com/tidewire/tidewire/internal/node/protocol/native"
	"github.com/tidewire/tidewire/internal/node/session"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// cut is a source whose connection closes, as by a publisher that finds its queue full, just when
// the client's unsubscribe is read.
type cut struct {
	counts
	ended chan bool
}

type cutSub struct {
	count
	lanes int
	ended chan bool
}

func (s cut) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	return &cutSub{count: count{cl, c.Channel}, ended: s.ended}, nil
}

func (s *cutSub) Lane() string {
	if s.lanes++; s.lanes == 2 { // for subscribe, for unsubscribe
		s.client.Conn().Close(1013, "backpressure")
	}
	return s.channel
}

func (s *cutSub) End(func()) { s.ended <- true }

// 2. internal/node/session/place.go: "Whoever takes it out of the session ends the subscription."
func TestSubscriptionThatIsLeftWhileItsConnectionClosesEnds(t *testing.T) {
	t.Parallel()
	h := hub.New(hub.Options{})
	ended := make(chan bool, 1)
	sv := session.New(session.Config{
		Hub: h, Dialects: dialect.Table{&native.Dialect{}}, Sources: []source.Source{cut{ended: ended}}, Tenants: &access.Tenants{}, Logger: slog.Default(),
		Limits: wire.Announced{FramesPerSecond: 100, FrameBurst: 100}, Refused: func(wire.Code) {}, Closed: func(uint16) {},
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = sv.Open(w, r, 0, nil) }))
	defer func() { cancel(); <-done; s.Close() }()
	talk(t, s.URL, `> {"type":"hello","protocol":1}`, `"welcome"`,
		`> {"type":"subscribe","sid":"1","channel":"count.1"}`, `"subscribed"`, `"data":1`, `> {"type":"unsubscribe","sid":"1"}`)
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Error("the subscription never ends: its member stays in the roster for ever")
	}
}
