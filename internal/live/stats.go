package live

import (
	"sync/atomic"
	"time"
)

// Stats are counted since the engine was made, except for those that say now.
type Stats struct {
	Entries   int   // now: all entries
	Shared    int   // now: results that entries share behind their gates, not counted in Entries
	Lingering int   // now: about how many of Entries linger
	Pending   int   // now: transactions that wait for a worker, counted once for each entry
	Retained  int64 // now: bytes of patches and encoded snapshots
	// Bytes estimates the memory of all entries now, and Limit is [Options.LiveBytes].
	Bytes, Limit int64
	// Related estimates the bytes that includes, totals and inner rows take now, and RelatedLimit
	// is [Options.RelatedBytes].
	Related, RelatedLimit int64
	// Outage says that the feed is down or behind now: see [Options.StaleAfter].
	Outage bool
	// Overloaded says that the cause of the outage is the engine itself, which is too slow.
	Overloaded bool

	Transactions uint64
	Changes      uint64 // of tables that queries read
	Candidates   uint64 // entries that the index named for a change
	Affected     uint64 // entries that received a transaction
	Patches      uint64
	PartialRows  uint64 // changes that lacked cells which the index reads
	Partial      uint64 // entries read again for such a change
	Held         uint64 // how often the feed waited for the workers

	Reads       uint64 // snapshots of the database
	Selects     uint64 // statements in them; one may read many entries
	RowsRead    uint64 // rows that these statements returned
	Evaluations uint64 // statements that filtered or sorted changed rows in place of a read
	ReadErrors  uint64
	Overflows   uint64 // entries read again because too many transactions came during a read
	Resets      uint64
	Outages     uint64
	Probes      uint64 // of the feed, for [Engine.CatchUp]
	Refused     uint64 // calls of Acquire beyond MaxEntries
	OverBudget  uint64 // entries that were refused with ErrBudget
	Failed      uint64 // entries that ended with an error

	Denied       uint64 // rows that policies hid
	PolicyErrors uint64
	WatchMisses  uint64 // see [QueryInfo]

	Audits      uint64 // background reads that compared includes or totals with the database
	Differences uint64 // includes of one parent, and totals, that these found wrong
}

type counters struct {
	rowsRead, evaluations, watchMisses, outages, overBudget, audits, differences atomic.Uint64

	transactions, changes, candidates, affected, patches, partialRows, partial, held             atomic.Uint64
	reads, selects, readErrors, overflows, resets, refused, failed, denied, policyErrors, probes atomic.Uint64
}

// Stats returns the engine's figures.
func (e *Engine) Stats() Stats {
	c := &e.stats
	e.mu.Lock()
	entries, lingering := len(e.entries)-e.rowChecks.pool.size, len(e.pool.lingerers)
	shared := 0
	for id := range e.shared {
		if id.t.pool == &e.pool {
			shared++
		}
	}
	e.mu.Unlock()
	return Stats{
		Entries: entries, Shared: shared, Lingering: lingering, Pending: int(e.pending.Load()), Retained: e.retained.Load(),
		Bytes: e.liveBytes(), Limit: int64(e.opts.LiveBytes),
		Related: e.related.Bytes(), RelatedLimit: int64(e.opts.RelatedBytes), OverBudget: c.overBudget.Load(),
		Audits: c.audits.Load(), Differences: c.differences.Load(),
		Outage: e.outage.active.Load(), Overloaded: e.outage.overload.active.Load(), Outages: c.outages.Load(),
		Transactions: c.transactions.Load(), Changes: c.changes.Load(), Candidates: c.candidates.Load(), Affected: c.affected.Load(), Patches: c.patches.Load(),
		PartialRows: c.partialRows.Load(), Partial: c.partial.Load(), Held: c.held.Load(),
		Reads: c.reads.Load(), Selects: c.selects.Load(), Probes: c.probes.Load(), ReadErrors: c.readErrors.Load(), Overflows: c.overflows.Load(), Resets: c.resets.Load(),
		RowsRead: c.rowsRead.Load(), Evaluations: c.evaluations.Load(), WatchMisses: c.watchMisses.Load(),
		Refused: c.refused.Load(), Failed: c.failed.Load(), Denied: c.denied.Load(), PolicyErrors: c.policyErrors.Load(),
	}
}

// readCost is what the reads of one query have taken.
type readCost struct {
	reads, time atomic.Uint64
	opened      atomic.Uint64 // the callers of Acquire who have waited for first rows, and got them
}

// timed accounts for a batch whose read began at a time.
func (e *Engine) timed(b *readBatch, began time.Time) {
	tp := b.plan().t
	tp.cost.reads.Add(uint64(len(b.questions)))
	tp.cost.time.Add(uint64(time.Since(began)))
	if e.opts.Timed != nil && !tp.unreported {
		e.opts.Timed(tp.def.Name, began)
	}
}
