package write

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/write/exposure"
)

// guardQuestion is the guard of a query with an input.
type guardQuestion struct {
	query *exposure.Query
	input string
}

const (
	// maxPendingGuards bounds the questions to guards after a transaction. Others add no columns.
	maxPendingGuards = 16
	// slowFailure ends the questions to a guard, which would take that long for each.
	slowFailure = time.Second
	// maxFailedCandidates ends the candidates for a guard whose backend may be down.
	maxFailedCandidates = 2
	// maxGuardRounds bounds how often a write begins again because it needs the answer of a guard.
	maxGuardRounds = 3
)

// errGuardsPending ends a transaction that has changed nothing, so that guards can be asked.
var errGuardsPending = errors.New("the guards of queries have to be asked first")

// pendingQuestion is an input with which a view has a subject among its rows.
type pendingQuestion struct {
	subject *subject
	view    *view
	input   exposure.RowInput
	rank    int // see [trial]
}

func (p pendingQuestion) question() guardQuestion {
	return guardQuestion{p.view.Query, string(p.input.JSON)}
}

// ask asks a guard, once for each input. One that panics has not decided.
func (a *audience) ask(ctx context.Context, q *exposure.Query, input exposure.RowInput) (verdict exposure.Verdict) {
	question := guardQuestion{q, string(input.JSON)}
	if known, asked := a.verdicts[question]; asked {
		return known
	}
	began := time.Now()
	defer func() {
		if p := recover(); p != nil {
			q.Report(fmt.Errorf("its guard panicked: %v", p))
			verdict = exposure.Undecided
		}
		a.verdicts[question] = verdict
		if verdict == exposure.Undecided && time.Since(began) >= slowFailure {
			a.stalled = append(a.stalled, q)
		}
	}()
	if slices.Contains(a.stalled, q) {
		return exposure.Undecided
	}
	if deadline, bounded := ctx.Deadline(); bounded && q.GuardMayWait() { // Most of the time is left to the write.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/4)
		defer cancel()
	}
	return q.Ask(ctx, a.call.Actor, input)
}

// needsAnswer reports whether a question is new, and could still add columns.
func (a *audience) needsAnswer(p pendingQuestion) bool {
	_, asked := a.verdicts[p.question()]
	return !asked && a.couldAdd(p.view, p.subject)
}

// askOrPostpone is ask within a transaction.
func (a *audience) askOrPostpone(ctx context.Context, p pendingQuestion) {
	switch {
	case !a.needsAnswer(p):
	case p.view.Query.GuardMayWait():
		a.pending = append(a.pending, p)
	default:
		a.ask(ctx, p.view.Query, p.input)
	}
}

// askPending asks the postponed questions, as far as they still need an answer. Inputs that rows
// give come first, and candidates have a bound of their own, so neither crowds out the other.
func (a *audience) askPending(ctx context.Context) {
	var candidates []pendingQuestion
	asked := 0
	for _, p := range mostUsefulFirst(a.pending) {
		switch {
		case p.input.Candidate:
			candidates = append(candidates, p)
		case asked < maxPendingGuards && a.needsAnswer(p):
			asked++
			a.ask(ctx, p.view.Query, p.input)
		}
	}
	a.askCandidates(ctx, candidates, maxPendingGuards)
}

// mostUsefulFirst prefers a question that serves several rows, and then the likeliest of each row.
func mostUsefulFirst(questions []pendingQuestion) []pendingQuestion {
	served := map[guardQuestion]int{}
	for _, p := range questions {
		served[p.question()]++
	}
	slices.SortStableFunc(questions, func(x, y pendingQuestion) int {
		return cmp.Or(served[y.question()]-served[x.question()], x.rank-y.rank)
	})
	return questions
}

// askCandidates asks at most a number of questions. One that it skips counts as denied, so that no
// later transaction waits for it.
func (a *audience) askCandidates(ctx context.Context, candidates []pendingQuestion, most int) {
	failures := map[*exposure.Query]int{}
	for _, p := range candidates {
		q := p.view.Query
		if !a.needsAnswer(p) {
			continue
		}
		if most == 0 || failures[q] == maxFailedCandidates {
			a.verdicts[p.question()] = exposure.Denied
			continue
		}
		most--
		if a.ask(ctx, q, p.input) == exposure.Undecided {
			failures[q]++
		}
	}
}
