package live

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
)

// A read may see a move that the feed has yet to deliver. If its result were shown at once, a
// client would have the row in two lists or in none until the other list hears of the move. So the
// result waits for the feed. Its entry stays blocked meanwhile, and is thereby late for that move.
//
// A read of inner rows always waits for the feed. Other whole reads do so here, but only for a
// client with another result of the same table, and never with a possible revocation. A [lookup]
// waits for any client, since only the feed can tell whether its result is a state of the database.

// lead is the state of a result whose snapshot may be ahead of the feed. The entry's mu guards it.
type lead struct {
	phase    leadPhase
	snapshot feed.Fence // nil if the read is known to have found nothing that the feed lacks
	lookup   *lookup    // nil unless only some rows were read
	probing  bool
}

type leadPhase uint8

const (
	leadOver       leadPhase = iota // the result may be shown
	leadUnreviewed                  // the entry's worker has to decide whether it waits
	leadWaiting
)

// beginLocked is called when a read has succeeded.
func (l *lead) beginLocked(en *Entry) {
	followsFeed := !en.read.lost && !en.plan.periodic()
	isBlocked := en.read.blocked() && !en.plan.kind.hasInnerRows()
	if l.snapshot == nil || en.e.outage.active.Load() {
		return
	}
	mayWait := l.lookup != nil || followsFeed && isBlocked && en.late.mayBeginLocked(en)
	if mayWait && !en.e.feedHasPassed(l.snapshot) {
		l.phase = leadUnreviewed
	}
}

// reconsiderLeadLocked is called when an entry has missed a possible revocation.
func reconsiderLeadLocked(en *Entry) {
	if res := en.result; res != nil && res.lead.phase == leadWaiting {
		res.lead.phase = leadUnreviewed
		en.e.workers.scheduleLocked(en)
	}
}

// reviewLead lets a result wait or ends its wait. The entry's worker calls it without any lock,
// because the subscribers' locks come first.
func reviewLead(en *Entry, res *result) {
	en.mu.Lock()
	if res.lead.phase != leadUnreviewed {
		en.mu.Unlock()
		return
	}
	res.lead.phase = leadWaiting
	pending := en.plan.rules.anyRisk()
	if en.late.missed != nil {
		pending = en.late.missed.risk
	}
	needsWholeRead := en.read.intake == dropping
	en.mu.Unlock()

	var waits bool
	switch {
	case res.denied, expiresWhileHeld(en):
	case res.lead.lookup != nil:
		waits = !needsWholeRead
	default:
		waits = mayAwaitFeed(en, pending)
	}

	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case !waits:
		res.lead.phase = leadOver
	case !res.lead.probing:
		res.lead.probing = true
		go endLeadAfterFeed(en, res)
	}
}

// mayAwaitFeed reports whether a wait serves some subscriber, and delays a revocation for none.
func mayAwaitFeed(en *Entry, pending risk) (serves bool) {
	hooks := commitHooks(en.e)
	q := en.Query()
	if hooks == nil || pending.scope != movedRows || q.Definition.Derived() {
		return false
	}
	for _, own := range subscribedThrough(en) {
		shown := hooks.ShownWith([]*Entry{own})
		if pending.exists() && !revocationOf(own, pending, 0).RefutedBy(shown) {
			return false
		}
		sharesTable := func(other *Entry) bool {
			return other != own && other.Query().Table.Identity() == q.Table.Identity()
		}
		serves = serves || slices.ContainsFunc(shown, sharesTable)
	}
	return serves
}

// patience bounds the wait for the feed. For a whole read it is half of the time that clients wait,
// so that a slow feed does not split the move for which the entry was read. A lookup may have found
// revoked rows, which wait for the rest of their transaction no longer than in other results.
func (l *lead) patience() time.Duration {
	if l.lookup != nil {
		return timing.RevokeAfter.Duration()
	}
	return timing.MaxLate.Duration() / 2
}

func endLeadAfterFeed(en *Entry, res *result) {
	ctx, cancel := context.WithTimeout(context.Background(), res.lead.patience())
	defer cancel()
	_ = en.e.CatchUp(ctx) // Without the feed, the result still has only rows that its actor could see.
	en.mu.Lock()
	defer en.mu.Unlock()
	res.lead.phase = leadOver
	if en.result == res {
		en.e.workers.scheduleLocked(en)
	}
}
