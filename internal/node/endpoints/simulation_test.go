package endpoints

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// This file simulates tabs and a person before a backend, with the real pacer and virtual time.

const ms = time.Millisecond

// site describes a simulation.
type site struct {
	workers int
	// seesQueue means that a request's reported time includes its wait, as on an asynchronous
	// backend. isOld means that tabs do not report how long they have held a refetch.
	seesQueue, isOld bool
	isOneRoute       bool // Otherwise each crowd has its own.
	// jitter is the standard deviation of the logarithm of a request's time.
	jitter float64
	nodes  int // zero means one
	crowds []crowd
	// The backend does nothing from stallAt until stallEnd.
	stallAt, stallEnd time.Duration
}

// crowd is a number of tabs that show one page.
type crowd struct {
	tabs, hidden     int
	cost, writeEvery time.Duration
	loadTime         time.Duration // of its first requests; zero means the cost
	// roundTrip is that of every tab's network. Each request takes two more of them if isCold.
	roundTrip time.Duration
	isCold    bool
	// isDue means that all tickets are old at the start, as after a restart.
	isDue bool
}

type simulatedTab struct {
	namedClient
	crowd    int
	node     *pacer
	isHidden bool
	sub      *subscription // nil while it refetches
	lacks    []instant     // the writes that it does not show
	readyAt  instant       // by its budget of one request in 2 s
}

type simulation struct {
	site
	random *rand.Rand
	now    instant
	events map[instant][]func()
	pacers []*pacer
	tabs   []*simulatedTab
	// freeAt has the time at which each worker has done its queue.
	freeAt []instant
	page   *path

	// loads has the person's waits for a worker, and delays those of each crowd for a write.
	loads  []time.Duration
	delays [][]time.Duration
	// served counts the refetches of each second. mostAtOnce is the most that the backend has had.
	served             map[int]int
	atOnce, mostAtOnce int
}

const simulationStart = instant(time.Hour / time.Microsecond)

func simulate(at site, length time.Duration) *simulation {
	s := &simulation{
		site: at, random: rand.New(rand.NewPCG(0, 1)), now: simulationStart, page: &path{},
		events: map[instant][]func(){}, freeAt: make([]instant, at.workers),
		delays: make([][]time.Duration, len(at.crowds)), served: map[int]int{},
	}
	for range max(1, at.nodes) {
		s.pacers = append(s.pacers, newPacer(0))
	}
	for i := range at.crowds {
		s.open(i)
	}
	s.every(gatherTime, s.sendSignals)
	s.every(487*ms, func() {
		began, _ := s.serve(at.crowds[0].cost)
		s.loads = append(s.loads, began.since(s.now))
	})
	for ; s.now < simulationStart.add(length); s.now = s.now.add(ms) {
		for _, event := range s.events[s.now] {
			event()
		}
		delete(s.events, s.now)
	}
	return s
}

func (s *simulation) after(d time.Duration, event func()) {
	at := s.now.add(max(ms, d.Round(ms)))
	s.events[at] = append(s.events[at], event)
}

func (s *simulation) every(d time.Duration, event func()) {
	s.after(d, func() {
		event()
		s.every(d, event)
	})
}

func (s *simulation) open(id int) {
	c, first := s.crowds[id], len(s.tabs)
	for n := range c.tabs {
		tab := &simulatedTab{crowd: id, node: s.pacers[n%len(s.pacers)]}
		tab.isHidden = n*c.hidden%c.tabs < c.hidden
		s.tabs = append(s.tabs, tab)
		s.subscribe(tab, cmp.Or(c.loadTime, c.cost), arrival{})
		if c.isDue {
			s.makeDue(tab, dueUnsure)
		}
	}
	if c.writeEvery == 0 {
		return
	}
	s.every(c.writeEvery, func() {
		for _, tab := range s.tabs[first : first+c.tabs] {
			tab.lacks = append(tab.lacks, s.now)
			s.makeDue(tab, dueByKey)
		}
	})
}

func (s *simulation) subscribe(tab *simulatedTab, took time.Duration, a arrival) {
	a.at = s.now
	tab.sub = &subscription{client: tab, state: waiting, took: took, arrival: a, isHidden: tab.isHidden}
	if !s.isOneRoute {
		tab.sub.route.Store(uint32(tab.crowd))
	}
	tab.sub.cause = cause{s.page, uint32(tab.crowd)}
	tab.node.noteArrival(tab.sub)
	if len(tab.lacks) > 0 {
		s.makeDue(tab, dueByKey)
	}
}

func (s *simulation) makeDue(tab *simulatedTab, due state) {
	if tab.sub != nil && tab.sub.state == waiting {
		tab.sub.state = due
		tab.node.add(tab.sub, s.now)
	}
}

func (s *simulation) sendSignals() {
	for _, node := range s.pacers {
		for sub := range node.ready(s.now) {
			node.remove(sub)
			tab := sub.client.(*simulatedTab)
			tab.sub = nil
			if !tab.isHidden {
				s.refetch(tab)
			}
		}
		if s.now.since(simulationStart)%(10*sweepEvery) == 0 {
			node.sweep(s.now)
		}
	}
}

func (s *simulation) refetch(tab *simulatedTab) {
	c := s.crowds[tab.crowd]
	a := arrival{after: s.now, travelled: c.roundTrip + ms}
	held := max(0, tab.readyAt.since(s.now))
	tab.readyAt = s.now.add(held + 2*time.Second)
	if !s.isOld {
		a.held = held
	}
	outward := pageGatherTime + held + c.roundTrip
	if c.isCold {
		outward += 2 * c.roundTrip
	}
	s.after(outward, func() {
		began, ended := s.serve(c.cost)
		took := ended.since(began)
		if s.seesQueue {
			took = ended.since(s.now)
		}
		s.atOnce++
		s.mostAtOnce = max(s.mostAtOnce, s.atOnce)
		s.after(ended.since(s.now), func() {
			s.atOnce--
			s.show(tab, began)
			s.after(a.travelled, func() { s.subscribe(tab, took, a) })
		})
	})
}

// show gives a tab the response to a request that has read its rows at a time.
func (s *simulation) show(tab *simulatedTab, read instant) {
	for len(tab.lacks) > 0 && tab.lacks[0] <= read {
		s.delays[tab.crowd] = append(s.delays[tab.crowd], s.now.since(tab.lacks[0]))
		tab.lacks = tab.lacks[1:]
	}
	s.served[int(s.now.since(simulationStart).Seconds())]++
}

// serve gives a request to the worker that is free first.
func (s *simulation) serve(cost time.Duration) (began, ended instant) {
	worker := slices.Index(s.freeAt, slices.Min(s.freeAt))
	began = max(s.now, s.freeAt[worker])
	ended = began.add(time.Duration(float64(cost) * math.Exp(s.jitter*s.random.NormFloat64())))
	if began >= simulationStart.add(s.stallAt) && began < simulationStart.add(s.stallEnd) {
		ended = max(ended, simulationStart.add(s.stallEnd))
	}
	s.freeAt[worker] = ended
	return began, ended
}

// rate returns the refetches a second between two seconds.
func (s *simulation) rate(from, to int) (perSecond float64) {
	for second, count := range s.served {
		if from <= second && second < to {
			perSecond += float64(count) / float64(to-from)
		}
	}
	return perSecond
}

func quantile(times []time.Duration, q float64) time.Duration {
	if len(times) == 0 {
		return math.MaxInt64
	}
	return slices.Sorted(slices.Values(times))[int(q*float64(len(times)-1))].Round(ms)
}
