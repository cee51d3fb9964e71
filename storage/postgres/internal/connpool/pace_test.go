package connpool

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// work runs callers that each hold a connection a number of times. It returns the most that held
// one at once, and how long all took.
func work(t *testing.T, p *pace, callers, times int, hold time.Duration) (most int, took time.Duration) {
	began := time.Now()
	var mu sync.Mutex
	var holding int
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for range times {
				u, err := p.begin(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				holding++
				most = max(most, holding)
				mu.Unlock()
				time.Sleep(hold)
				mu.Lock()
				holding--
				mu.Unlock()
				u.end()
			}
		})
	}
	all.Wait()
	return most, time.Since(began)
}

func TestRestingPoolServesLoadAlmostAtOnce(t *testing.T) {
	for _, c := range []struct {
		name           string
		callers, times int
		hold           time.Duration
		wantMost       int
	}{
		{"three heartbeats take turns", 3, 1, 2 * time.Millisecond, 1},
		{"a slow statement keeps nobody waiting", 2, 1, time.Minute, 2},
		{"two steady callers get a connection each", 2, 1000, time.Millisecond, 2},
		{"so do eight", 8, 100, time.Millisecond, 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPace(func() {})
				defer p.stop()
				time.Sleep(reviewPeriod + time.Second)
				most, took := work(t, p, c.callers, c.times, c.hold)
				if most != c.wantMost {
					t.Errorf("%d held a connection at once, want %d", most, c.wantMost)
				}
				if delay := took - time.Duration(c.times)*c.hold; delay > patience {
					t.Errorf("the rest delayed the callers by %s, want at most %s", delay, patience)
				}
			})
		})
	}
}

func TestPoolRestsOnlyAfterAQuietPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Int32
		p := newPace(func() { closed.Add(1) })
		defer p.stop()
		work(t, p, 2, 40, time.Second)
		if closed.Load() != 0 {
			t.Fatal("a busy pool closed its spare connections")
		}
		time.Sleep(2 * reviewPeriod)
		if closed.Load() == 0 {
			t.Fatal("the spare connections are open 30 s after the last use")
		}
		for range 100 {
			if most, _ := work(t, p, 2, 1, 5*time.Millisecond); most != 1 {
				t.Fatalf("heartbeats that fire together took %d connections, want 1", most)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
