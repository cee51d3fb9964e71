package write

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// oldRecord is the locked row with which a write compares what its user saw.
type oldRecord struct {
	*run
	old     row.Row
	subject *subject // nil if the actor can query all columns
	// compared is the same row in the scope of comparisons, once a column has needed it.
	compared *subject
}

// prepareComparison adds the scope of the values that the write may compare with before. That one
// also has the rows which only a fixed filter keeps from the actor.
func (a *audience) prepareComparison(ctx context.Context) {
	name := scopeName{entity: a.w.entity.Name}
	shown := a.scopes[name]
	if shown == nil || !a.w.def.Conflict || len(a.call.Before) == 0 {
		return
	}
	name.compares = true
	if compared := a.scopeOf(ctx, name); compared != nil {
		compared.table = shown.table
		a.scopes[name] = compared
	}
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

// slowComparison is an old record that took too long to examine under its lock. It is examined
// between two transactions, and the outcome holds if the next one finds the row unchanged.
type slowComparison struct {
	subject *subject
	old     row.Row
}

func (o *oldRecord) examine(ctx context.Context, s *subject) error {
	a := o.audience
	for _, earlier := range a.compared {
		if earlier.subject.subjectName == s.subjectName && slices.Equal(earlier.old, o.old) {
			s.witnesses = earlier.subject.witnesses
			return nil
		}
	}
	err := a.examineLocked(ctx, o.tx, []*subject{s})
	if errors.Is(err, errSlowView) {
		a.uncompared = &slowComparison{s, slices.Clone(o.old)}
	}
	if err == nil && slices.ContainsFunc(a.pending, a.needsAnswer) {
		return errGuardsPending
	}
	return err
}

// maxSlowComparisons bounds the repetitions of a write whose row keeps changing. A conflict can
// take two: one for the comparison, and one for the record that it shows.
const maxSlowComparisons = 4

// compareBetween examines the record for which a transaction has just ended. It has no time limit
// of its own, because a missing witness would reject the write.
func (a *audience) compareBetween(ctx context.Context) error {
	next := *a.uncompared
	a.uncompared = nil
	if len(a.compared) == maxSlowComparisons {
		return mutation.Unavailable(errSlowView)
	}
	a.compared = append(a.compared, next)
	// The first read may wait for a lock, and its snapshot then lacks what the holder commits.
	if err := a.examine(ctx, []*subject{next.subject}, false, a.inSnapshot); err != nil {
		return err
	}
	next.subject.witnesses = nil
	a.pending = nil
	return a.examine(ctx, []*subject{next.subject}, false, a.inSnapshot)
}

// isDenied reports whether guards or conditions on the actor may keep a column from the user.
// Comparing it would confirm a guess. A row that has only left a filter is compared as usual. If a
// guard has failed that could allow the column, the error lets the client try again.
func (o *oldRecord) isDenied(ctx context.Context, column string) (bool, error) {
	onlyFilters := func(v *view) bool {
		return v.shows(column) && !v.Personal && v.Query.Policy == nil && v.guard == exposure.Allowed
	}
	if o.subject == nil {
		return false, nil
	}
	in := o.audience.scopes[scopeName{entity: o.w.entity.Name, compares: true}]
	if in == nil || anyShows(in.open, column) || slices.ContainsFunc(in.conditional, onlyFilters) {
		return false, nil
	}
	if o.compared == nil {
		o.compared = &subject{subjectName: subjectName{in, o.subject.key}}
		for _, set := range o.sets {
			o.compared.cells = append(o.compared.cells, cell{column: o.table.Columns[set.column].Name})
		}
		if err := o.examine(ctx, o.compared); err != nil {
			return true, err
		}
	}
	s := o.compared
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
		for _, s := range o.audience.subjectsOf(answer) {
			if err := o.examine(ctx, s); err != nil {
				return err
			}
		}
		answer = o.audience.narrowed(answer)
	}
	return &mutation.Refusal{Code: wire.CodeConflict, Message: cause, Record: &answer.Records[0]}
}
