package budget_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
)

// Refused clients get delays that grow with their number, so that they come back at the allowed
// rate.
// Shows S31.
func TestRefusedConnectionsGetSpreadDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.NewAccepts(10, 20)
		var last time.Duration
		for i := range 110 {
			ok, retry := b.Take("a")
			if ok != (i < 10) { // half of the burst
				t.Fatalf("take %d: %v", i, ok)
			}
			last = retry
		}
		if last < 7*time.Second || last > 13*time.Second { // a hundred wait, ten a second
			t.Fatalf("the last is told %s", last)
		}
		time.Sleep(time.Second)
		for i := range 11 {
			if ok, _ := b.Take("a"); ok != (i < 10) {
				t.Fatalf("after a second, take %d: %v", i, ok)
			}
		}
	})
}

// An address that connects all the time leaves room for others, and all together get no more than
// the rate.
// Shows S31.
func TestAddressThatFloodsKeepsNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 100, 10
		b := budget.NewAccepts(rate, rate)
		taken := 0
		for i := range seconds * 1000 {
			time.Sleep(time.Millisecond)
			for range 10 {
				if ok, _ := b.Take("flood"); ok {
					taken++
				}
			}
			if i%50 != 49 {
				continue
			}
			if ok, _ := b.Take(fmt.Sprint(i)); !ok {
				t.Fatalf("after %d ms another address is refused", i+1)
			}
			taken++
		}
		if most := rate*seconds + rate + rate/4; taken > most {
			t.Errorf("%d connections in %d s, want at most %d", taken, seconds, most)
		}
	})
}

// An address that is alone gets the whole rate, however large the burst is.
// Shows S31.
func TestAddressThatIsAloneGetsTheWholeRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, seconds = 100, 10
		for _, burst := range []float64{1, 5, 30, rate, 2 * rate, 10 * rate} {
			b := budget.NewAccepts(rate, burst)
			taken := 0
			for range seconds * 1000 {
				time.Sleep(time.Millisecond)
				if ok, _ := b.Take("a"); ok {
					taken++
				}
			}
			if taken < rate*seconds*95/100 {
				t.Errorf("with a burst of %v: %d connections in %d s, want %d", burst, taken, seconds, rate*seconds)
			}
		}
	})
}

// Many clients behind one address get in while other addresses connect all the time. Each client
// comes back when it is told.
// Shows S31.
func TestOfficeGetsInBesideFloods(t *testing.T) {
	for _, floods := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			b := budget.NewAccepts(100, 200)
			flood := func() {
				time.Sleep(10 * time.Millisecond)
				for i := range 10 * floods {
					b.Take(fmt.Sprint("flood", i%floods))
				}
			}
			for range 6000 { // a minute
				flood()
			}
			began, out := time.Now(), make([]time.Time, 50) // when each comes
			for len(out) > 0 && time.Since(began) < 10*time.Second {
				flood()
				still := out[:0]
				for _, due := range out {
					if time.Now().Before(due) {
						still = append(still, due)
					} else if ok, retry := b.Take("office"); !ok {
						still = append(still, time.Now().Add(retry))
					}
				}
				out = still
			}
			if len(out) > 0 {
				t.Errorf("beside %d floods, %d of 50 clients are out after %s", floods, len(out), time.Since(began))
			}
		})
	}
}

// Strangers whose credential is checked quickly take no tokens. Others are bounded as everybody is.
// Shows S31.
func TestStrangersAreBoundedByTheTimeTheyTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tc := range []struct {
			took     time.Duration
			min, max int
		}{{10 * time.Microsecond, 10_000, 10_000}, {100 * time.Millisecond, 100, 300}} {
			b := budget.NewAccepts(100, 100)
			asked := 0
			for range 10_000 {
				time.Sleep(100 * time.Microsecond)
				if ok, _ := b.Take("a"); ok {
					asked++
					b.GiveBack("a", tc.took)
				}
			}
			if asked < tc.min || asked > tc.max {
				t.Errorf("in a second %d credentials were checked, each for %s; want %d to %d", asked, tc.took, tc.min, tc.max)
			}
		}
	})
}

// A client that floods in step with the refills is stubborn all the same. A client that pauses is
// not.
// Shows S06.
func TestFramesNoticesAPacedFlood(t *testing.T) {
	t.Parallel()
	b := budget.NewFrames(0, 100)
	stubborn := false
	passed := 0
	for ms := range uint32(2000) { // a frame each millisecond, with 50 allowed a second
		ok, retry, over := b.Take(ms, 1, 50, 100)
		if ok {
			passed++
		} else if retry <= 0 {
			t.Fatal("no delay")
		}
		stubborn = stubborn || over
	}
	if !stubborn || passed < 190 || passed > 210 {
		t.Fatalf("stubborn %v, %d passed", stubborn, passed)
	}
	b = budget.NewFrames(0, 100)
	for burst := range uint32(10) { // 150 at once, then two seconds of silence, again and again
		for range 150 {
			if _, _, over := b.Take(burst*2000, 1, 50, 100); over {
				t.Fatalf("burst %d: stubborn", burst)
			}
		}
	}
}

// Each client has its own bucket, also among many, and pays for what it has sent.
func TestClientsHaveTheirOwnBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.NewClients(10, 20)
		taken := 0
		for i := range 5000 {
			if ok, _ := b.Take("flood"); ok {
				taken++
			}
			if ok, _ := b.Take(fmt.Sprint(i)); !ok {
				t.Fatalf("client %d is refused", i)
			}
		}
		if taken != 20 {
			t.Errorf("%d were taken at once, want 20", taken)
		}
		time.Sleep(time.Second)
		b.Take("flood")
		b.Spend("flood", 29) // nine were left
		ok, retry := b.Take("flood")
		if ok || retry < 2*time.Second || retry > 2200*time.Millisecond {
			t.Errorf("with a debt: %v, %s; want a delay of 2.1 s", ok, retry)
		}
		time.Sleep(retry)
		if ok, _ := b.Take("flood"); !ok {
			t.Error("refused after the delay")
		}
	})
}
