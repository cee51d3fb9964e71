package rowguard

import "github.com/tidewire/tidewire/internal/live/rowcheck"

// The holds of a check form a linked list. Nearly all checks have one hold, for which a slice or a
// set would cost more than the hold itself.

// link adds a hold to those of its check. The caller holds the hold's mu.
func (g *Guards) link(h *Hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h.previous = nil
	h.next = g.holds[h.check]
	if h.next != nil {
		h.next.previous = h
	}
	g.holds[h.check] = h
	if h.check.Ended() { // before checkChanged could find this hold
		g.renewLocked(h, h.check)
	}
}

// unlink reverses link.
func (g *Guards) unlink(h *Hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if h.next != nil {
		h.next.previous = h.previous
	}
	switch {
	case h.previous != nil:
		h.previous.next = h.next
	case h.next != nil:
		g.holds[h.check] = h.next
	default:
		delete(g.holds, h.check)
	}
	h.next = nil
	h.previous = nil
}

// checkChanged is called by the engine.
func (g *Guards) checkChanged(check rowcheck.Check) {
	var changed []*Hold
	g.mu.Lock()
	for h := g.holds[check]; h != nil; h = h.next {
		if check.Ended() {
			g.renewLocked(h, check)
		} else {
			changed = append(changed, h)
		}
	}
	g.mu.Unlock()
	for _, h := range changed {
		h.notify()
	}
}

// renewLocked replaces a hold's check in the background. The holds bound these goroutines, and the
// engine reads their checks together.
func (g *Guards) renewLocked(h *Hold, ended rowcheck.Check) {
	if g.ctx.Err() == nil {
		g.renewals.Go(func() { h.renew(ended) })
	}
}

func (g *Guards) inUse() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.holds) > 0
}

func (g *Guards) allHolds() (all []*Hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, first := range g.holds {
		for h := first; h != nil; h = h.next {
			all = append(all, h)
		}
	}
	return all
}
