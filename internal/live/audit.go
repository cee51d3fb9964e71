package live

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// auditRounds is the number of audits within which every result is read.
const auditRounds = 60

// auditRestFactor is how many times the duration of a round of comparisons passes before the next.
const auditRestFactor = 20

// runAudits compares results with the database until ctx ends. It rereads those that rely on a
// declared watch: if one differs although no change reached it, its watch is too narrow.
func (e *Engine) runAudits(ctx context.Context) {
	if e.opts.Audit < 0 {
		return
	}
	var comparisons sync.WaitGroup
	defer comparisons.Wait()
	totals := &totalsAuditor{e: e, audited: map[*Entry]int64{}}
	comparisons.Go(func() { e.runRounds(ctx, totals.round) })
	comparisons.Go(func() { e.runRounds(ctx, e.auditIncludes) })
	comparisons.Go(func() { sweep{e}.run(ctx) })
	tick := time.NewTicker(e.opts.Audit)
	defer tick.Stop()
	checked := ""
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for _, entries := range e.auditable() {
			e.audit(entries)
		}
		if version := e.declared.schema.Version(ctx, e.opts.Database, 0); version != checked {
			checked = version
			e.checkSilentMigrations()
		}
	}
}

// runRounds runs rounds of comparisons until ctx ends. Slow ones become rare, so that they keep a
// connection busy for a small part of the time. Without a feed, nothing can be compared.
func (e *Engine) runRounds(ctx context.Context, round func(context.Context)) {
	timer := time.NewTimer(e.opts.Audit)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if !e.outage.active.Load() {
			round(ctx)
		}
		timer.Reset(max(e.opts.Audit, auditRestFactor*time.Since(began)))
	}
}

// auditedEnough reports whether the comparisons that began at a time have used their share of it.
func (e *Engine) auditedEnough(began time.Time) bool {
	return auditRestFactor*time.Since(began) > e.opts.Audit
}

// checkSilentMigrations has the tables described again whose plans rely on what the feed does not
// report: foreign keys, indexes, and the views and functions of handwritten SQL.
func (e *Engine) checkSilentMigrations() {
	e.mu.Lock()
	tables := slices.Collect(maps.Values(e.tables))
	e.mu.Unlock()
	for _, t := range tables {
		t.mu.Lock()
		isDue := slices.ContainsFunc(slices.Collect(maps.Values(t.plans)), func(p *plan) bool {
			return p.hasStatements() || p.reliesOnForeignKeys() || p.reliesOnIndexes()
		})
		t.mu.Unlock()
		if isDue {
			e.checkTable(t)
		}
	}
}

func (e *Engine) auditable() map[*template][]*Entry {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := map[*template][]*Entry{}
	for _, en := range e.everyEntryLocked() {
		if tp := en.ident.t; en.audited() {
			all[tp] = append(all[tp], en)
		}
	}
	return all
}

// audited reports whether the entry's watches may miss changes, and no interval makes up for that.
func (en *Entry) audited() bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.plan.kind.hasInnerRows() && en.plan.q.Definition.Every == 0 && en.plan.q.Audited()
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
			en.strategy().auditLocked()
			e.reads.requestLocked(en, 0)
		}
		en.mu.Unlock()
	}
}

func (e *Engine) reportMiss(tp *template) {
	tp = cmp.Or(tp.whole, tp)
	if tp.form != nil {
		tp = tp.form.of
	}
	e.stats.watchMisses.Add(1)
	tp.watchMisses.Add(1)
	e.log.Warn("a result changed without a watched change; widen the watch, or make the order unique", "query", tp.def.Name)
}
