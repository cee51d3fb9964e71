package committed

import (
	"log/slog"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
)

func TestEventIsSetAsideAfterThreeRejectionsAlone(t *testing.T) {
	d := &sender{Service: New(nil, nil, slog.New(slog.DiscardHandler))}
	events := []outbox.Event{{ID: "a", Seq: 1}, {ID: "b", Seq: 2}}
	d.settle(t.Context(), events, outcome{verdict: rejected})
	for i, o := range []outcome{{verdict: rejected}, {verdict: unreachable}, {verdict: rejected}, {verdict: rejected}} {
		if d.turn.Limit != 1 || d.turn.SetAside != nil {
			t.Fatalf("before request %d, the turn is %+v, want one event and none set aside", i, d.turn)
		}
		d.settle(t.Context(), events[:1], o)
	}
	if d.turn.SetAside == nil || d.turn.Delay <= 0 || d.turn.Delay > 2*time.Minute {
		t.Errorf("the turn is %+v, want the event set aside for about a minute", d.turn)
	}
}
