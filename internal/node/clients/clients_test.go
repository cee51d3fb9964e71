package clients_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
)

func TestRefreshTellsALogoutFromAFailure(t *testing.T) {
	t.Parallel()
	type refresh = func(context.Context) (*access.Grant, error)
	returning := func(g *access.Grant, err error) refresh {
		return func(context.Context) (*access.Grant, error) { return g, err }
	}
	ann := &access.Grant{Actor: access.Actor{ID: "ann"}}
	for name, c := range map[string]struct {
		refresh refresh
		want    string
	}{
		"the same actor": {returning(ann, nil), "refreshed"},
		"no grant":       {returning(nil, nil), "withdrawn"},
		"another actor":  {returning(&access.Grant{Actor: access.Actor{ID: "eve"}}, nil), "withdrawn"},
		"an error":       {returning(ann, io.EOF), "undecided"},
		"a panic":        {func(context.Context) (*access.Grant, error) { panic("bug") }, "undecided"},
		"no answer": {func(ctx context.Context) (*access.Grant, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, "undecided"},
	} {
		synctest.Test(t, func(t *testing.T) {
			old := &access.Grant{Actor: ann.Actor, Refresh: c.refresh}
			next, err := clients.Refresh(t.Context(), old, time.Second, slog.New(slog.DiscardHandler))
			var got string
			switch {
			case next == ann && err == nil:
				got = "refreshed"
			case next == nil && errors.Is(err, clients.ErrWithdrawn):
				got = "withdrawn"
			case next == nil && err != nil:
				got = "undecided"
			}
			if got != c.want {
				t.Errorf("%s: Refresh = %v, %v; want %s", name, next, err, c.want)
			}
		})
	}
}

func TestArrivalNotesOnlyTheRevocationsOfItsTime(t *testing.T) {
	t.Parallel()
	var disconnects access.Admissions
	all := clients.NewArrivals(&disconnects)
	all.Note("ann")
	arrival := all.Begin()
	defer arrival.End()
	want := func(when string, noted bool) {
		t.Helper()
		if got := arrival.TakeReauthorization("ann"); got != noted {
			t.Errorf("%s: TakeReauthorization = %v, want %v", when, got, noted)
		}
	}
	want("after an earlier reauthorization", false)
	all.Note("bob")
	want("after that of another actor", false)
	all.Note("ann")
	want("after its own", true)
	want("once that is taken", false)
	all.NoteAll()
	want("after that of everyone", true)
	disconnects.Disconnect("ann")
	if !arrival.Disconnected("ann") || arrival.Disconnected("bob") {
		t.Error("the arrival has not noted the one disconnect")
	}
}
