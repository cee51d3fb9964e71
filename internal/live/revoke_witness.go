package live

import (
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// witness is an entry that may prove, without a read, that its actor can still see a row.
//
// Take a task that moves from project 1 to project 2. The list of project 1 knows only the
// membership in its own project, so to it the move looks like a revocation. If the same client has
// the list of project 2 under the same rules, that list knows better, even while it waits for the
// task's includes. It either has the inner rows that decide the rule, or shows another row that the
// rule cannot tell from this one.
type witness struct{ en *Entry }

// revocationOf describes a risk of an entry for its subscribers.
func revocationOf(en *Entry, r risk, latest uint64) Revocation {
	v := Revocation{Result: en, Latest: latest}
	if r.scope != movedRows {
		return v
	}
	q := en.Query()
	passPolicy := sync.OnceValue(func() bool {
		return !slices.ContainsFunc(r.rewritten, func(p PolicyRow) bool { return !policyAllows(en, p) })
	})
	v.RefutedBy = func(results []*Entry) bool {
		for _, ch := range r.moved {
			if !slices.ContainsFunc(results, func(other *Entry) bool { return witness{other}.sees(q, ch) }) {
				return false
			}
		}
		return passPolicy()
	}
	return v
}

// policyAllows neither counts nor logs a failure, because the row is no longer in the result.
func policyAllows(en *Entry, p PolicyRow) bool {
	visible, err := en.askPolicy(p)
	return visible && err == nil
}

// hasRulesOf reports whether a query shows only rows that the rules of another allow.
func hasRulesOf(q, other *query.Query) bool {
	own, wanted := &q.Definition, &other.Definition
	sameEntity := own.Entity == wanted.Entity && own.EntityVisible == wanted.EntityVisible && q.Role == other.Role
	return sameEntity && (wanted.Visible == "" || own.Visible == wanted.Visible)
}

// sees reports whether the rules of a query are known to allow the new row of a change.
func (w witness) sees(ruled *query.Query, ch feed.Change) bool {
	q := w.en.Query()
	if q.Definition.Derived() || q.Table.Identity() != ch.Table.Identity() || !hasRulesOf(q, ruled) {
		return false
	}
	order, fits := layout.Of(q.Table, ch.Table)
	if !fits {
		return false
	}
	now := order.Apply(ch.New)
	return w.allows(q.Table, now) || w.showsEqual(q.Table, now)
}

// isReliableLocked reports whether the entry has missed nothing that may revoke its own rows.
func (w witness) isReliableLocked(t *row.Table) bool {
	en := w.en
	if en.dead.Load() || en.Stale() || en.read.lost || en.plan.q.Table != t || en.plan.rules.unknown || en.plan.periodic() {
		return false
	}
	if missed := en.late.missed; missed != nil {
		return missed.risk.scope < anyRow
	}
	return !en.read.blocked()
}

// allows evaluates the rules. Those of a viewer are divided between its gate and its shared entry.
func (w witness) allows(t *row.Table, r row.Row) bool {
	all := &w.en.e.dependents
	all.mu.Lock()
	defer all.mu.Unlock()
	allowed, shared := w.allowsOwnPartLocked(t, r)
	if allowed && shared != nil {
		allowed, _ = witness{shared}.allowsOwnPartLocked(t, r)
	}
	return allowed
}

// allowsOwnPartLocked also returns the entry that has the rest of the rules, if any. The caller
// holds the lock of the dependents.
func (w witness) allowsOwnPartLocked(t *row.Table, r row.Row) (allowed bool, rest *Entry) {
	en := w.en
	en.mu.Lock()
	defer en.mu.Unlock()
	q := en.plan.q
	if !w.isReliableLocked(t) || q.Role != "" || !r.Complete(q.Filter) {
		return false, nil
	}
	sets := en.bound.NewSets()
	switch kind := en.strategy().(type) {
	case gated:
		v := kind.viewer
		if !v.following || v.inner.gate == nil || v.shared == nil {
			return false, nil
		}
		return v.inner.gate.Tracker.Sets().Match(r) == query.True, v.shared.en
	case *dependent:
		// An outdated tracker lacks the rows that a new row leads to, which a negation would need.
		denies := slices.ContainsFunc(en.plan.rules.tables, func(input query.RuleInput) bool { return input.Denies })
		if kind.tracker == nil || denies && kind.changed {
			break
		}
		sets = kind.tracker.Sets()
		if en.chosen != nil && en.chosen.chooser.plan == en.plan {
			return en.chosen.chooser.provesLocked(sets, r), nil
		}
	}
	return sets.Query() == q && sets.Allows(r), nil
}

// provesLocked reports whether the store has proofs by which a row belongs to the list of some own
// rows.
func (c *chooser) provesLocked(own *query.Sets, r row.Row) (proved bool) {
	c.e.dependents.includes.Prove(c.plan.proved.Includes, r, func(e *query.Evidence) {
		own.Evidence = e
		proved = own.Match(r) == query.True
	})
	return proved
}

// showsEqual reports whether the entry shows a row with the same values in all that the rules read.
func (w witness) showsEqual(t *row.Table, r row.Row) bool {
	en := w.en
	en.mu.Lock()
	defer en.mu.Unlock()
	// A viewer cannot tell what its shared entry has missed.
	if !w.isReliableLocked(t) || en.plan.sharing != nil || en.plan.q.Clock != nil {
		return false
	}
	rules := en.plan.rules
	isEqual := func(s window.Slot) bool {
		return !slices.ContainsFunc(rules.tables, func(input query.RuleInput) bool {
			return input.Subject && (!rules.holds(s.Image.Row, input.Columns) || input.Columns.Differs(s.Image.Row, r))
		})
	}
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if en.win == nil || en.win.Query != en.plan.q || !slices.ContainsFunc(en.win.Slots[:en.win.Shown()], isEqual) {
		return false
	}
	en.late.testified = true
	return true
}
