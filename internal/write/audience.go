package write

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// A write first builds its response with the columns that any query shows. Its audience then
// removes those that the actor cannot query of each row:
//
//  1. Before the transaction, it sorts the views of each table into a [scope]. If those that need
//     no look at the row show everything, nothing else happens.
//  2. At the end of the transaction, it asks the database which views admit each [subject]. If
//     columns are still missing, it asks the same of a snapshot, which has the rows as they were.
//  3. The answer is stored with the columns that are certain by then.
//  4. A guard that needs an input from the row, and that may wait, is asked after the transaction.
//     It adds columns to the first response, and is asked again for a repeated one.

// audience is the actor of one call, with what is known of the columns that the actor can query.
type audience struct {
	w          *Write
	shown      *exposure.Columns
	call       *mutation.Call
	actor      json.RawMessage
	scopes     map[scopeName]*scope
	returning  *returningSchema // nil unless the write has statements of SQL
	verdicts   map[guardQuestion]exposure.Verdict
	stalled    []*exposure.Query        // whose guards have failed slowly, and are not asked again
	earlier    map[subjectName]*subject // nil until [audience.examineBetween]
	examines   examinationTime
	slow       []*exposure.View // whose admissions have timed out, and are not run again
	uncompared *slowComparison  // is set until [audience.compareBetween] moves it to compared
	compared   []slowComparison
	schema     schemaState
	// isStoredWhole means that the answer is an earlier release's, which has added no keys. Guards
	// alone judge its RETURNING rows that have none.
	isStoredWhole bool

	// Each transaction begins these anew.
	at       time.Time
	subjects map[subjectName]*subject
	returned []returnedRow
	pending  []pendingQuestion // at most one for each row of an admission
	whole    mutation.Answer   // before it was narrowed
}

type audienceKey struct{}

// audienceOf returns nil if the response needs no narrowing.
func audienceOf(ctx context.Context) *audience {
	a, _ := ctx.Value(audienceKey{}).(*audience)
	return a
}

// Respond makes an attempt at the write, and limits its answer or conflict to what the actor can
// query.
func (w *Write) Respond(
	ctx context.Context, shown *exposure.Columns, c *mutation.Call, attempt exposure.Attempt,
) (mutation.Answer, error) {
	a := &audience{w: w, shown: shown, call: c, scopes: map[scopeName]*scope{}, verdicts: map[guardQuestion]exposure.Verdict{}}
	if w.def.RevealRows { // Every caller may have the answer, also when it is repeated.
		c.Narrowing().Narrowed = true
		return attempt(ctx)
	}
	if err := a.prepare(ctx); err != nil {
		return mutation.Answer{}, w.errorf("%w", err)
	}
	ctx = a.prepareWhere(ctx)
	if len(a.scopes) == 0 && (a.returning == nil || a.returning.statements == nil) {
		return attempt(ctx)
	}
	answer, err := a.commit(ctx, attempt)
	switch {
	case err != nil:
		return answer, err
	case answer.Repeated && !c.Narrowing().Narrowed:
		return a.narrowStored(ctx, answer)
	case answer.Repeated:
		return a.widenStored(ctx, answer), nil
	case len(a.pending) == 0 && a.examines == beforeCommit:
		return answer, nil
	}
	return a.widened(ctx, answer), nil
}

// commit repeats an attempt for as long as the audience itself has rolled it back.
func (a *audience) commit(ctx context.Context, attempt exposure.Attempt) (mutation.Answer, error) {
	within := context.WithValue(ctx, audienceKey{}, a)
	guardRounds := 0
	for {
		answer, err := attempt(within)
		switch {
		case err == nil:
			return answer, nil
		case a.schema == schemaOutdated:
			if err := a.describeAgain(ctx); err != nil {
				return answer, err
			}
		case a.schema == schemaHasBadKeys:
			a.schema = schemaWithoutKeys
		case a.uncompared != nil:
			if err := a.compareBetween(ctx); err != nil {
				return answer, err
			}
		case a.examines == interrupted:
			a.postpone(ctx)
		case errors.Is(err, errFormerPending): // This happens once at most.
			a.examineBetween(ctx)
		case !errors.Is(err, errGuardsPending):
			return answer, err
		case guardRounds == maxGuardRounds:
			return answer, mutation.Unavailable(err)
		default:
			guardRounds++
		}
		a.askPending(ctx)
	}
}

// attributes returns those of the actor, which most writes do not need here.
func (a *audience) attributes() json.RawMessage {
	if by := a.call.Actor; a.actor == nil {
		a.actor = claims.WithToken(query.Attributes(by.ID, by.Claims), by.Claims)
	}
	return a.actor
}

// begin forgets what an earlier transaction has found. The audience may be nil.
func (a *audience) begin(at time.Time) {
	if a == nil {
		return
	}
	a.at = at
	a.subjects = map[subjectName]*subject{}
	a.returned = nil
	a.pending = nil
}

// readsClock reports whether a view depends on the time. The audience may be nil.
func (a *audience) readsClock() bool {
	if a == nil {
		return false
	}
	for _, s := range a.scopes {
		if slices.ContainsFunc(s.conditional, func(v *view) bool { return readsClock(v.q) }) {
			return true
		}
	}
	return false
}

// narrow limits the outcome of a write, at the end of its transaction.
func (a *audience) narrow(ctx context.Context, tx Tx, result any, records []mutation.Record) (_ any, _ []mutation.Record, err error) {
	a.whole = mutation.Answer{Records: records}
	if a.whole.Result, err = json.Marshal(result); err != nil {
		return nil, nil, err
	}
	subjects := a.subjectsOf(a.whole)
	if err := a.examineBriefly(ctx, tx, subjects); err != nil {
		return nil, nil, err
	}
	if a.w.def.Insert == nil {
		if err := a.examineBefore(ctx, subjects); err != nil {
			return nil, nil, err
		}
	}
	a.call.Narrowing().Narrowed = len(a.scopes) > 0
	narrowed := a.narrowed(a.whole)
	a.call.Narrowing().Unconfirmed = a.unconfirmed(narrowed)
	if result != nil {
		result = narrowed.Result
	}
	return result, narrowed.Records, nil
}

// widened narrows a fresh answer again, with what could only be asked after its commit.
func (a *audience) widened(ctx context.Context, stored mutation.Answer) mutation.Answer {
	a.askPending(ctx)
	answer := a.narrowed(a.whole)
	if a.examines == afterCommit {
		answer = a.confirm(ctx, a.whole, answer)
	}
	if stored.Row != nil && len(answer.Records[0].Row) <= mutation.MaxResult {
		answer.Row = answer.Records[0].Row
	}
	return answer
}
