package write

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// Answers are narrowed as JSON, so that fresh and stored ones take the same path.

// keeper decides whether a cell of a subject stays in an answer.
type keeper func(*subject, cell) bool

// subjectsOf returns the restricted rows of an answer, and gives them their cells.
func (a *audience) subjectsOf(answer mutation.Answer) (subjects []*subject) {
	a.filter(answer, func(s *subject, c cell) bool {
		if s.cells == nil {
			subjects = append(subjects, s)
		}
		s.cells = append(s.cells, c)
		return true
	})
	return subjects
}

// narrowed returns a copy of an answer with the cells that are known to be allowed.
func (a *audience) narrowed(answer mutation.Answer) mutation.Answer {
	return a.filter(answer, func(s *subject, c cell) bool { return a.verdictOn(s, c) == exposure.Allowed })
}

func (a *audience) filter(answer mutation.Answer, keep keeper) mutation.Answer {
	answer.Records = slices.Clone(answer.Records)
	for i, record := range answer.Records {
		answer.Records[i].Row = a.filterRecord(record.Of, record.Row, keep)
	}
	if answer.Row != nil && len(answer.Records) > 0 {
		answer.Row = a.filterRecord(answer.Records[0].Of, answer.Row, keep)
	}
	if a.w.def.SQL != nil {
		answer.Result = mapRows(answer.Result, func(i int, r json.RawMessage) json.RawMessage { return a.filterReturned(i, r, keep) })
		return answer
	}
	named := fieldsOf(answer.Result)
	for i, f := range named {
		for _, s := range a.w.steps {
			if s.Name == f.name && s.Where == "" {
				named[i].value = mapRows(f.value, func(_ int, r json.RawMessage) json.RawMessage { return a.filterRecord(s.Entity, r, keep) })
			}
		}
	}
	if named != nil {
		answer.Result = named.encode()
	}
	return answer
}

// filterRecord filters the row of an entity, which may be missing or null.
func (a *audience) filterRecord(entity string, r json.RawMessage, keep keeper) json.RawMessage {
	in := a.scopes[scopeName{entity: entity}]
	if in == nil || !bytes.HasPrefix(r, []byte("{")) {
		return r
	}
	all := fieldsOf(r)
	s := a.subjectOf(in, all.value)
	kept := slices.DeleteFunc(all, func(f field) bool { return !keep(s, cellOf(f.name, f.value)) })
	if len(kept) == len(all) {
		return r
	}
	return kept.encode()
}
