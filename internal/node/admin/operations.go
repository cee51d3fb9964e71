package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/wire"
)

// operation is a mutation, read or save that takes or took over a second.
type operation struct {
	Node   string    `json:"node"`
	Kind   string    `json:"kind"`
	Name   string    `json:"name"`
	Actors []string  `json:"actors,omitempty"`
	Inputs []string  `json:"inputs,omitempty"` // only for the roles that may read rows
	Began  time.Time `json:"began"`
	// A running operation has a Phase, and a finished one an Outcome.
	Phase      string             `json:"phase,omitempty"`
	Outcome    string             `json:"outcome,omitempty"`
	DurationMs float64            `json:"durationMs"`
	PhasesMs   map[string]float64 `json:"phasesMs"`
	Blockers   []activity.Blocker `json:"blockers,omitempty"`
}

// OutcomeOf returns "ok" or the code of an error. Its text could contain an input.
func OutcomeOf(err error) string {
	if err == nil {
		return "ok"
	}
	code := Event{}.failed(err).Code
	switch {
	case code == wire.CodeInternal && errors.Is(err, context.DeadlineExceeded):
		return string(wire.CodeTimeout)
	case errors.Is(err, context.Canceled):
		return "cancelled"
	}
	return string(code)
}

func (a *API) operationOf(r activity.Record) operation {
	op := operation{
		Node: a.node(), Kind: r.Kind, Name: r.Name, Actors: r.Actors, Began: r.Began.UTC(), Outcome: r.Outcome,
		DurationMs: milliseconds(r.Times.Total()), PhasesMs: map[string]float64{}, Blockers: r.Blockers,
	}
	if r.Outcome == "" {
		op.Phase = r.Phase.String()
	}
	for phase, d := range r.Times {
		if d >= time.Millisecond {
			op.PhasesMs[activity.Phase(phase).String()] = milliseconds(d)
		}
	}
	return op
}

// listOperations returns the running operations, oldest first, and then the newest finished ones.
func (a *API) listOperations(r *http.Request) (any, error) {
	limit, err := limitOf(r)
	if err != nil {
		return nil, err
	}
	first := func(all []operation) []operation {
		slices.SortStableFunc(all, compareOperations)
		return all[:min(limit, len(all))]
	}
	actor := r.URL.Query().Get("actor")
	var local []operation
	for _, record := range append(a.Activity.Running(activity.Slow), a.Activity.Finished()...) {
		if actor == "" || slices.Contains(record.Actors, actor) {
			op := a.operationOf(record)
			if mayRead(r) {
				op.Inputs = record.Inputs
			}
			local = append(local, op)
		}
	}
	if slices.ContainsFunc(local, func(op operation) bool { return op.Inputs != nil }) {
		a.record(r, keyOf(r))
	}
	l := gather(a, r, first(local))
	l.Items = first(l.Items)
	return l, nil
}

func compareOperations(a, b operation) int {
	switch {
	case a.Outcome == "" && b.Outcome == "":
		return a.Began.Compare(b.Began)
	case a.Outcome == "" || b.Outcome == "":
		return cmp.Compare(a.Outcome, b.Outcome)
	}
	return b.Began.Compare(a.Began)
}

// waitFindings has one finding for each declaration and cause. running is sorted oldest first.
func waitFindings(node string, running []activity.Record) (found []finding.Finding) {
	counts := map[string]int{}
	var holders []string
	for _, r := range running {
		what := r.Kind + " " + r.Name
		counts[what]++
		if r.Phase == activity.Database && len(holders) < maxPerCode && !slices.Contains(holders, what) {
			holders = append(holders, what)
		}
	}
	seen := map[string]bool{}
	for _, r := range running {
		// A write in its client's queue waits for another one, which has the finding.
		if r.Times.Total() < activity.Stuck || r.Phase == activity.Queue {
			continue
		}
		what := r.Kind + " " + r.Name
		f := waitFinding(r, holders)
		if seen[what+f.Code+f.Fix] {
			continue
		}
		seen[what+f.Code+f.Fix] = true
		f.Subject = r.Name
		f.Message = fmt.Sprintf("On node %s, the %s (%d in progress) has taken %s so far: %s.", node, what, counts[what], r.Times.Total().Round(time.Second), f.Message)
		found = append(found, f)
	}
	return found
}

// waitFinding returns a finding whose message is only the cause.
func waitFinding(r activity.Record, holders []string) finding.Finding {
	switch {
	case len(r.Blockers) > 0:
		holder := r.Blockers[0]
		fix := fmt.Sprintf("Commit or roll back that transaction, or end it with SELECT pg_terminate_backend(%d).", holder.Process)
		if holder.Process == 0 {
			fix = "Commit or roll back the transaction, which pg_prepared_xacts lists."
		}
		message := "it waits for a lock in " + cmp.Or(holder.Table, "the database") + ", behind " + activity.Describe(r.Blockers)
		return finding.Finding{Code: "OPERATION_BLOCKED", Severity: finding.Critical, Message: message, Fix: fix}
	case r.Phase == activity.Lock:
		return finding.Finding{
			Code: "OPERATION_BLOCKED", Severity: finding.Critical, Message: "it waits for a lock whose holder is not known yet",
			Fix: "Look for an open transaction in pg_stat_activity.",
		}
	case r.Phase == activity.Connection:
		return finding.Finding{
			Code: "OPERATION_QUEUED", Severity: finding.Warning,
			Message: "it waits for a database connection, while these run: " + cmp.Or(strings.Join(holders, ", "), "none"),
			Fix:     "Make the running work faster, or raise postgres.connections. If none runs, check that the database accepts connections.",
		}
	}
	fix := "Check the " + r.Phase.String() + " and its load."
	if r.Phase == activity.Database {
		fix = "Check its statements and indexes with tidewire doctor. Behind a pooler, also check that the pool has a free session."
	}
	return finding.Finding{Code: "OPERATION_SLOW", Severity: finding.Warning, Message: "it is running in the " + r.Phase.String(), Fix: fix}
}
