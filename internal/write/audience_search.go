package write

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/candidates"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// Where the row does not give all inputs that need a value, a view searches for them. One batch
// reads the values from which [candidates] come, and another runs the admission with each. The
// guard is then asked about those that have selected the row, until it allows one.

const (
	// maxTrials bounds the candidates of a batch for all of its rows, but each row gets one or two.
	maxTrials = 256
	// maxTrialBatches bounds the batches of a search. Only a long list needs more than one.
	maxTrialBatches = 4
)

// trial is an admission for one subject.
type trial struct {
	subject *subject
	input   candidates.Candidate // nil unless the view has a search
	text    string               // of the input
	rank    int                  // its position among the candidates for the subject
}

// trialQueues has the trials that have not run yet, for each subject that has some.
type trialQueues [][]trial

// takeBatch removes the next trials, with an equal share for each subject.
func (queues *trialQueues) takeBatch(v *view) (batch []trial) {
	least := 1
	if v.Query.GuardMayWait() { // The second is the one that most subjects share.
		least = 2
	}
	for i, queue := range *queues {
		share := min(len(queue), max(least, maxTrials/len(*queues)))
		batch = append(batch, queue[:share]...)
		(*queues)[i] = queue[share:]
	}
	*queues = slices.DeleteFunc(*queues, func(queue []trial) bool { return len(queue) == 0 })
	return batch
}

// isFound reports whether the search for a witness of a subject can end. A guard that may wait has
// not answered yet, so for that one any input will do that has selected the subject.
func (a *audience) isFound(s *subject, sought witness) bool {
	isSought := func(w witness) bool { return w.view == sought.view && w.before == sought.before }
	return !a.couldAdd(sought.view, s) || sought.Query.GuardMayWait() && slices.ContainsFunc(s.witnesses, isSought)
}

// trialsOf returns the admissions by which a view could add columns to subjects.
func (a *audience) trialsOf(ctx context.Context, v *view, subjects []*subject, run admitter) (queues trialQueues, err error) {
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool { return !a.couldAdd(v, s) })
	if v.Search == nil || len(subjects) == 0 {
		for _, s := range subjects {
			queues = append(queues, []trial{{subject: s}})
		}
		return queues, nil
	}
	samples, err := a.readSamples(ctx, v, subjects, run)
	ofActor := exposure.ScalarsOf(a.call.Actor)
	for i, values := range samples {
		var queue []trial
		for rank, input := range candidates.For(v.Search.Inputs, values, ofActor) {
			text, _ := json.Marshal(input) // Its values are valid JSON.
			queue = append(queue, trial{subjects[i], input, string(text), rank})
		}
		queues = append(queues, queue)
	}
	if v.Query.GuardMayWait() && len(queues) > maxPendingGuards {
		queues.putSharedFirst()
	}
	return queues, err
}

// putSharedFirst prefers the candidates of many subjects, for which one question will do.
func (queues *trialQueues) putSharedFirst() {
	shared := map[string]int{}
	for _, t := range slices.Concat(*queues...) {
		shared[t.text]++
	}
	for _, queue := range *queues {
		// The likeliest keeps its place. A claim is shared by all, but may select none.
		slices.SortStableFunc(queue[min(1, len(queue)):], func(x, y trial) int { return shared[y.text] - shared[x.text] })
	}
}

// readSamples returns the values of each source for each subject, or nothing if the query rejects
// the actor's claims or raises an error.
func (a *audience) readSamples(ctx context.Context, v *view, subjects []*subject, run admitter) ([][][]row.Value, error) {
	var statements []sqltx.Statement
	var owners []int
	var all []query.Sample
	for i, s := range subjects {
		reads, err := v.Search.Samples(json.RawMessage(s.key), a.attributes())
		if err != nil {
			return nil, nil
		}
		all = append(all, reads...)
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
		samples[owners[i]] = append(samples[owners[i]], a.valuesOf(v, all[i], result.Rows))
	}
	return samples, nil
}

// valuesOf returns those of a sample's rows that its policy allows.
func (a *audience) valuesOf(v *view, sample query.Sample, rows []row.Row) (values []row.Value) {
	entity, isDeclared := v.Query.Entity(sample.PolicyOf)
	for _, r := range rows {
		if sample.PolicyOf == "" || isDeclared && a.passes(entity.Policy, sample.Result, r) {
			values = append(values, r[sample.Column])
		}
	}
	return values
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
