package node

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// This file lets the response to a mutation ask the guard of a query.
//
// A response may show only the columns that its user could also get from some query. Take
//
//	{name: salaries, entity: employee, where: org_id = $org, guard: claims.hr_of == input.org}
//
// After Ann updates an employee of organization 7, her response has the salary only if that guard
// allows her the input {"org": 7}. Package write finds such an input from the row, and this file
// asks the guard about it.
//
// Terms:
//
//   - To expose a query is to register what it shows, and how to ask its guard.
//   - A spelling is one way to write an input, such as 7 or "7". The row gives one spelling, but
//     the guard may accept only the one that Ann's page sends, so the others are tried too.
//   - A candidate is an input that the server has made up, because no column gives its value. The
//     guard may fail on it, which counts as a denial.
//   - A control is a spelling whose value names nothing. A guard that allows it does not check
//     values in that spelling, so its consent to the real value does not count.

// expose notes what a query shows and to whom, for the responses of mutations.
func (n *Node) expose(q Query) {
	log := ratelog.New(n.writes.Logger)
	exposed := &exposure.Query{
		Definition: q.Definition, Policy: q.Policy, GuardInputs: q.GuardInputs,
		Entity: n.queries.EntityOf,
	}
	exposed.Definition.Entity = q.Entity
	exposed.Report = func(err error) {
		if errors.Is(err, context.Canceled) { // The mutation was interrupted, and has no response.
			return
		}
		log.Warn("the response of a mutation omits the columns of a query that could not be evaluated", q.Name+": "+err.Error())
	}
	guard := &access.Declared{Guard: withAnySpelling(q.Guard, exposed)}
	exposed.Ask = func(ctx context.Context, actor mutation.Actor, input exposure.RowInput) exposure.Verdict {
		ctx = context.WithValue(ctx, rowInputKey{}, input)
		asked := access.Access{Actor: access.Actor(actor), Channel: q.Name, Input: input.JSON}
		switch err := n.writes.Gate.Ask(ctx, guard, "query", asked, access.Query); {
		case err == nil:
			return exposure.Allowed
		case access.Denied(err):
			return exposure.Denied
		}
		return exposure.Undecided
	}
	exposure.Declare(&n.writes.Exposure, exposed)
}

// rowInputKey is the context key for the input that a guard is asked about.
type rowInputKey struct{}

// withAnySpelling makes a guard allow the input in its context if it allows any spelling of that.
// The gate sees one question, so it reports no failure for a spelling that was only tried.
func withAnySpelling(guard Guard, q *exposure.Query) Guard {
	if guard == nil {
		return nil
	}
	return func(ctx context.Context, a Access) error {
		input, _ := ctx.Value(rowInputKey{}).(exposure.RowInput)
		var outcome error
		if input.Candidate {
			outcome = tryInput(ctx, guard, a, input.JSON)
		} else {
			outcome = guard(ctx, a)
		}
		if outcome == nil || ctx.Err() != nil {
			return outcome
		}
		outcome = askOtherSpellings(q, input, mutation.Actor(a.Actor), outcome, func(spelling json.RawMessage) error {
			return tryInput(ctx, guard, a, spelling)
		})
		// A guard that waits for nothing has no outages, so its failure was due to the candidate.
		if outcome != nil && input.Candidate && !q.GuardMayWait() {
			return ErrDenied
		}
		return outcome
	}
}

// askOtherSpellings returns nil if the guard allows another spelling of an input. first is its
// error for the first spelling. A later denial replaces that, unless it may have been an outage.
func askOtherSpellings(q *exposure.Query, input exposure.RowInput, actor mutation.Actor, first error, ask func(json.RawMessage) error) error {
	// A guard that has denied the value must not allow it merely for failing to recognize it.
	overlooks := func(spelling json.RawMessage) bool {
		allows := func(control json.RawMessage) bool { return ask(control) == nil }
		return errors.Is(first, ErrDenied) && slices.ContainsFunc(exposure.Controls(input, spelling), allows)
	}
	mayBeOutage := q.GuardMayWait() && !isTypeError(first)
	outcome := first
	for _, spelling := range q.OtherSpellings(input, actor, isTypeError(first)) {
		err := ask(spelling)
		if err == nil && !overlooks(spelling) {
			return nil
		}
		if errors.Is(err, ErrDenied) && !mayBeOutage {
			outcome = err
		}
	}
	return outcome
}

// isTypeError reports whether a Go guard has failed to decode an input into its own types.
func isTypeError(err error) bool {
	_, is := errors.AsType[*json.UnmarshalTypeError](err)
	return is
}

// tryInput asks a guard about an input that it may not be written for, so a panic is a denial.
func tryInput(ctx context.Context, guard Guard, a Access, input json.RawMessage) (err error) {
	a.Input = input
	defer func() {
		if recover() != nil {
			err = ErrDenied
		}
	}()
	return guard(ctx, a)
}

// isBuiltInGuard reports whether a guard is known to read no input and to wait for nothing.
func isBuiltInGuard(guard Guard) bool {
	return isOneOf(guard, nil, Public, Authenticated, ReadOnly, access.Public, access.Authenticated, access.ReadOnly)
}

// noteGuard marks a query whose guard is certain to admit anonymous users, or to read no input.
func noteGuard(q *Query) {
	q.GuardIsPublic = isOneOf(q.Guard, Public, access.Public)
	if isBuiltInGuard(q.Guard) {
		q.GuardInputs = []string{}
	}
}

// isOneOf compares guards by the address of their code, because Go cannot compare functions.
func isOneOf(guard Guard, known ...Guard) bool {
	return slices.ContainsFunc(known, func(g Guard) bool { return reflect.ValueOf(g).Pointer() == reflect.ValueOf(guard).Pointer() })
}
