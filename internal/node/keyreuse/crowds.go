package keyreuse

import (
	"maps"
	"time"
)

// crowdRest is how many times as long as the read of a crowd took the next one waits.
const crowdRest = 50

// maxCrowds bounds the resting crowds. Any other is read after each change.
const maxCrowds = 10_000

// crowd is a row with more memberships than its record lists. A read sums them all, so their
// changes share one.
type crowd struct {
	restUntil  time.Time
	hasChanged bool
	last       members
}

// noteRegrantLocked has the memberships of a row read again, at once unless it is a resting crowd.
func (l *Ledger) noteRegrantLocked(id rowID) {
	if c := l.crowds[id]; c != nil && time.Now().Before(c.restUntil) {
		c.hasChanged = true
		return
	}
	delete(l.verified, id)
	b := l.backlogLocked(id)
	b.regrants++
	b.regrantedAt = time.Now()
	l.signal()
}

// restLocked begins the rest after a read.
func (l *Ledger) restLocked(id rowID, read members) {
	if read.sumTime == 0 || l.crowds[id] == nil && len(l.crowds) >= maxCrowds {
		return
	}
	if l.crowds[id] == nil {
		l.crowds[id] = &crowd{}
	}
	l.crowds[id].restUntil = time.Now().Add(crowdRest * read.sumTime)
	l.crowds[id].last = members{Source: read.Source, Hashes: read.Hashes, isCached: true}
	l.signal()
}

// restingMembers returns the last read of a resting crowd, if the feed vouches for its row.
func (r *revision) restingMembers() (last members, isResting bool) {
	if r.guards.WithoutFeed() {
		return members{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.crowds[r.id]
	if c == nil || time.Now().After(c.restUntil) || c.last.Source != r.basis.membersSource {
		return members{}, false
	}
	c.hasChanged = true
	return c.last, true
}

// wakeCrowds ends the rests that are over, and keeps the ledger awake for the others.
func (l *Ledger) wakeCrowds() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.crowds, func(id rowID, c *crowd) bool {
		isOver := time.Now().After(c.restUntil)
		if isOver && c.hasChanged {
			l.noteRegrantLocked(id)
		}
		return isOver
	})
	if len(l.crowds) > 0 {
		l.signal()
	}
}
