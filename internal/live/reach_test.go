package live

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// reached waits until an entry shows everything that is committed, and returns the version.
func (b *bed) reached(en *Entry) uint64 {
	b.t.Helper()
	if err := b.e.CatchUp(b.t.Context()); err != nil {
		b.t.Fatal(err)
	}
	version, epoch, err := en.Mark().Wait(b.t.Context())
	if err != nil || epoch == "" {
		b.t.Fatalf("%d %q %v", version, epoch, err)
	}
	return version
}

// Random queries of all classes, some with a policy, run over random writes, with slow and failing
// reads, slow feeds, losses and partial rows. At each moment, the lists are at their marks what the
// database has.
// Shows L08.
func TestAMarkIsBehindEveryCommit(t *testing.T) {
	t.Parallel()
	rounds := testenv.Size(1, 2)
	seeds := random(t)
	for i := range rounds {
		seed := seeds.Uint64()
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStorm(t, seed)
				s.sure = true
				for range 60 {
					sub := s.newSubscriber()
					sub.client = s.subscribe(s.acquire(sub))
					s.clients = append(s.clients, sub)
				}
				for range testenv.Size(12, 50) {
					for range 1 + s.rng.IntN(30) {
						if s.chance(3) {
							s.nap(8 * time.Millisecond)
						}
						s.write()
						if s.chance(100) {
							s.db.Lose("lost")
						}
					}
					s.compareAtMarks()
					if t.Failed() {
						t.Fatalf("seed %d", seed)
					}
				}
				s.end()
			})
		})
	}
}

func (s *storm) compareAtMarks() {
	if err := s.e.CatchUp(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	marks := make([]*Mark, len(s.clients))
	for i, sub := range s.clients {
		marks[i] = sub.en.Mark()
	}
	for i, sub := range s.clients {
		version, epoch, err := marks[i].Wait(s.t.Context())
		if err != nil {
			s.t.Fatal(err)
		}
		sub.catchUp(64)
		sub.mu.Lock()
		if sub.version < version || epoch == "" {
			s.t.Errorf("the mark is at %d of %q, the client at %d of %s", version, epoch, sub.version, sub.epoch)
		}
		sub.mu.Unlock()
		if strings.HasPrefix(sub.name, "policy") {
			sub.check(visible(sub.actor))
		} else {
			sub.check(nil)
		}
	}
}

// A list that has lost more rows than were behind its end is not passed off as the result, also
// when the read that was to mend it has lost them too.
// Shows L08.
func TestAMarkWaitsForTheRowsThatFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{}, query.Definition{Name: "q", From: "items", Limit: 3})
		b.start()
		for i := range int64(100) {
			b.db.Commit(put(item(i, 1, 1, "")))
		}
		q := b.acquire("q", "")
		c := b.subscribe(q)
		defer c.leave()
		settle()
		hold, reads := make(chan struct{}), 0
		b.db.during = func(context.Context) error { reads++; <-hold; return nil }
		next := int64(0)
		for ; reads == 0; next++ { // until the list is read again, as few rows are left behind its end
			b.db.Commit(del(next))
			synctest.Wait()
		}
		var writes []feed.Write
		for end := next + 50; next < end; next++ {
			writes = append(writes, del(next))
		}
		b.db.Commit(writes...)
		passed := make(chan struct{})
		go func() {
			defer close(passed)
			b.reached(q)
		}()
		synctest.Wait()
		for reads < 2 {
			hold <- struct{}{}
			synctest.Wait()
		}
		select {
		case <-passed:
			t.Errorf("passed before the last read: %s", c.ids())
		default:
		}
		close(hold)
		<-passed
		if got, want := c.ids(), fmt.Sprint(next, next+1, next+2); got != want {
			t.Errorf("the list has %s, want %s", got, want)
		}
	})
}

// Nothing that does not come is waited for: neither a change of the list nor a moment.
// Shows L09.
func TestAMarkWaitsForNothingThatDoesNotCome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{}, query.Definition{Name: "q", From: "items", Where: "org = 1", Order: "price", Limit: 2}, query.Definition{Name: "again", From: "items", Order: "loc"})
		b.start()
		q, again := b.acquire("q", ""), b.acquire("again", "")
		defer q.Release()
		defer again.Release()
		settle()
		begin := time.Now()
		first := b.reached(q)
		b.db.Commit(put(item(1, 2, 3, "elsewhere")))
		if v := b.reached(q); v != first || time.Since(begin) != 0 {
			t.Errorf("version %d after %d, %v later", v, first, time.Since(begin))
		}
		// The query that is read again has the commit at its next read, however many follow.
		stop := make(chan struct{})
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := int64(2); ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
					b.db.Commit(put(item(i, 2, 3, "")))
				}
			}
		})
		for range 10 {
			begin = time.Now()
			b.reached(again)
			if d := time.Since(begin); d > 101*time.Millisecond {
				t.Errorf("after %v", d)
			}
		}
		close(stop)
		writer.Wait()
	})
}

// The marks of an entry that ends end with it, and so do those that are set later.
func TestMarksEndWithTheirEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{}, query.Definition{Name: "q", From: "items"})
		b.start()
		q := b.acquire("q", "")
		defer q.Release()
		fail := make(chan struct{})
		b.db.before = func(context.Context) error { <-fail; return errInjected }
		b.db.Lose("lost")
		synctest.Wait()
		m := q.Mark()
		for range 1000 {
			if q.Mark() != m {
				t.Fatal("with nothing between them, there are two marks")
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, _, err := m.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("before the read: %v", err)
		}
		boom := errors.New("boom")
		q.Fail(boom)
		for _, m := range []*Mark{m, q.Mark()} {
			if _, _, err := m.Wait(t.Context()); !errors.Is(err, boom) {
				t.Error(err)
			}
		}
		close(fail)
	})
}

// However many ask, one probe is on its way, and serves those that asked before it began.
// Shows L10.
func TestOneProbeServesAllThatWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{})
		probes, release := atomic.Int64{}, make(chan struct{})
		b.db.probe = func() {
			probes.Add(1)
			<-release
		}
		b.start()
		var back atomic.Int64
		ask := func(n int) {
			for range n {
				go func() {
					if err := b.e.CatchUp(t.Context()); err != nil {
						t.Error(err)
					}
					back.Add(1)
				}()
			}
			synctest.Wait()
		}
		ask(1)
		ask(500) // the probe on its way may have begun before their commits
		for i, want := range []int64{0, 1, 501} {
			if i > 0 {
				release <- struct{}{}
				synctest.Wait()
			}
			if back.Load() != want || probes.Load() != min(int64(i+1), 2) {
				t.Errorf("%d are served after %d probes, want %d", back.Load(), probes.Load(), want)
			}
		}
		close(release)
	})
}
