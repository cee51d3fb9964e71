package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// strategy keeps one result up to date. An [Entry] owns the queue, the window and the frames, and
// asks its strategy for everything that depends on the kind of query. There are six: [plain],
// [evaluated], [delegated], [dependent], [aggregated] and [gated]. The last three own further
// state, of which the entry knows nothing.
//
// Every strategy keeps two invariants. A job is applied whole or not at all, so a window is always
// a state of the database. A job that is not applied is covered by a read that begins later.
//
// Methods that end in Locked are called with the entry's mu held, unless they name another lock.
type strategy interface {
	jobStrategy
	readStrategy

	// fileLocked adds an entry to its table's index, so that changes reach it. The caller holds the
	// table's mu.
	fileLocked(t *table, en *Entry)
	// awaitCurrent returns when a new holder may be given the entry.
	awaitCurrent(ctx context.Context, en *Entry) error
	// usedLocked is called when the entry has got its first holder, or lost its last.
	usedLocked()
	// end releases what the entry holds.
	end(en *Entry)

	// mark is [Entry.Mark].
	mark(en *Entry) *Mark
	// source returns the entry whose rows this one shows in place of its own, or nil.
	source() *Entry
	// reversible reports whether the changes of the plan's own table are enough to reconstruct
	// earlier states of a window, as [Entry.Delta] does.
	reversible() bool
}

// jobStrategy is the part of a [strategy] that handles transactions and the passing of time.
type jobStrategy interface {
	// matchedLocked is called when a transaction has been matched with the entry, before its job is
	// queued. The caller holds the lock of the dependents, and no other.
	matchedLocked()
	// decide says what a job needs. touches and missing come from [Entry.touches]. If the outcome
	// is outcomeApply, the window takes the touches that decide returns.
	decide(
		en *Entry, w *entryWindow, j job, touches []window.Touch, missing gaps,
	) ([]window.Touch, outcome)
	// awaitFetchLocked receives a job with outcomeFetch. It returns false, and does nothing, if the
	// result should be read whole instead.
	awaitFetchLocked(j job) bool
	// blockedLocked is called when the entry begins to wait for the database.
	blockedLocked()
	// missLocked receives the jobs that the entry drops in favor of a read.
	missLocked(en *Entry, jobs ...job)
	// expireLocked is called when a rule that reads the clock may have changed its verdict.
	expireLocked()
	// revokeLocked returns a window to show ahead of the read that the entry waits for, or nil. The
	// worker passes it to showRevoked.
	revokeLocked(en *Entry) *entryWindow
	showRevoked(en *Entry, next *entryWindow)
}

// readStrategy is the part of a [strategy] that reads the database.
type readStrategy interface {
	// rereadAtLocked returns the earliest time for the next read, on the engine's clock.
	rereadAtLocked(en *Entry) int64
	// refill is called when few rows are left behind the end of the window.
	refill(en *Entry)
	// auditLocked says that the next read is expected to find no difference.
	auditLocked()
	// beginLocked prepares a reading, and says what happens to transactions while it runs.
	beginLocked(rd *reading) intake
	// load reads a batch of the plan's results in a snapshot. It is called on the strategy of the
	// first, and reaches the state of each result through its reading.
	load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error
	// install replaces the window by the result of a read, and ends the read.
	install(en *Entry, res *result)
	// advance brings the window of a finished read up to the feed, before anybody sees it. If it
	// cannot be shown, advance returns nil, and has ended the read and asked for another.
	advance(en *Entry, w *entryWindow, res *result, bound *query.Bound) (*entryWindow, gaps)
	// readEndedLocked is called when a read has been installed.
	readEndedLocked()
}

// planKind names the strategy by which the results of a plan read their own rows.
type planKind uint8

const (
	plainPlan planKind = iota
	evaluatedPlan
	delegatedPlan
	dependentPlan
	aggregatedPlan
)

func kindOf(q *query.Query) planKind {
	switch {
	case q.Aggregation() != nil:
		return aggregatedPlan
	case len(q.InnerTables()) > 0, q.Clock != nil, q.Search != nil && !q.Evaluable():
		return dependentPlan
	case q.Class == query.Rerun, !q.ExactFilter():
		return evaluatedPlan
	}
	return plainPlan
}

// hasInnerRows reports whether the strategy is built on [dependent].
func (k planKind) hasInnerRows() bool { return k == dependentPlan || k == aggregatedPlan }

// strategy returns the kind's strategy. Those without inner rows ignore the state.
func (k planKind) strategy(state *dependent) strategy {
	switch k {
	case evaluatedPlan:
		return evaluated{}
	case delegatedPlan:
		return delegated{}
	case dependentPlan:
		return state
	case aggregatedPlan:
		return aggregated{state}
	}
	return plain{}
}

// open returns the strategy of a new entry, which nobody else has yet.
func (p *plan) open(en *Entry) strategy {
	if !p.kind.hasInnerRows() {
		return p.kind.strategy(nil)
	}
	en.pausing = &pausing{}
	state := &dependent{en: en}
	if p.sharing == nil {
		return p.kind.strategy(state)
	}
	return gated{p.kind.strategy(state), &viewer{en: en, inner: state}}
}

// reopen returns the strategy of an entry whose plan p replaces, with the state of its previous
// one. ok is false if that state does not fit, as when a view begins to read a table.
func (p *plan) reopen(previous strategy) (next strategy, ok bool) {
	private := p.kind.hasInnerRows() && p.sharing == nil
	switch previous := previous.(type) {
	case gated:
		return gated{p.kind.strategy(previous.viewer.inner), previous.viewer}, p.sharing != nil
	case aggregated:
		return p.kind.strategy(previous.dependent), private
	case *dependent:
		return p.kind.strategy(previous), private
	}
	return p.kind.strategy(nil), !p.kind.hasInnerRows()
}

// outcome is what a job needs.
type outcome uint8

const (
	outcomeApply    outcome = iota // memory has decided it
	outcomeEvaluate                // the database has to filter or sort the changed rows
	outcomeFetch                   // some groups of includes have to be read
	outcomeReread                  // the whole result has to be read
)

// gaps is the set of reasons for which rows of a job stay as they were until the next read.
type gaps uint8

const (
	gapPolicy gaps = 1 << iota // the policy could not decide about a row
	gapCells                   // too few cells of a row are known
)

func (g gaps) has(reason gaps) bool { return g&reason != 0 }
