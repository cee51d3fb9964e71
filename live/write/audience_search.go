package write

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/candidates"
	"github.com/tidewire/tidewire/live/row"
)

// Where the row does not give all inputs that need a value, a view searches for them. One batch
// reads the values from which [candidates] come, and another runs the admission with each. The
// guard is then asked about those that have selected the row, until it allows one.

// maxTrials bounds the candidates of a search for all of its rows, but each row gets at least one.
const maxTrials = 256

// trial is an admission for one subject.
type trial struct {
	subject *subject
	input   candidates.Candidate // nil unless the view has a search
	rank    int                  // its position among the candidates for the subject
}

// trialsOf returns the admissions by which a view could add columns to subjects.
func (a *audience) trialsOf(ctx context.Context, v *view, subjects []*subject, run admitter) (trials []trial, err error) {
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool { return !a.couldAdd(v, s) })
	if v.Search == nil || len(subjects) == 0 {
		for _, s := range subjects {
			trials = append(trials, trial{subject: s})
		}
		return trials, nil
	}
	samples, err := a.readSamples(ctx, v, subjects, run)
	ofActor := exposure.ScalarsOf(a.call.Actor)
	share := max(1, maxTrials/len(subjects))
	for i, values := range samples {
		inputs := candidates.For(v.Search.Inputs, values, ofActor)
		for rank, input := range inputs[:min(len(inputs), share)] {
			trials = append(trials, trial{subjects[i], input, rank})
		}
	}
	return trials, err
}

// readSamples returns the values of each source for each subject, or nothing if the query rejects
// the actor's claims or raises an error.
func (a *audience) readSamples(ctx context.Context, v *view, subjects []*subject, run admitter) ([][][]row.Value, error) {
	var statements []sqltx.Statement
	var owners []int
	for i, s := range subjects {
		reads, err := v.Search.Samples(json.RawMessage(s.key), a.attributes())
		if err != nil {
			return nil, nil
		}
		for _, read := range reads {
			statements = append(statements, v.statement(feed.Select{Table: read.Result, SQL: read.SQL, Args: read.Args}))
			owners = append(owners, i)
		}
	}
	samples := make([][][]row.Value, len(subjects))
	if len(statements) == 0 {
		return samples, nil
	}
	results, err := run(ctx, v, statements)
	if err != nil || len(results) < len(statements) {
		return nil, err
	}
	for i, result := range results {
		var values []row.Value
		for _, r := range result.Rows {
			values = append(values, r[0])
		}
		samples[owners[i]] = append(samples[owners[i]], values)
	}
	return samples, nil
}

// parameters returns the input of the trial's admission.
func (t trial) parameters() json.RawMessage {
	if t.input == nil {
		return json.RawMessage(t.subject.key)
	}
	all, _ := members(json.RawMessage(t.subject.key)) // subjectOf has encoded it.
	maps.Copy(all, t.input)
	text, _ := json.Marshal(all) // Its values are valid JSON.
	return text
}

// guardInput returns the input with which a trial has found a row of the view's query.
func (v *view) guardInput(t trial, found row.Row) exposure.RowInput {
	input := map[string]json.RawMessage{}
	types := map[string]row.Type{}
	for name, column := range v.GuardInput {
		types[name] = v.table.Columns[column].Type
		input[name] = row.AppendJSON(nil, types[name], found[column])
		if slices.Contains(v.GuardLists, name) {
			input[name] = slices.Concat([]byte("["), input[name], []byte("]"))
		}
	}
	var filters []string
	if v.Search != nil {
		for _, in := range v.Search.Inputs {
			if t.input[in.Name] == nil || in.Unguarded {
				continue
			}
			input[in.Name] = t.input[in.Name]
			types[in.Name] = in.Type
			if !in.Names() {
				filters = append(filters, in.Name)
			}
		}
	}
	text, _ := json.Marshal(input) // Its values are valid JSON.
	return exposure.RowInput{JSON: text, Types: types, Filters: filters, Candidate: v.Search != nil}
}
