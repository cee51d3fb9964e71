package lanes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/lanes"
)

var repeatable = lanes.Work{Repeat: lanes.InPlace}

// admit lets reads, writes and access checks (r, w, a) enter and stay. It returns the initial of
// each one's lane, or a dash if it has to wait.
func admit(g *lanes.Gate, arrivals string) (got string, places []lanes.Place) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for _, kind := range arrivals {
		use := map[rune]lanes.Use{'r': lanes.Read, 'w': lanes.Write, 'a': lanes.Access}[kind]
		place, err := g.Enter(ended, use, repeatable)
		if err != nil {
			got += "-"
			continue
		}
		got += string("PLB"[place.Lane])
		places = append(places, place)
	}
	return got, places
}

func TestLanesOfABudget(t *testing.T) {
	for _, c := range []struct {
		connections, reads, writes int
		arrivals, want             string
	}{
		{8, 0, 0, "wwwwwwraa", "PPLLB--L-"},
		{8, 0, 0, "rrrrrwa", "PPLLB-L"},
		{8, 0, 0, "rwrwrwa", "PPLLB-L"},
		{12, 0, 0, "rrrrrrwwwwwa", "PPPLB-PLLL-L"},
		{12, 0, 0, "wwwwwwwwwra", "PPPPLLLB-LL"},
		{5, 0, 0, "wwra", "PB-L"},
		{4, 0, 0, "rra", "PP-"},
		{4, 0, 0, "wwa", "P-P"},
		{4, 2, 3, "wwwwrar", "PLB-LB-"},
	} {
		g := lanes.New(connbudget.Divide(c.connections, c.reads, c.writes).Lanes(c.reads > 0))
		if got, _ := admit(g, c.arrivals); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestIrreversibleWritesLeaveTheLastConnection(t *testing.T) {
	share := connbudget.Database{Reads: 8, Writes: 8, Together: 16}
	g := lanes.New(connbudget.Lanes{Database: share, Patient: 4})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for range 10 {
		_, _ = g.Enter(ended, lanes.Write, lanes.Work{Repeat: lanes.Irreversible})
	}
	inUse := g.Stats()[lanes.Write].InUse
	if got, _ := admit(g, "wr"); inUse != 7 || got != "BL" {
		t.Errorf("%d writes run, and a further write and a read get %s; want 7 and BL", inUse, got)
	}
}

func TestBlockedWorkTriesAgainWhileSlowWorkWaitsForItsLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lanes.New(connbudget.Divide(8, 0, 0).Lanes(false))
		_, places := admit(g, "wwww")
		after := func(cause lanes.Cause) chan lanes.Lane {
			got := make(chan lanes.Lane, 1)
			go func() {
				place, _ := g.Enter(t.Context(), lanes.Read, lanes.Work{Repeat: lanes.InPlace, Setback: lanes.Setback{Cause: cause, Count: 1}})
				place.Leave()
				got <- place.Lane
			}()
			return got
		}
		slow, blocked := after(lanes.Slow), after(lanes.Blocked)
		time.Sleep(time.Minute)
		if lane := <-blocked; lane != lanes.Brief || len(slow) > 0 {
			t.Fatalf("blocked work got lane %d, and %d slow reads ran", lane, len(slow))
		}
		if s := g.Stats()[lanes.Read]; s.Waiting != 1 || s.Waited < time.Minute || s.Repeated != 2 {
			t.Errorf("Stats = %+v", s)
		}
		places[3].Leave()
		if lane := <-slow; lane != lanes.Long {
			t.Errorf("slow work got lane %d", lane)
		}
	})
}
