package live

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/live/nest"
)

// These bound the snapshots that one round takes for the includes that were presumed empty, and for
// those that have not been read for long.
const (
	maxPresumedAudits = 16
	maxIncludeAudits  = 4
)

// auditIncludes is one round of the comparison of includes with the database: see [nest.Audit].
func (e *Engine) auditIncludes(ctx context.Context) {
	d := &e.dependents
	d.mu.Lock()
	d.includes.NextRound()
	d.mu.Unlock()
	e.auditCells(ctx, maxPresumedAudits, d.includes.AuditPresumed)
	e.auditCells(ctx, maxIncludeAudits, func() *nest.Audit { return d.includes.AuditOldest(auditRounds) })
}

// auditCells runs the audits that next returns, one at a time.
func (e *Engine) auditCells(ctx context.Context, most int, next func() *nest.Audit) {
	d := &e.dependents
	began := time.Now()
	for range most {
		c := &cut{}
		d.mu.Lock()
		a := next()
		if a != nil {
			d.cuts = append(d.cuts, c)
		}
		d.mu.Unlock()
		if a == nil {
			return
		}
		draft, err := e.readAudit(ctx, a)
		if err != nil && ctx.Err() == nil {
			e.failures.Warn("auditing includes failed; they are audited later", "error", err)
		}
		for where, cells := range e.endAudit(a, c, draft) {
			e.log.Warn("an include differed from the database, and is read again", "query", where.Query, "include", where.Include, "parents", cells)
		}
		if err != nil || e.auditedEnough(began) {
			return
		}
	}
}

// readAudit returns the draft of an audit once the feed has passed its snapshot.
func (e *Engine) readAudit(ctx context.Context, a *nest.Audit) (*nest.Draft, error) {
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	e.stats.audits.Add(1)
	draft := nest.NewDraft(e.nestLimits())
	if err := e.opts.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.NeverButLater}), func(s feed.Snapshot) error { return a.Load(ctx, s, draft) }); err != nil {
		return nil, err
	}
	if err := e.catchUpOrOutage(ctx); err != nil {
		return nil, err
	}
	return draft, nil
}

// endAudit compares a draft with the store, and tells the entries whose includes differ. The draft
// is nil if the read has failed.
func (e *Engine) endAudit(a *nest.Audit, c *cut, draft *nest.Draft) map[nest.Difference]int {
	d := &e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	d.removeCutLocked(c)
	if draft == nil || !c.complete() {
		d.includes.Abandon(a)
		return nil
	}
	found, leases := d.includes.Compare(draft, c.kept)
	for _, cells := range found {
		e.stats.differences.Add(uint64(cells))
	}
	e.dispatchLocked(nil, nil, takeUpdates(leases, nil, nil))
	return found
}
