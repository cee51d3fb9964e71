package committed

import (
	"log/slog"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
)

func TestEventIsSetAsideOnlyAfterAnotherHasSucceeded(t *testing.T) {
	d := &sender{Service: New(nil, nil, slog.New(slog.DiscardHandler))}
	events := []outbox.Event{{ID: "a", Seq: 1}, {ID: "b", Seq: 2}}
	d.settle(t.Context(), events, outcome{verdict: rejected})
	for i, o := range []outcome{{verdict: rejected}, {verdict: unreachable}, {verdict: rejected}, {verdict: rejected}} {
		if d.turn.Limit != 1 || d.turn.Skip != nil {
			t.Fatalf("before request %d, the turn is %+v, want one event and none skipped", i, d.turn)
		}
		d.settle(t.Context(), events[:1], o)
	}
	if d.turn.Skip == nil || d.turn.SetAside != nil {
		t.Fatalf("after three rejections, the turn is %+v, want the event only skipped", d.turn)
	}
	d.settle(t.Context(), events[1:], outcome{verdict: accepted, handled: 1})
	d.settle(t.Context(), events[:1], outcome{verdict: rejected})
	if d.turn.SetAside == nil || d.turn.Delay <= 0 || d.turn.Delay > 2*time.Minute {
		t.Errorf("the turn is %+v, want the event set aside for about a minute", d.turn)
	}
}

func TestSenderWaitsAsLongAsTheBackendAsks(t *testing.T) {
	d := &sender{Service: New(nil, nil, slog.New(slog.DiscardHandler))}
	for _, v := range []verdict{rejected, unreachable} {
		if got := d.settle(t.Context(), []outbox.Event{{ID: "a"}}, outcome{verdict: v, retryAfter: time.Minute}); got != time.Minute {
			t.Errorf("after verdict %d, the sender waits for %v, want a minute", v, got)
		}
	}
}
