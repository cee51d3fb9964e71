package endpoints

import (
	"slices"
	"testing"
	"time"
)

// These crowds show a page of 85 ms that changes every 2 s, and one of 100 ms that always changes.
func slowCrowd(tabs int) crowd { return crowd{tabs: tabs, cost: 85 * ms, writeEvery: 2 * time.Second} }

var largeCrowd = crowd{tabs: 1000, cost: 100 * ms, writeEvery: 200 * ms}

func (c crowd) at(roundTrip time.Duration, isCold bool) crowd {
	c.roundTrip = roundTrip
	c.isCold = isCold
	return c
}

// Three workers serve 35 pages of 85 ms in a second, and 64 serve 640 of 100 ms. The tabs' own
// budget allows the large crowd 500.
func TestRefetchesTakeOnlyTheSpareTimeOfABackend(t *testing.T) {
	t.Parallel()
	restarted := crowd{tabs: 2000, cost: 85 * ms, isDue: true}
	quick := crowd{tabs: 1000, cost: 3 * ms, writeEvery: 200 * ms}
	for name, c := range map[string]struct {
		site  site
		crowd crowd
		// leastRate is that of refetches after the first 20 s. mostWait is the person's at p95.
		leastRate float64
		mostWait  time.Duration
	}{
		"50 tabs":                   {site{workers: 3, jitter: 0.1}, slowCrowd(50), 12, 170 * ms},
		"200 tabs":                  {site{workers: 3, jitter: 0.1}, slowCrowd(200), 18, 170 * ms},
		"one worker":                {site{workers: 1, jitter: 0.1}, slowCrowd(200), 5, 170 * ms},
		"two nodes":                 {site{workers: 3, jitter: 0.1, nodes: 2}, slowCrowd(200), 18, 170 * ms},
		"uneven requests":           {site{workers: 3, jitter: 0.7}, slowCrowd(200), 10, 300 * ms},
		"distant tabs":              {site{workers: 3, jitter: 0.1}, slowCrowd(200).at(300*ms, false), 18, 300 * ms},
		"a restart":                 {site{workers: 3, jitter: 0.1}, restarted.at(40*ms, false), 18, 170 * ms},
		"a restart, tabs reconnect": {site{workers: 3, jitter: 0.1}, restarted.at(40*ms, true), 18, 170 * ms},
		"a large backend":           {site{workers: 64}, largeCrowd, 400, 200 * ms},
		"large, with old tabs":      {site{workers: 64, isOld: true}, largeCrowd, 330, 200 * ms},
		"large and uneven":          {site{workers: 64, jitter: 0.7}, largeCrowd, 280, 200 * ms},
		"large and asynchronous":    {site{workers: 64, jitter: 0.1, seesQueue: true}, largeCrowd, 400, 200 * ms},
		"large, with distant tabs":  {site{workers: 64}, largeCrowd.at(300*ms, true), 330, 200 * ms},
		"one event loop":            {site{workers: 1, jitter: 0.3, seesQueue: true}, quick, 140, 100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.site.crowds = []crowd{c.crowd}
			s := simulate(c.site, time.Minute)
			if wait := quantile(s.loads, 0.95); wait > c.mostWait {
				t.Errorf("the person waits %s for a worker, want at most %s", wait, c.mostWait)
			}
			if rate := s.rate(20, 60); rate < c.leastRate {
				t.Errorf("%.0f refetches a second, want at least %.0f", rate, c.leastRate)
			}
			// A share far beyond the backend would flood it when the tabs next have the budget.
			if share := s.pacers[0].share.workers; share > 3*float64(c.site.workers)+10 {
				t.Errorf("the share has grown to %.0f workers", share)
			}
		})
	}
}

// Each request's time includes its wait for one of two workers, which grows only slowly.
func TestAGrowingQueueDoesNotBecomeTheUsualTime(t *testing.T) {
	t.Parallel()
	person := crowd{cost: ms}
	slow := crowd{tabs: 18, cost: 3 * time.Second, writeEvery: 10 * time.Second}
	s := simulate(site{workers: 2, jitter: 0.05, seesQueue: true, crowds: []crowd{person, slow}}, 5*time.Minute)
	if wait := quantile(s.loads, 0.95); wait > slow.cost*3/2 {
		t.Errorf("the person waits %s for a worker", wait)
	}
}

