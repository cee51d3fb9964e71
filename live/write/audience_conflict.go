package write

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// oldRecord is the locked row with which a write compares what its user saw.
type oldRecord struct {
	*run
	old     row.Row
	subject *subject // nil if the actor can query all columns
	// examined means that the subject has its witnesses.
	examined bool
}

// forget keeps the witnesses of the old row from counting for the new one.
func (o *oldRecord) forget() {
	if o.subject != nil {
		delete(o.audience.subjects, o.subject.subjectName)
	}
}

func (o *oldRecord) answer() mutation.Answer {
	return mutation.Answer{Records: []mutation.Record{o.recordOf(o.old, true)}}
}

func (o *oldRecord) examine(ctx context.Context) error {
	if o.examined {
		return nil
	}
	o.examined = true
	a := o.audience
	err := a.examineWithin(ctx, o.tx, a.subjectsOf(o.answer()))
	if err == nil && len(a.pending) > 0 {
		return errGuardsPending
	}
	return err
}

// isDenied reports whether guards or conditions on the actor may keep a column from the user.
// Comparing it would confirm a guess. A row that has only left a filter is compared as usual. If a
// guard has failed that could allow the column, the error lets the client try again.
func (o *oldRecord) isDenied(ctx context.Context, column string) (bool, error) {
	onlyFilters := func(v *view) bool {
		return v.shows(column) && !v.Personal && v.Query.Policy == nil && v.guard == exposure.Allowed
	}
	s := o.subject
	if s == nil || anyShows(s.open, column) || slices.ContainsFunc(s.conditional, onlyFilters) {
		return false, nil
	}
	if err := o.examine(ctx); err != nil {
		return true, err
	}
	if o.audience.verdictOn(s, cell{column: column}) == exposure.Allowed {
		return false, nil
	}
	for asked, verdict := range o.audience.verdicts {
		if verdict == exposure.Undecided && s.couldShow(asked.query, column) {
			const message = "a query's guard could not decide whether the user may see the column in before"
			return true, &wire.Error{Code: wire.CodeGuardFailed, Message: message, Retry: wire.Spread(wire.RetryLater)}
		}
	}
	return true, nil
}

// couldShow reports whether a query whose guard has not denied the actor has a column.
func (s *scope) couldShow(q *exposure.Query, column string) bool {
	return slices.ContainsFunc(s.undecided, func(v *exposure.View) bool { return v.Query == q && v.Shows(column) }) ||
		slices.ContainsFunc(s.conditional, func(v *view) bool { return v.Query == q && v.shows(column) })
}

// conflict returns the rejection that shows the record as it is.
func (o *oldRecord) conflict(ctx context.Context, cause string) error {
	answer := o.answer()
	if o.subject != nil {
		if err := o.examine(ctx); err != nil {
			return err
		}
		answer = o.audience.narrowed(answer)
	}
	return &mutation.Refusal{Code: wire.CodeConflict, Message: cause, Record: &answer.Records[0]}
}
