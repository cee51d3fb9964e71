package live

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// auditRounds is the number of audits within which every result is read.
const auditRounds = 60

// runAudits rereads results that rely on a declared watch, until ctx ends. If one differs although
// no change reached it, its watch is too narrow.
func (e *Engine) runAudits(ctx context.Context) {
	if e.opts.Audit < 0 {
		return
	}
	tick := time.NewTicker(e.opts.Audit)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for _, entries := range e.auditable() {
			e.audit(entries)
		}
	}
}

func (e *Engine) auditable() map[*template][]*Entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := map[*template][]*Entry{}
	for id, en := range e.entries {
		if p := id.t.plan.Load(); p != nil && en.inner != nil && id.t.def.Every == 0 && p.q.Audited() {
			all[id.t] = append(all[id.t], en)
		}
	}
	return all
}

// audit rereads those results of a query that were read longest ago.
func (e *Engine) audit(entries []*Entry) {
	read := make(map[*Entry]int64, len(entries))
	for _, en := range entries {
		en.mu.Lock()
		read[en] = en.read.began
		en.mu.Unlock()
	}
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(read[a], read[b]) })
	e.reads.hold(1)
	defer e.reads.hold(-1)
	for _, en := range entries[:(len(entries)+auditRounds-1)/auditRounds] {
		en.mu.Lock()
		if en.read.phase == readNone && !en.read.blocked() && !en.scheduled {
			en.inner.audit = true
			e.reads.requestLocked(en, 0)
		}
		en.mu.Unlock()
	}
}

func (e *Engine) reportMiss(tp *template) {
	e.stats.watchMisses.Add(1)
	tp.watchMisses.Add(1)
	e.log.Warn("a result changed without a watched change; widen the watch, or make the order unique", "query", tp.def.Name)
}