func TestHiddenTabsTakeNoTimeFromVisibleOnes(t *testing.T) {
	t.Parallel()
	mostlyHidden := slowCrowd(500)
	mostlyHidden.hidden = 400
	with := simulate(site{workers: 3, crowds: []crowd{mostlyHidden}}, 10*time.Second)
	without := simulate(site{workers: 3, crowds: []crowd{slowCrowd(100)}}, 10*time.Second)
	if got, want := with.rate(0, 10), without.rate(0, 10); got < want*0.9 {
		t.Errorf("%.0f refetches a second, want the %.0f that the visible tabs get alone", got, want)
	}
}

func TestASlowRouteDelaysOnlyItself(t *testing.T) {
	t.Parallel()
	cheap := crowd{tabs: 20, cost: 20 * ms, writeEvery: 3 * time.Second}
	slow := crowd{tabs: 50, cost: 5 * time.Second, writeEvery: 2 * time.Second}
	s := simulate(site{workers: 3, jitter: 0.1, crowds: []crowd{cheap, slow}}, time.Minute)
	if delay := quantile(s.delays[0], 0.99); delay > 2*time.Second {
		t.Errorf("the cheap route is %s behind", delay)
	}
	if wait := quantile(s.loads, 0.95); wait > 0 || len(s.delays[1]) == 0 {
		t.Errorf("the person waits %s, and the slow route has shown %d writes", wait, len(s.delays[1]))
	}
}

// The route takes 50 ms for most tenants, and a second for the one whose page changes.
func TestTheCrowdOfALargeTenantIsPacedByItsOwnTime(t *testing.T) {
	t.Parallel()
	p := newPacer(0)
	var large []*subscription
	for n := range 300 {
		sub := &subscription{client: &namedClient{}, state: dueByKey, took: 50 * ms}
		sub.arrival.at = simulationStart.add(time.Duration(n) * time.Second)
		if n%10 == 9 {
			sub.took = time.Second
			large = append(large, sub)
		}
		p.noteArrival(sub)
	}
	now := simulationStart.add(5 * time.Minute)
	for _, sub := range large {
		p.add(sub, now)
	}
	sent := 0
	for step := range 40 {
		sent += len(signal(p, now.add(time.Duration(step)*gatherTime), 0, 0))
	}
	if sent > 2 {
		t.Errorf("%d of its pages are signalled in a second", sent)
	}
}

// The pages have loaded together, and so their tickets say 500 ms where 3 ms are usual.
func TestPagesThatLoadedInAQueueDoNotWaitForIt(t *testing.T) {
	t.Parallel()
	var tenants []crowd
	for n := range 100 {
		writeEvery := 5*time.Second + time.Duration(n)*50*ms
		tenants = append(tenants, crowd{tabs: 2, cost: 3 * ms, loadTime: 500 * ms, writeEvery: writeEvery})
	}
	s := simulate(site{workers: 1, isOneRoute: true, crowds: tenants}, 20*time.Second)
	if delay := quantile(slices.Concat(s.delays...), 0.9); delay > 60*ms {
		t.Errorf("the pages are %s behind", delay)
	}
}

func TestTicketsFromAPassingQueueDoNotLengthenTheSpread(t *testing.T) {
	t.Parallel()
	p := newPacer(0)
	var subs []*subscription
	for n := range 1000 {
		sub := &subscription{took: 3 * ms, arrival: arrival{at: simulationStart.add(time.Duration(n) * ms)}}
		if 500 <= n && n < 900 {
			sub.took = time.Second
		}
		p.noteArrival(sub)
		subs = append(subs, sub)
	}
	if spread := p.spread(slices.Values(subs), simulationStart.add(time.Second)); spread > timedLife {
		t.Errorf("the spread is %s", spread)
	}
}

func TestRealChangesPassOldTickets(t *testing.T) {
	t.Parallel()
	old := crowd{tabs: 2000, cost: 85 * ms, isDue: true}
	s := simulate(site{workers: 3, jitter: 0.1, crowds: []crowd{old, slowCrowd(3)}}, 30*time.Second)
	if delay := quantile(s.delays[1], 0.99); delay > time.Second {
		t.Errorf("a change waits %s behind the old tickets", delay)
	}
}

