package requests

import (
	"log/slog"
	"testing"

	"github.com/tidewire/tidewire/internal/node/access"
)

// A stream lasts long. It must not keep the name of everybody who is disconnected meanwhile.
// Shows S06.
func TestStreamsNoteNoDisconnects(t *testing.T) {
	t.Parallel()
	var all access.Admissions
	rs := New(Config{Admissions: &all, Logger: slog.Default()})
	defer rs.Drain(0)
	for _, c := range []*Caller{{Actor: "ann"}, {Backend: true}} {
		c.grant = &access.Grant{}
		c.arrival = rs.arrivals.Begin()
		defer rs.Wait(t.Context(), c, WaitOptions{}).Close()
		all.Disconnect("bob")
		rs.arrivals.Note("bob")
		if c.arrival.Disconnected("bob") || c.arrival.TakeReauthorization("bob") {
			t.Errorf("%+v: what waits notes who is revoked", c)
		}
	}
}
