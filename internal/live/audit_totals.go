package live

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/live/window"
)

// Totals are audited by a control: a second, hidden entry with the same query and input. It is read
// like any other and then follows the feed, while the audited entry goes on serving its holders.
// Whenever both have applied all their jobs, they stand at the same commit and must be equal.

const (
	// maxTotalAudits bounds the entries whose totals one round audits.
	maxTotalAudits = 16
	// An audit looks for a moment in which both entries are idle up to maxComparisons times, with
	// comparisonPause in between.
	maxComparisons  = 200
	comparisonPause = 5 * time.Millisecond
)

// totalsAuditor audits the entries of the [aggregated] strategy. One goroutine uses it.
type totalsAuditor struct {
	e       *Engine
	audited map[*Entry]int64 // when each was last audited, on the engine's clock
}

// round audits the entries that are due.
func (a *totalsAuditor) round(ctx context.Context) {
	maps.DeleteFunc(a.audited, func(en *Entry, _ int64) bool { return en.dead.Load() })
	due, began := a.due(), time.Now()
	for _, en := range due[:min(len(due), maxTotalAudits)] {
		a.audited[en] = a.e.now()
		a.e.auditTotals(ctx, en)
		if ctx.Err() != nil || a.e.auditedEnough(began) {
			return
		}
	}
}

// due returns the entries that have been neither read nor audited for auditRounds, the oldest
// first.
func (a *totalsAuditor) due() []*Entry {
	e := a.e
	e.mu.Lock()
	all := e.everyEntryLocked()
	e.mu.Unlock()
	checked := map[*Entry]int64{}
	for _, en := range all {
		en.mu.Lock()
		at := max(en.read.began, a.audited[en])
		if en.keepsTotalsLocked() && time.Duration(e.now()-at)/auditRounds >= e.opts.Audit {
			checked[en] = at
		}
		en.mu.Unlock()
	}
	return slices.SortedFunc(maps.Keys(checked), func(x, y *Entry) int { return cmp.Compare(checked[x], checked[y]) })
}

// keepsTotalsLocked reports whether somebody uses totals of the entry that only writes can change.
// Those of a viewer belong to its shared entry.
func (en *Entry) keepsTotalsLocked() bool {
	p := en.plan
	changesByItself := p.q.Definition.Every > 0 || p.q.Audited() || p.readsClock()
	return p.kind == aggregatedPlan && p.sharing == nil && !changesByItself && en.ready == nil && en.inUseLocked()
}

// auditTotals compares an entry with a control, and has it read again if they differ.
func (e *Engine) auditTotals(ctx context.Context, en *Entry) {
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	outages := e.stats.outages.Load()
	if e.outage.active.Load() {
		return
	}
	e.stats.audits.Add(1)
	control, ready := e.openControl(en)
	defer e.fail(control, ErrStopped)
	select {
	case <-ready:
	case <-ctx.Done():
		return
	}
	verdict := e.compareTotals(en, control)
	for n := 1; verdict == totalsBusy && n < maxComparisons && ctx.Err() == nil; n++ {
		time.Sleep(comparisonPause)
		verdict = e.compareTotals(en, control)
	}
	// A read during an outage is shown although the feed has not reached it.
	if verdict != totalsDiffer || e.outage.active.Load() || e.stats.outages.Load() != outages {
		return
	}
	e.stats.differences.Add(1)
	en.distrustMemory()
	en.stall(false)
	e.log.Warn("totals differed from the database, and are read again", "query", en.ident.t.def.Name)
}

// openControl returns a control of an entry, and a channel that is closed when it has been read or
// has ended.
func (e *Engine) openControl(en *Entry) (*Entry, <-chan struct{}) {
	en.mu.Lock()
	p, bound, guarded := en.plan, en.bound, en.guarded
	en.mu.Unlock()
	control := e.newEntry(en.ident, p, bound)
	control.outlet = nobody{}
	control.guarded = guarded
	control.distrustMemory()
	ready := control.ready
	e.file(control, 0, func(*table) bool { return en.place >= 0 && en.plan == p && p.sharing == nil })
	return control, ready
}

// distrustMemory makes the next read of an entry with totals borrow no inner rows, which may be the
// cause of a difference.
func (en *Entry) distrustMemory() {
	en.mu.Lock()
	defer en.mu.Unlock()
	if s, ok := en.strategy().(aggregated); ok {
		s.readsAllGroups = true
	}
}

// nobody is the outlet of a control.
type nobody struct{}

func (nobody) publish(*Entry, Frame, *group) {}

func (nobody) keep(*Entry, *group) {}

func (nobody) restart(*Entry, bool) {}

func (nobody) fail(en *Entry, err error) { en.bury(err) }

func (nobody) watched() bool { return false }

// totalsVerdict is the outcome of one comparison.
type totalsVerdict uint8

const (
	totalsAgree totalsVerdict = iota
	totalsDiffer
	totalsBusy // an entry has jobs or a read, so the two may stand at different commits
	totalsGone // an entry has ended, or has another plan
)

func (e *Engine) compareTotals(en, control *Entry) totalsVerdict {
	e.dependents.mu.Lock() // No commit begins meanwhile.
	defer e.dependents.mu.Unlock()
	en.mu.Lock()
	defer en.mu.Unlock()
	control.mu.Lock()
	defer control.mu.Unlock()
	switch {
	case en.dead.Load() || control.dead.Load() || en.plan != control.plan:
		return totalsGone
	case !en.hasIdleTotalsLocked() || !control.hasIdleTotalsLocked():
		return totalsBusy
	case sameTotals(en.win, control.win):
		return totalsAgree
	}
	return totalsDiffer
}

// hasIdleTotalsLocked reports whether the entry's totals include every commit that has reached it.
// No worker has its window then. The caller also holds the lock of the dependents.
func (en *Entry) hasIdleTotalsLocked() bool {
	idle := !en.scheduled && len(en.jobs) == 0 && en.read.phase == readNone && !en.read.blocked()
	if s, ok := en.strategy().(aggregated); ok && s.counted.isBehindLocked() {
		return false
	}
	return idle && !en.plan.table.broken.Load() && en.win != nil && en.win.totals != nil
}

// sameTotals reports whether two windows can both be right. Those with a limit may keep different
// groups behind the ones that they show.
func sameTotals(a, b *entryWindow) bool {
	sameGroup := func(x, y window.Slot) bool { return x.Image.Key == y.Image.Key }
	grouped := len(a.Query.Aggregation().Plan.GroupBy) > 0 // Otherwise the values are the key.
	if grouped && !slices.EqualFunc(a.Slots[:a.Shown()], b.Slots[:b.Shown()], sameGroup) {
		return false
	}
	return a.totals.Agree(b.totals.Totals, !a.totals.partial && !b.totals.partial)
}
