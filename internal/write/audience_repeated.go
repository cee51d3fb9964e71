package write

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/narrowing"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// narrowStored limits an answer that was stored whole, by the rows as they are now.
func (a *audience) narrowStored(ctx context.Context, answer mutation.Answer) (mutation.Answer, error) {
	a.begin(time.Now())
	a.isStoredWhole = true
	subjects := a.subjectsOf(answer)
	if answer.Row != nil && len(subjects) == 1 {
		a.noteInputs(subjects[0])
	}
	if err := a.examine(ctx, subjects, false, a.inSnapshot); err != nil {
		return mutation.Answer{}, err
	}
	a.askPending(ctx)
	return a.narrowed(answer), nil
}

// noteInputs notes the values that the client has supplied for the row of a single insert.
func (a *audience) noteInputs(s *subject) {
	given, _ := members(a.call.Input) // The write has accepted it.
	for _, values := range []map[string]any{a.w.def.Insert, a.w.def.Upsert} {
		for column, v := range values {
			if from, err := sourceOf(v, false); err == nil && from.fromClient() && given[from.param] != nil {
				s.supplied[cellOf(column, given[from.param])] = true
			}
		}
	}
}

// unconfirmed returns what a repetition could have if the pending guards and admissions allow.
// It is nil if that is no more than the narrowed answer, or too large to store.
func (a *audience) unconfirmed(narrowed mutation.Answer) *narrowing.Unconfirmed {
	if len(a.pending) == 0 && a.examines != afterCommit {
		return nil
	}
	wider := storedPartOf(a.filter(a.whole, func(s *subject, c cell) bool {
		awaitsGuard := slices.ContainsFunc(s.witnesses, func(w witness) bool { return w.shows(c.column) })
		awaitsAdmission := a.examines == afterCommit && s.key != ""
		return a.verdictOn(s, c) == exposure.Allowed || awaitsGuard || awaitsAdmission
	}))
	size := func(u narrowing.Unconfirmed) int { return len(u.Result) + len(u.Row) }
	wider.Keys = a.addedKeys()
	keys, _ := json.Marshal(wider.Keys) // Its values are valid JSON.
	if size(wider) == size(storedPartOf(narrowed)) || max(size(wider), len(keys)) > mutation.MaxResult {
		return nil
	}
	return &wider
}

// addedKeys returns those of each RETURNING row, or nil if none has any.
func (a *audience) addedKeys() (all [][]narrowing.Key) {
	if !slices.ContainsFunc(a.returned, func(r returnedRow) bool { return r.keys != nil }) {
		return nil
	}
	for _, r := range a.returned {
		all = append(all, r.keys)
	}
	return all
}

func storedPartOf(answer mutation.Answer) narrowing.Unconfirmed {
	part := narrowing.Unconfirmed{Result: answer.Result}
	for _, record := range answer.Records {
		if record.Created {
			part.Row = record.Row
		}
	}
	return part
}

// widenStored is [audience.confirm] for a repeated answer.
func (a *audience) widenStored(ctx context.Context, stored mutation.Answer) mutation.Answer {
	unconfirmed := a.call.Narrowing().Unconfirmed
	if unconfirmed == nil {
		return stored
	}
	wider := stored
	wider.Result = unconfirmed.Result
	wider.Row = unconfirmed.Row
	a.returned = nil // These may be those of a transaction that was rolled back.
	for _, keys := range unconfirmed.Keys {
		a.returned = append(a.returned, returnedRow{keys: keys})
	}
	return a.confirm(ctx, wider, stored)
}

// confirm adds the values of a wider answer to a committed one, as far as the rows still have them
// and the actor can query them now. A failure only leaves them out.
func (a *audience) confirm(ctx context.Context, wider, stored mutation.Answer) mutation.Answer {
	returned := a.returned
	a.begin(time.Now())
	a.returned = returned
	if !a.judgesAllOf(wider, stored) {
		return stored
	}
	confirmed := map[*subject][]cell{}
	for _, s := range a.subjectsOf(stored) {
		confirmed[s] = s.cells
		s.cells = nil
	}
	subjects := slices.DeleteFunc(a.subjectsOf(wider), func(s *subject) bool { return s.key == "" })
	// The values are read first, as in [audience.examineBetween].
	if a.readFormer(ctx, subjects) != nil || a.examine(ctx, subjects, false, a.unlessSlow) != nil {
		return stored
	}
	a.askPending(ctx)
	return a.filter(wider, func(s *subject, c cell) bool {
		return slices.Contains(confirmed[s], c) || s.former[c] && a.verdictOn(s, c) == exposure.Allowed
	})
}

// judgesAllOf reports whether two answers differ only in cells of the audience's scopes. Since they
// were stored, a new declaration may have renamed a step or removed a query.
func (a *audience) judgesAllOf(wider, stored mutation.Answer) bool {
	none := func(*subject, cell) bool { return false }
	wider = a.filter(wider, none)
	stored = a.filter(stored, none)
	return slices.Equal(wider.Result, stored.Result) && slices.Equal(wider.Row, stored.Row)
}
