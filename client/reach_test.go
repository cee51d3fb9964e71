package client_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// When Reach returns, the rows are those of the database, whatever has happened to the connection
// and the feed.
// Shows L08.
func TestReachedRowsEqualTheDatabase(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	rnd := testenv.NewRand(seed, 3)
	cards := newCardTable(t)
	s := startNode(t, "", tidewire.Options{Database: cards.db})
	def := query.Definition{Name: "board", From: "public.cards", Where: "lane = $lane", Order: "pos DESC", Limit: 6}
	if err := s.Query(tidewire.Query{Definition: def, Guard: tidewire.Public}); err != nil {
		t.Fatal(err)
	}
	var line cuts
	c := s.connect(client.Options{HTTPClient: line.client(), MinBackoff: time.Millisecond, MaxBackoff: 10 * time.Millisecond})
	queries := map[string]*client.LiveQuery{}
	for i := range testenv.Size(120, 400) {
		for range 1 + rnd.IntN(3) {
			cards.commit(rnd)
		}
		switch i % 40 {
		case 10:
			line.cut()
		case 20:
			cards.db.Lose("lost")
		case 0: // followed a moment before the question
			lane := []string{"a", "b", "c"}[rnd.IntN(3)]
			if q := queries[lane]; q != nil {
				q.Close()
			}
			q, err := c.Query("board", map[string]string{"lane": lane}, client.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			queries[lane] = q
		}
		if err := c.Reach(t.Context()); err != nil {
			t.Fatal(err)
		}
		for lane, q := range queries {
			if got, want := texts(q.Rows()), cards.top(lane); !slices.Equal(got, want) {
				t.Fatalf("%d: lane %s has\n%q, want\n%q", i, lane, got, want)
			}
		}
	}
}

// Calls that wait share a question. One that is refused for a while is asked again, and one that
// the server does not know fails.
func TestReachAsksAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var refusal atomic.Pointer[wire.Error]
		refusal.Store(&wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "down", Retry: 3 * time.Second})
		var asked atomic.Int64
		f.answer = func(c *fakeConn, m command) bool {
			if m.Type != wire.TypeReach {
				return false
			}
			asked.Add(1)
			time.Sleep(time.Millisecond) // The fake clock moves only once all other calls wait.
			if e := refusal.Load(); e != nil {
				c.say(string(wire.Refused(wire.Command{Type: m.Type, ID: m.ID}, e).Encode()))
			} else {
				c.say(string(wire.Reached{ID: m.ID}.Encode()))
			}
			return true
		}
		r := f.run(f.options())
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if err := r.Reach(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		pass(time.Second)
		refusal.Store(nil)
		all.Wait()
		if n := asked.Load(); n < 2 || n > 20 {
			t.Errorf("asked %d times", n)
		}
		refusal.Store(wire.Errorf(wire.CodeProtocolVersion, "unknown message type"))
		if err := r.Reach(t.Context()); !errors.Is(err, &wire.Error{Code: wire.CodeProtocolVersion}) {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.Reach(ctx); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		f.end(r)
		if err := r.Reach(t.Context()); !errors.Is(err, client.ErrStopped) {
			t.Error(err)
		}
	})
}
