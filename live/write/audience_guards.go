package write

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/db/exposure"
)

// guardQuestion is the guard of a query with an input.
type guardQuestion struct {
	query *exposure.Query
	input string
}

const (
	// maxPendingGuards bounds the questions to guards after a transaction. Others add no columns.
	maxPendingGuards = 16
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
	defer func() {
		if p := recover(); p != nil {
			q.Report(fmt.Errorf("its guard panicked: %v", p))
			verdict = exposure.Undecided
		}
		a.verdicts[question] = verdict
	}()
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

// askPending asks the postponed questions in order, as far as they still need an answer. A
// candidate that it skips counts as denied, so that no later transaction waits for it.
func (a *audience) askPending(ctx context.Context) {
	asked := 0
	// A backend that is down would take its full time for each further candidate.
	failing := map[*exposure.Query]bool{}
	for _, p := range a.pending {
		q, isCandidate := p.view.Query, p.input.Candidate
		switch {
		case !a.needsAnswer(p):
		case isCandidate && (failing[q] || asked == maxPendingGuards):
			a.verdicts[p.question()] = exposure.Denied
		case asked < maxPendingGuards:
			asked++
			verdict := a.ask(ctx, q, p.input)
			failing[q] = failing[q] || isCandidate && verdict == exposure.Undecided
		}
	}
}
