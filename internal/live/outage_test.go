package live

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/query"
)

const testStaleAfter = 4 * time.Second

// severable is a bed whose feed can lose everything without a sign, and whose reads can fail.
type severable struct {
	*bed
	severed, unreadable atomic.Bool
	changes             atomic.Int32 // calls of StaleChanged
}

type severableDatabase struct {
	*database
	s *severable
}

func (d severableDatabase) Probe(ctx context.Context) error {
	for d.s.severed.Load() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return d.database.Probe(ctx)
}

func newSeverable(t *testing.T) *severable {
	s := &severable{}
	o := Options{StaleAfter: testStaleAfter, StaleChanged: func(*Entry) { s.changes.Add(1) }}
	s.bed = newBed(t, o, query.Definition{Name: "org", From: "items", Where: "org = $org"})
	s.e.opts.Database = severableDatabase{s.db, s}
	s.db.deliver = func(tx *feed.Tx) *feed.Tx {
		if s.severed.Load() {
			return &feed.Tx{Position: tx.Position, ID: tx.ID}
		}
		return tx
	}
	s.db.before = func(context.Context) error {
		if s.unreadable.Load() {
			return errors.New("no connection")
		}
		return nil
	}
	s.db.Commit(put(item(1, 1, 0, "a")), put(item(2, 1, 0, "b")), put(item(3, 1, 0, "c")))
	s.start()
	return s
}

func (s *severable) reconnect() {
	s.db.Lose("the connection was lost")
	s.severed.Store(false)
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func wantState(t *testing.T, c *client, stale bool, ids string) {
	t.Helper()
	if c.en.Stale() != stale || c.ids() != ids {
		t.Errorf("stale is %t with the rows %q, want %t and %q", c.en.Stale(), c.ids(), stale, ids)
	}
}

func TestResultsAreStaleAndRereadWithoutAFeed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSeverable(t)
		c := s.subscribe(s.acquire("org", `{"org":1}`))
		pass(time.Minute)
		wantState(t, c, false, "1 2 3")
		if reads := s.e.Stats().Reads; reads != 1 {
			t.Errorf("%d reads with a healthy feed, want 1", reads)
		}

		s.severed.Store(true)
		s.db.Commit(del(1))
		pass(5 * time.Second)
		wantState(t, c, true, "2 3")

		s.db.Commit(del(2))
		newcomer := s.subscribe(s.acquire("org", `{"org":1}`))
		wantState(t, newcomer, true, "3")
		wantState(t, s.subscribe(s.acquire("org", `{"org":2}`)), true, "")

		s.db.Commit(put(item(4, 1, 0, "d")))
		s.reconnect()
		pass(2 * time.Second)
		wantState(t, c, false, "3 4")
		if stats := s.e.Stats(); stats.Outage || stats.Outages != 1 || s.changes.Load() != 3 {
			t.Errorf("outage %t, %d outages and %d changes, want false, 1 and 3", stats.Outage, stats.Outages, s.changes.Load())
		}
	})
}

// The feed fails just before the call, so the outage begins while Sync waits for it.
func TestSyncReadsInPlaceOfAFeedThatIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSeverable(t)
		c := s.subscribe(s.acquire("org", `{"org":1}`))
		s.severed.Store(true)
		for i, want := range []string{"2 3", "3"} {
			s.db.Commit(del(int64(i + 1)))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if err := c.en.Sync(ctx); err != nil || c.ids() != want {
				t.Errorf("Sync: %v with the rows %q, want %q", err, c.ids(), want)
			}
			cancel()
		}
	})
}

func TestStaleResultIsNotServedWithoutARead(t *testing.T) {
	for name, fault := range map[string]func(*severable){
		"no feed": func(s *severable) { s.severed.Store(true) },
		"a reset": func(s *severable) { s.db.Lose("the slot is gone") },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSeverable(t)
			c := s.subscribe(s.acquire("org", `{"org":1}`))
			s.unreadable.Store(true)
			fault(s)
			pass(5 * time.Second)
			wantState(t, c, true, "1 2 3")
			if _, err := s.e.Acquire(t.Context(), "org", []byte(`{"org":1}`), nil); !errors.Is(err, ErrRead) {
				t.Errorf("%s: Acquire = %v, want %v", name, err, ErrRead)
			}

			s.reconnect()
			pass(time.Minute)
			wantState(t, c, true, "1 2 3") // the feed is back, but the read that follows its reset is not
			s.unreadable.Store(false)
			pass(2 * time.Second)
			wantState(t, c, false, "1 2 3")
		})
	}
}

func TestRereadsOfAnOutageAreBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSeverable(t)
		const entries = 3000
		for org := range entries {
			s.acquire("org", fmt.Sprintf(`{"org":%d}`, org))
		}
		s.severed.Store(true)
		pass(testStaleAfter + time.Second)
		before := s.e.Stats().Selects
		pass(2 * testStaleAfter)
		if n := s.e.Stats().Selects - before; n < entries || n > 2*watchSteps*rereadsPerStep {
			t.Errorf("%d results were read in two periods, want %d to %d", n, entries, 2*watchSteps*rereadsPerStep)
		}
	})
}
