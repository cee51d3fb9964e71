package admin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/query/advise"
)

const (
	adviceTTL     = 10 * time.Second
	adviceTimeout = 3 * time.Second
)

// Query is a declared live query and its cost to the database.
type Query struct {
	Name    string  `json:"name"`
	Table   string  `json:"table"`
	Class   string  `json:"class,omitempty"`
	Reason  string  `json:"reason,omitempty"`
	Results int     `json:"results"`
	Reads   uint64  `json:"reads"`
	ReadMs  float64 `json:"readMs"`
	// RunningMs is the time so far of the slow reads that have not ended.
	RunningMs float64 `json:"runningMs,omitempty"`
	analysis
}

type analysis struct {
	Inputs []string     `json:"inputs,omitempty"` // the required ones
	Plan   []string     `json:"plan,omitempty"`
	Advice []adviceJSON `json:"advice,omitempty"`
	Error  string       `json:"error,omitempty"`

	found []finding.Finding
}

// adviceJSON is how /v1/queries writes a finding.
type adviceJSON struct {
	Table   string `json:"table"`
	Problem string `json:"problem"`
	Fix     string `json:"fix"`
	Urgent  bool   `json:"urgent"`
}

type adviceCache struct {
	mu      sync.Mutex // held during a refresh, so that concurrent requests share it
	at      time.Time
	byQuery map[string]analysis
}

// analyze checks the queries against the database's indexes. Nodes share the database, so only the
// node that got the request does it.
func (a *API) analyze(r *http.Request) map[string]analysis {
	if a.Queries == nil || a.forwarded(r) {
		return nil
	}
	cache := &a.advice
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.at) < adviceTTL {
		return cache.byQuery
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), adviceTimeout)
	defer cancel()
	advisor, all := advise.New(a.Queries.Database), map[string]analysis{}
	for _, info := range a.Queries.Declared() {
		var result analysis
		q, err := a.Queries.Compiled(ctx, info.Name)
		if err == nil {
			for _, p := range q.InputParams() {
				if !p.Optional {
					result.Inputs = append(result.Inputs, p.Name)
				}
			}
			unchecked := finding.Attempt("advice", func() {
				result.Plan = advise.Plan(q)
				result.found, err = advisor.Check(ctx, q)
			})
			if unchecked != nil {
				result.Error = unchecked[0].Message
			}
		}
		for _, f := range result.found {
			result.Advice = append(result.Advice, adviceJSON{f.Subject, f.Message, f.Fix, f.Severity == finding.Warning})
		}
		if err != nil {
			result.Error = err.Error()
		}
		all[info.Name] = result
	}
	cache.at, cache.byQuery = time.Now(), all
	return all
}

func (a *API) listQueries(r *http.Request) (any, error) {
	running := map[string]float64{}
	for _, op := range a.Activity.Running(activity.Slow) {
		if op.Kind == activity.Query {
			running[op.Name] += milliseconds(op.Times.Total())
		}
	}
	var local []Query
	if analyses := a.analyze(r); a.Queries != nil {
		for _, info := range a.Queries.Declared() {
			q := Query{
				Name: info.Name, Table: info.Table, Reason: info.Reason, Results: info.Entries,
				Reads: info.Reads, ReadMs: milliseconds(info.ReadTime), RunningMs: running[info.Name], analysis: analyses[info.Name],
			}
			if info.Compiled {
				q.Class = info.Class.String()
			}
			local = append(local, q)
		}
	}
	l := gather(a, r, local)
	l.Items = merge(l.Items, func(q Query) string { return q.Name }, func(into *Query, from Query) {
		into.Results += from.Results
		into.Reads += from.Reads
		into.ReadMs += from.ReadMs
		into.RunningMs += from.RunningMs
	})
	slices.SortStableFunc(l.Items, func(a, b Query) int { return cmp.Compare(b.ReadMs+b.RunningMs, a.ReadMs+a.RunningMs) })
	return l, nil
}
