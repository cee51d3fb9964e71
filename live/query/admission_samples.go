package query

import (
	"encoding/json"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/internal/candidates"
	"github.com/tidewire/tidewire/live/internal/plans"
)

// This file writes the statements that read the samples of a search for one record.

// readSamples implements [plans.InputSearch.Samples].
func (q *Query) readSamples(samples []sample, key, actor json.RawMessage) (reads []plans.Sample, err error) {
	in, err := q.Input(key, actor)
	if err != nil {
		return nil, err
	}
	b, err := q.Bind(in)
	if err != nil {
		return nil, err
	}
	for _, s := range samples {
		w := newWriter(b.Guarded())
		w.sample(s)
		reads = append(reads, plans.Sample{SQL: w.String(), Args: w.args, Result: s.result})
	}
	return reads, nil
}

// sample joins the query's table with the subqueries around a term, and selects that.
func (w *writer) sample(s sample) {
	w.nested++
	w.text("SELECT ")
	w.column(s.term)
	w.text(" FROM ")
	w.table(w.q.sources[0])
	w.text(" AS ", sqltext.Quote(w.q.Table.Identity().Table))
	conditions := append([]*node{w.q.where}, s.known...)
	for _, sub := range s.within {
		for _, inner := range sub.sources {
			w.text(", ")
			w.table(inner)
			w.text(" AS ", inner.alias())
		}
		conditions = append(conditions, sub.withLink())
	}
	w.text(" WHERE ")
	w.node(w.q.withoutInputs(conjunction(conditions)))
	w.text(" LIMIT ", strconv.Itoa(candidates.Max))
}

// withoutInputs returns a copy of a condition in which each test of an input holds.
func (q *Query) withoutInputs(n *node) *node {
	if len(q.operandsOf(n).inputs) == 0 {
		return n
	}
	copied := *n
	switch {
	case !n.leaf():
		copied.kids = nil
		for _, kid := range n.kids {
			copied.kids = append(copied.kids, q.withoutInputs(kid))
		}
	case n.op == opExists:
		copied.sub = new(*n.sub)
		copied.sub.where = q.withoutInputs(n.sub.where)
		if len(q.operandsOf(n.sub.link).inputs) > 0 {
			copied.sub.link = nil
		}
	default:
		return conjunction(nil)
	}
	return &copied
}
