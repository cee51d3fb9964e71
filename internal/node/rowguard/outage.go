package rowguard

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
)

// peerDelay is how long other nodes have to record a move that this node has not seen.
const peerDelay = time.Second

// outageState is the progress of the [audit] of an outage.
type outageState uint8

const (
	outageUnscanned outageState = iota // any row may be a suspect, but none is judged yet
	outageScanned                      // the suspects are known
	outageAudited                      // all of them have been compared with their records
)

// outage is a period in which rows of one rule may have been replaced without this node seeing it.
// The time before the node's start is one.
type outage struct {
	// Events up to the position from are from before the outage, and those behind to are from after
	// it. The two differ if several outages were joined.
	from, to feed.Position
	endedAt  time.Time
	// lastMissed is the latest position that an unseen replacement can have.
	lastMissed feed.Position

	// The ledger's mutex guards the rest.
	state outageState
	// inserted is set if the node has only dropped the inserts of these rows.
	inserted bloomFilter
	// since is the moment of the last checkpoint, and written has the keys of the rows that were
	// written after it. It is nil if any row may have been.
	since   rowscan.Moment
	written map[string]bool
	// disputed says when each row was first found to differ from its record.
	disputed map[string]time.Time
}

func (o *outage) suspectsLocked(id rowID) bool {
	isInserted := o.inserted == nil || o.inserted.has(id.key)
	isWritten := o.written == nil || o.written[id.key]
	return o.state != outageAudited && isInserted && isWritten
}

// isRipeLocked reports whether a row has differed from its record for long enough to be judged.
func (o *outage) isRipeLocked(id rowID) bool {
	since, isKnown := o.disputed[id.key]
	if !isKnown && len(o.disputed) < maxRowEvents {
		since = time.Now()
		o.disputed[id.key] = since
	}
	return time.Since(since) >= peerDelay
}

func newOutage(at feed.Position) *outage {
	return &outage{from: at, to: at, lastMissed: at, endedAt: time.Now(), disputed: map[string]time.Time{}}
}

// noteOutageLocked ends an outage at the present position. It takes over one that is still open.
func (l *ledger) noteOutageLocked(scope string) *outage {
	a := l.auditLocked(scope)
	next := newOutage(l.position)
	if a.outage.state != outageAudited {
		next.from = a.outage.from
	}
	a.outage = next
	notify(l.auditDue)
	return next
}

// suspectLocked has a row compared with its record when the transaction in progress has committed.
func (l *ledger) suspectLocked(id rowID) {
	if rule := l.rules[id.scope]; rule == nil || !l.isComparedLocked(rule) {
		return
	}
	a := l.auditLocked(id.scope)
	if a.droppedInserts == nil {
		a.droppedInserts = newBloomFilter()
	}
	a.droppedInserts.add(id.key)
	a.isDropping = true
}

// noteCommitLocked tells the audit of a rule of a transaction whose events have been queued.
func (l *ledger) noteCommitLocked(scope string, tx *feed.Tx) {
	a := l.auditLocked(scope)
	a.hasChanges = a.hasChanges || len(tx.Changes) > 0
	if !a.isDropping {
		return
	}
	a.isDropping = false
	earlier := a.outage
	next := l.noteOutageLocked(scope)
	next.lastMissed = tx.Position
	if earlier.state == outageAudited || earlier.inserted != nil {
		next.inserted = a.droppedInserts
	}
}