func TestTheShareRecoversFromAStall(t *testing.T) {
	t.Parallel()
	for _, seesQueue := range []bool{false, true} {
		stalling := site{workers: 64, seesQueue: seesQueue, crowds: []crowd{largeCrowd}}
		stalling.stallAt = 20 * time.Second
		stalling.stallEnd = 30 * time.Second
		if rate := simulate(stalling, 45*time.Second).rate(35, 45); rate < 280 {
			t.Errorf("seesQueue %v: %.0f refetches a second after the stall, want 280", seesQueue, rate)
		}
	}
}

func TestAStalledBackendGetsFewFurtherRequests(t *testing.T) {
	t.Parallel()
	stalling := site{workers: 64, crowds: []crowd{{tabs: 10_000, cost: 100 * ms, isDue: true}}}
	stalling.stallAt = 10 * time.Second
	stalling.stallEnd = 30 * time.Second
	if most := simulate(stalling, 30*time.Second).mostAtOnce; most > 1000 {
		t.Errorf("%d refetches have waited for the backend together", most)
	}
}

// signal makes some pages due whose last requests took a time, and counts the signals at once.
func signal(p *pacer, now instant, pages int, took time.Duration) (sent []*subscription) {
	for range pages {
		sub := &subscription{client: &namedClient{}, state: dueByKey, took: took, arrival: arrival{at: now}}
		p.noteArrival(sub)
		p.add(sub, now)
	}
	for sub := range p.ready(now) {
		p.remove(sub)
		sent = append(sent, sub)
	}
	return sent
}

func TestALoneSignalNeverWaits(t *testing.T) {
	t.Parallel()
	p := newPacer(0)
	p.share.workers = leastShare
	for n := range 5 { // The share would allow one in 10 s.
		now := simulationStart.add(time.Duration(n) * 5 * time.Second)
		if len(signal(p, now, 1, 5*time.Second)) != 1 {
			t.Fatalf("signal %d waits", n)
		}
	}
	if len(signal(p, simulationStart.add(21*time.Second), 1, 5*time.Second)) != 0 {
		t.Error("a signal is sent while the backend still serves another")
	}
}

func TestASlowFirstRequestDoesNotHoldUpTheNextPage(t *testing.T) {
	t.Parallel()
	p := newPacer(0)
	first := signal(p, simulationStart, 2, 3*time.Second)
	returned := simulationStart.add(50 * ms)
	p.noteArrival(&subscription{
		client: first[0].client, took: 20 * ms, arrival: arrival{at: returned, after: simulationStart},
	})
	if second := signal(p, returned, 0, 0); len(first) != 1 || len(second) != 1 {
		t.Errorf("%d signals at once, and %d at the return, want one each", len(first), len(second))
	}
}

// A page with five queries of one route returns five times, and only the first is timed.
func TestTicketsThatAreSignalledTogetherAllCountAsServed(t *testing.T) {
	t.Parallel()
	p := newPacer(0)
	client := &namedClient{}
	for range 5 {
		sub := &subscription{client: client, state: dueByKey, took: 10 * ms, arrival: arrival{at: simulationStart}}
		p.noteArrival(sub)
		p.add(sub, simulationStart)
		p.charge(sub, simulationStart)
	}
	returned := arrival{at: simulationStart.add(50 * ms), after: simulationStart}
	p.noteArrival(&subscription{client: client, took: 10 * ms, arrival: returned})
	if served := p.share.round.served; served != 50*ms {
		t.Errorf("the backend has served %s, want 50ms", served)
	}
}

func TestTheSpreadIsTheTimeForOneRequestOfEachVisiblePage(t *testing.T) {
	t.Parallel()
	subs := slices.Repeat([]*subscription{{took: 75 * ms}, {took: 75 * ms, isHidden: true}}, 2000)
	for limit, want := range map[int]time.Duration{0: 200 * time.Second, 100: 20 * time.Second} {
		if got := newPacer(limit).spread(slices.Values(subs), simulationStart); got != want {
			t.Errorf("under the limit %d, the spread is %s, want %s", limit, got, want)
		}
	}
}
