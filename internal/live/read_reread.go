package live

import (
	"slices"
	"time"
)

// This file has the ways in which an entry asks for a read. Each changes the [readState] and moves
// the entry's jobs to match.

// acceptLocked reports whether a job is to be queued. If not, a read will include it.
func (en *Entry) acceptLocked(j job) bool {
	waits := en.read.blocked() || en.read.capturing
	switch {
	case en.dead.Load(), en.read.intake == dropping:
	case j.hit.kind == hitReread:
		en.rereadLocked()
	case waits && en.weight+j.weight() > en.e.opts.Buffer:
		en.e.stats.overflows.Add(1)
		en.rereadLocked()
	default:
		return true
	}
	return false
}

// blockLocked makes jobs wait for a read. They leave their groups, because no group waits for a
// read.
func (en *Entry) blockLocked() {
	if en.read.hold() {
		en.e.unpend(len(en.jobs))
		en.leaveLocked()
		en.strategy().blockedLocked()
	}
}

// discardLocked drops the queued transactions, and those that follow until a read begins.
func (en *Entry) discardLocked() {
	en.blockLocked()
	en.dropLocked()
	for i := range en.jobs {
		en.weight -= en.jobs[i].weight()
	}
	en.strategy().missLocked(en, en.jobs...)
	en.releaseJobs(en.jobs...)
	en.jobs = nil
	en.read.drop()
}

// rereadLocked drops the queued transactions, and those that follow, in favor of a read of the
// whole result. A running read still counts, so constant writes cannot starve the entry.
func (en *Entry) rereadLocked() {
	en.discardLocked()
	en.e.reads.requestLocked(en, en.strategy().rereadAtLocked(en))
}

// invalidateLocked drops what the entry keeps for a read, after a loss of changes. Only a read that
// begins later can serve the entry, and its result may begin a new epoch.
func (en *Entry) invalidateLocked() {
	en.blockLocked()
	en.dropLocked()
	en.releaseJobs(en.jobs...)
	en.jobs = nil
	en.strategy().missLocked(en)
	en.captured = nil
	en.weight = 0
	en.afterLoss = en.owed
	en.late.missUnknownLocked(en)
	en.read.lost = true
	en.read.void()
	if en.result != nil { // no worker has taken it yet
		en.result = nil
		en.read.end()
	}
}

// stall asks for a read that sees everything that the entry has seen. If block is true, the entry
// applies nothing more until then.
func (en *Entry) stall(block bool) {
	en.mu.Lock()
	defer en.mu.Unlock()
	if block {
		en.blockLocked()
	}
	if block && en.read.capturing {
		en.owed = max(en.owed, 2*en.reads+1)
		return // the read on its way is enough: what was applied since it began is kept
	}
	en.oweLocked()
	en.e.reads.requestLocked(en, 0)
}

func (en *Entry) rereadAfter(d time.Duration) {
	en.mu.Lock()
	defer en.mu.Unlock()
	switch {
	case d > 0:
		en.e.reads.requestLocked(en, en.e.now()+int64(d))
	case !en.read.running(): // otherwise the read on its way is enough
		en.e.reads.requestLocked(en, 0)
	}
}

// putBackLocked returns a job that a worker has taken to the head of the queue, and makes it wait.
func (en *Entry) putBackLocked(j job) {
	en.blockLocked()
	j.group = nil
	en.jobs = slices.Insert(en.jobs, 0, j)
	en.taken--
	en.weight += j.weight()
}

// postpone handles a job that a worker has taken, and that only the database can decide.
func (en *Entry) postpone(j job, needs outcome) {
	en.mu.Lock()
	defer en.mu.Unlock()
	en.hurryForRowLocked(j)
	en.late.missLocked(en, j, en.read.blocked())
	if needs == outcomeEvaluate {
		en.awaitEvaluationLocked(j)
		return
	}
	if needs == outcomeFetch && en.strategy().awaitFetchLocked(j) {
		return
	}
	en.strategy().missLocked(en, j)
	en.releaseJobs(j)
	en.rereadLocked()
}

// beginReadLocked starts the queued read.
func (en *Entry) beginReadLocked() *reading {
	rd := newReading(en)
	rd.res.strategy = en.strategy()
	during := rd.res.strategy.beginLocked(rd)
	switch during {
	case holding:
		en.blockLocked()
	case dropping:
		en.discardLocked()
	}
	if rd.wanted != nil || rd.refill != nil { // these make no new window, and delay no read that does
		en.read.begin(en.read.began, during)
		en.read.capturing = false
		return rd
	}
	en.reads++
	en.read.begin(en.e.now(), during)
	en.holders.setReading(en, rd.evaluation == nil && rd.gate == nil)
	return rd
}

// abortReadLocked ends a read whose result a worker cannot show, and asks for another.
func (en *Entry) abortReadLocked(res *result) {
	en.read.lost = en.read.lost || res.newEpoch
	en.read.end()
	en.holders.setReading(en, false)
	en.discardLocked()
	en.e.reads.resumeLocked(en)
}

// takeResultLocked removes the result of a read from the entry, for a worker to install it. The
// jobs that have waited for it count as pending again.
func (en *Entry) takeResultLocked() *result {
	res := en.result
	en.result = nil
	res.captured = en.takeCapturedLocked()
	res.queued = len(en.jobs)
	res.newEpoch = en.read.lost || en.ready != nil
	en.read.lost = false
	en.fence = res.fence
	en.through = res.through
	if en.read.resume() {
		en.e.pending.Add(int64(len(en.jobs)))
	}
	return res
}

func (en *Entry) takeCapturedLocked() []job {
	captured := en.captured
	en.captured = nil
	for i := range captured {
		en.weight -= captured[i].weight()
	}
	return captured
}

// endReadLocked ends a read whose result is now the window, and asks for the next if one is
// needed.
func (en *Entry) endReadLocked(short, low bool, missing gaps) {
	repeat := en.read.end()
	switch {
	case short:
		en.blockLocked()
		en.oweLocked()
	case missing.has(gapCells):
		en.shown = 2 * en.reads
		en.oweLocked()
	default:
		en.shown = 2*en.reads + 1
	}
	switch {
	case short || low || missing.has(gapCells):
		en.e.reads.requestLocked(en, 0)
	case repeat && en.read.due == 0:
		en.e.reads.requestLocked(en, 0)
	case repeat: // the cost of this read was unknown when the next was requested
		en.e.reads.requestLocked(en, max(en.read.due, en.strategy().rereadAtLocked(en)))
	case missing.has(gapPolicy):
		en.e.reads.requestLocked(en, en.e.now()+int64(en.e.opts.Retry))
	}
	en.strategy().readEndedLocked()
}
