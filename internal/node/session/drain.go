package session

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

// drainChunk is how many connections are closed at once when the window is over.
const drainChunk = 256

// SendAway tells a client to come back elsewhere after a delay, and reports whether its protocol
// has a word for that.
func (s *Session) SendAway(after time.Duration) bool { return s.say(wire.Reconnect(after)) }

// spread has every client connect again, in its own slot of the window. Those that cannot be told
// are closed.
func (sv *Server) spread(window time.Duration) {
	sv.SpreadChosen(window, func(*access.Grant) bool { return true })
}

// SpreadChosen is [Server.spread] for the clients with the chosen grants.
func (sv *Server) SpreadChosen(window time.Duration, chosen func(*access.Grant) bool) {
	window = max(window, 0)
	var all []*Session
	sv.Each(func(s *Session) {
		if !chosen(s.grant()) {
			return
		}
		all = append(all, s)
		if !s.SendAway(time.Duration(rand.Int64N(int64(window) + 1))) {
			s.close(1012, "service restart")
		}
	})
	time.AfterFunc(window+window/4+time.Second, func() { // a client need not do what it is told
		for _, s := range all {
			s.close(1012, "service restart")
		}
	})
}

// Drain sends every client away in its own slot of the window, then closes those that stayed, and
// returns when what they held has been given back. A client that cannot be told is closed in its
// slot.
func (sv *Server) Drain(window time.Duration) {
	type slot struct {
		at time.Duration
		s  *Session
	}
	var untold []slot
	all := 0
	sv.Each(func(s *Session) {
		all++
		if at := time.Duration(rand.Int64N(int64(window) + 1)); !s.SendAway(at) {
			untold = append(untold, slot{at, s})
		}
	})
	slices.SortFunc(untold, func(a, b slot) int { return int(a.at - b.at) })
	sv.Logger.Info("draining", "connections", all, "window", window)
	closeDue := func(passed time.Duration) {
		for len(untold) > 0 && untold[0].at <= passed {
			untold[0].s.close(1012, "service restart")
			untold = untold[1:]
		}
	}
	if all > 0 { // clients leave by themselves in their slots; the last have a little more than the window
		sv.waitEmpty(window+min(window/4, time.Second), closeDue)
	}
	closeDue(window)
	left, hanging := 0, int64(0)
	sv.Each(func(s *Session) {
		s.close(1012, "service restart")
		if left++; left%drainChunk == 0 {
			hanging = sv.waitSettled(hanging)
		}
	})
	sv.waitSettled(hanging)
	sv.over.Store(true)
}

// waitEmpty returns when no connection is left, or after d. It calls each with the time that has
// passed, often.
func (sv *Server) waitEmpty(d time.Duration, each func(passed time.Duration)) {
	start := time.Now()
	deadline := time.NewTimer(d)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for sv.Hub.Stats().Conns > 0 {
		select {
		case <-deadline.C:
			return
		case <-tick.C:
			each(time.Since(start))
		}
	}
}

// waitSettled returns when closing connections have given back what they held, but for as many as
// hang already, or after two seconds. It returns how many have not.
func (sv *Server) waitSettled(hanging int64) int64 {
	deadline := time.NewTimer(2 * time.Second)
	defer deadline.Stop()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		closing := sv.live.Load() - int64(sv.Hub.Stats().Conns)
		if closing <= hanging {
			return closing
		}
		select {
		case <-deadline.C:
			return closing
		case <-tick.C:
		}
	}
}
