package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/choice"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// This file has what a worker does for totals whose rule has proofs. Their [counter] only says
// which rows may concern them, so each decides these by its actor's own rows.

// answers returns what the counter has given to a job, in the order of the counts.
func (j *job) answers() []*choice.Answer {
	if j.hit.kind != hitCounted {
		return nil
	}
	all := []*choice.Answer{j.hit.answer}
	for _, h := range j.more {
		all = append(all, h.answer)
	}
	return all
}

func isPending(a *choice.Answer) bool { return !isClosed(a.Ready) }

// mayUncount reports whether a job of totals may take away a row because of its rule.
func (j *job) mayUncount() bool {
	mayRevoke := func(d *choice.Delta) bool { return d.MayRevoke }
	return slices.ContainsFunc(j.answers(), func(a *choice.Answer) bool {
		return !isPending(a) && slices.ContainsFunc(a.Deltas, mayRevoke)
	})
}

// riskOfAnswers returns the access that a job with ready answers may take away. A row that has only
// moved, such as a task to another project, revokes nothing from a client that has a [witness].
func (j *job) riskOfAnswers(counted *row.Table) (all risk) {
	for _, a := range j.answers() {
		for _, d := range a.Deltas {
			switch {
			case !d.MayRevoke:
			case d.SameProofs && d.New.Row != nil:
				all.add(risk{moved: []feed.Change{{Table: counted, Op: feed.Update, New: d.New.Row}}})
			default:
				return risk{scope: anyRow}
			}
		}
	}
	return all
}

// decideCounted is [aggregated.decide] for a job with answers.
func (kind aggregated) decideCounted(
	w *entryWindow, j job, touches []window.Touch,
) ([]window.Touch, outcome) {
	if slices.ContainsFunc(j.answers(), isPending) {
		kind.fetch.found = noGroups
		return nil, outcomeFetch
	}
	kind.fetch.rounds = 0
	if w.totals == nil {
		return nil, outcomeReread
	}
	var changes sourceChanges
	for _, a := range j.answers() {
		for _, d := range a.Deltas {
			if changes.addDelta(w, d) {
				continue
			}
			if d.Old.Partial || d.New.Partial {
				kind.fallBack()
			}
			return nil, outcomeReread
		}
	}
	touches, needs := kind.apply(w, changes, touches)
	if needs == outcomeApply && len(touches) > 0 && j.mayUncount() {
		kind.en.logMu.Lock()
		defer kind.en.logMu.Unlock()
		kind.en.forgetLocked() // A client that resumes must not be sent totals of what is now hidden.
	}
	return touches, needs
}

// addDelta adds the versions of a row that count. It reports whether memory could decide that.
func (c *sourceChanges) addDelta(w *entryWindow, d *choice.Delta) bool {
	before, after := w.matchesProved(d.Old), w.matchesProved(d.New)
	if before == query.True && after == query.True && slices.Equal(d.Old.Row, d.New.Row) {
		return true
	}
	return c.add(w, hitRemoved, d.Old.Row, before) && c.add(w, hitAdded, d.New.Row, after)
}

// matchesProved says whether a version of a counted row meets the query's conditions and its rule.
func (w *entryWindow) matchesProved(v choice.Version) query.Truth {
	if v.Row == nil {
		return query.False
	}
	w.sets.Evidence = v.Proofs
	defer func() { w.sets.Evidence = nil }()
	return w.sets.Match(v.Row)
}
