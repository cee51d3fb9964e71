package live

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/verify"
	"github.com/tidewire/tidewire/internal/query"
)

// verifier keeps the bound on revocations during an [overload]. It passes over all results at the
// pace at which another outage would reread them, but reads only the rows of their rules.
type verifier struct {
	e *Engine

	// Of the present pass.
	began   int64
	entries []*Entry // those that it has not reached
	cells   *nest.Verification
}

func (v *verifier) run(ctx context.Context) {
	e := v.e
	if e.opts.StaleAfter <= 0 {
		return
	}
	tick := time.NewTicker(e.opts.StaleAfter / watchSteps)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if !e.outage.overload.active.Load() {
			*v = verifier{e: e}
			continue
		}
		e.expire(true) // Nobody sees what a lingering entry applies.
		if len(v.entries) == 0 && e.now()-v.began >= int64(e.opts.StaleAfter/2) {
			v.beginPass()
		}
		if len(v.entries) > 0 {
			v.step(ctx)
		}
	}
}

func (v *verifier) beginPass() {
	e := v.e
	v.began = e.now()
	e.dependents.mu.Lock()
	defer e.dependents.mu.Unlock()
	v.cells = e.dependents.includes.NewVerification()
	e.mu.Lock()
	defer e.mu.Unlock()
	v.entries = e.everyEntryLocked()
}

// step verifies the next results and includes, and has the suspects read.
func (v *verifier) step(ctx context.Context) {
	e, d := v.e, &v.e.dependents
	var facts verify.Batch
	taken := min(len(v.entries), rereadsPerStep)
	d.mu.Lock()
	v.cells.Step(&facts, (len(v.entries)+taken-1)/taken)
	for _, en := range v.entries[:taken] {
		v.collectLocked(en, &facts)
	}
	d.mu.Unlock()
	v.entries = v.entries[taken:]

	v.load(ctx, &facts)
	d.mu.Lock()
	owners := nest.Owners(facts.Suspects)
	d.mu.Unlock()
	e.reads.hold(1)
	defer e.reads.hold(-1)
	for _, owner := range owners {
		switch owner := owner.(type) {
		case *Entry:
			bypassFeed(owner)
		case *dependent:
			bypassFeed(owner.en)
		case pinner:
			bypassFeed(owner.en)
		}
	}
}

// load gives up on a read that would delay the other steps, as one behind a lock would.
func (v *verifier) load(ctx context.Context, facts *verify.Batch) {
	if facts.Empty() {
		return
	}
	e := v.e
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout/10)
	defer cancel()
	if err := e.opts.Database.Read(ctx, func(s feed.Snapshot) error { return facts.Load(ctx, s) }); err != nil {
		e.log.Debug("verifying access failed; rereading the results instead", "error", err)
		facts.GiveUp()
	}
	e.stats.selects.Add(uint64(facts.Statements))
	e.stats.rowsRead.Add(uint64(facts.Rows))
}

// bypassFeed has a result read. The viewers of a shared one read their own.
func bypassFeed(en *Entry) {
	shared, isShared := en.outlet.(*sharedResult)
	if !isShared {
		en.refresh()
		return
	}
	for _, v := range shared.list() {
		v.en.refresh()
	}
}

// collectLocked adds what the access to an entry depends on, apart from its includes. The caller
// holds the lock of the dependents.
func (v *verifier) collectLocked(en *Entry, facts *verify.Batch) {
	en.mu.Lock()
	defer en.mu.Unlock()
	p, inner := en.plan, innerStateOf(en.strategy())
	if en.dead.Load() || en.ready != nil && en.ident.t.isShared() {
		return
	}
	if v.e.outage.overload.isBypassing(en) || !isVerifiableLocked(en, inner) {
		facts.Suspects = append(facts.Suspects, en)
		return
	}
	if !p.restricted && len(p.q.ActorParams()) == 0 {
		return
	}
	if inner != nil {
		for _, t := range trackersOf(inner.tracker, inner.checks) {
			t.Verify(facts)
		}
	}
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if w := en.win; w != nil && !w.borrowed && !w.Query.Definition.Derived() && verify.CanHideItself(w.Query) {
		for _, s := range w.Slots {
			facts.Shown(en, w.Query, s.Image.Row)
		}
	}
}

// isVerifiableLocked reports whether the rows in memory decide the access to an entry, and whether
// the entry has revoked all that the feed has told it. The caller holds its mu.
func isVerifiableLocked(en *Entry, inner *dependent) bool {
	p := en.plan
	switch {
	case p.delegation != nil, p.t.policy != nil, p.t.priority != foreground, en.read.detached, en.read.lost:
		return false
	case inner == nil || en.read.intake != dropping:
		return true
	case inner.gate != nil: // A viewer that waits misses the revocations of its shared entry.
		return false
	}
	return !p.isRevocable() || !p.readsClock() && revokesInMemory(p.q)
}

// revokesInMemory reports whether a result needs no read to remove what its inner rows deny.
func revokesInMemory(q *query.Query) bool {
	isNegated := func(w *query.Watch) bool { return w.Query.Negated }
	needsRead := func(n *query.Nested) bool { return !revokesInMemory(n.Query) }
	return q.Class != query.Rerun && !slices.ContainsFunc(q.Watches(), isNegated) && !slices.ContainsFunc(q.Nested, needsRead)
}

// innerStateOf returns nil for a strategy without inner rows.
func innerStateOf(kind strategy) *dependent {
	switch kind := kind.(type) {
	case gated:
		return kind.viewer.inner
	case aggregated:
		return kind.dependent
	case *dependent:
		return kind
	}
	return nil
}
