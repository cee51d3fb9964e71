package live

import (
	"context"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
)

// strategy is how the results of one plan are kept up to date. An [Entry] owns the queue, the
// window and the frames, and asks its plan's strategy for everything that depends on the kind of
// query. There are six: [plain], [evaluated], [dependent], [aggregated], [gated] and [delegated].
//
// Every strategy keeps two invariants. A job is applied whole or not at all, so a window is always
// a state of the database. A job that is not applied is covered by a read that begins later.
//
// A strategy has no state of its own. Methods that end in Locked are called with the entry's mu
// held, except fileLocked, which is called with the table's.
type strategy interface {
	// open prepares a new entry, which nobody else has yet. end releases what the entry holds.
	open(en *Entry)
	end(en *Entry)
	// fileLocked adds an entry to its table's index, so that changes reach it.
	fileLocked(t *table, en *Entry)

	// decide says what a job needs. touches and missing come from [Entry.touches]. If the outcome
	// is outcomeApply, the window takes the touches that decide returns.
	decide(en *Entry, w *window, j job, touches []touch, missing gaps) ([]touch, outcome)
	// missLocked receives the jobs that the entry drops in favor of a read.
	missLocked(en *Entry, jobs ...job)
	// rereadAtLocked returns the earliest time for that read, on the engine's clock.
	rereadAtLocked(en *Entry) int64
	// refill is called when few rows are left behind the end of the window.
	refill(en *Entry)
	// revokeLocked returns a window to publish ahead of that read, or nil.
	revokeLocked(en *Entry) *window

	// beginLocked prepares a reading, and says what happens to transactions while it runs.
	beginLocked(rd *reading) intake
	// load reads a batch of the plan's results in a snapshot.
	load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error
	// install replaces the window by the result of a read, and ends the read.
	install(en *Entry, res *result)
	// advance brings the window of a finished read up to the feed, before anybody sees it. If it
	// cannot be shown, advance returns nil, and has ended the read and asked for another.
	advance(en *Entry, w *window, res *result, bound *query.Bound) (*window, gaps)
	// awaitCurrent returns when a new holder may be given the entry.
	awaitCurrent(ctx context.Context, en *Entry) error

	// reversible reports whether the changes of the plan's own table are enough to reconstruct
	// earlier states of a window, as [Entry.Delta] does.
	reversible() bool
}

// strategyOf chooses the strategy of a compiled query.
func strategyOf(q *query.Query) strategy {
	switch {
	case q.Aggregation() != nil:
		return aggregated{}
	case len(q.InnerTables()) > 0, plans.Of(q).Clock != nil:
		return dependent{}
	case q.Class == query.Rerun:
		return evaluated{}
	}
	return plain{}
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
