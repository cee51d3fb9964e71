package query

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/candidates"
)

// This file writes the statements that read the samples of a search for one record.

// sample is a term whose values are read.
type sample struct {
	term     int
	within   []*subquery // from the outermost
	known    []*node     // see [compiler.whereKnown]
	policyOf string      // see [Sample]
	result   *row.Table
	position int // of the term in the result
}

// completed returns a sample with its conditions and its result.
func (c *compiler) completed(s sample) sample {
	if s.policyOf == "" {
		s.known = c.whereKnown(c.q.operandsOfTerm(s.term).columns)
		s.result = &row.Table{Name: NoTable, Engine: c.q.Table.Engine, Columns: []row.Column{{Type: c.typ(s.term)}}}
		return s
	}
	from := c.q.terms[s.term].source
	entity, _ := c.entity(s.policyOf)
	if rule := c.ruleFor(from, entity.Visible); rule != nil {
		s.known = []*node{rule}
	}
	s.result = from.table
	s.position = s.term - from.base
	return s
}

// Samples returns the reads of the sources of the inputs, for the key of a record.
func (search *InputSearch) Samples(key, actor json.RawMessage) (reads []Sample, err error) {
	q := search.q
	in, err := q.Input(key, actor)
	if err != nil {
		return nil, err
	}
	b, err := q.Bind(in)
	if err != nil {
		return nil, err
	}
	for _, s := range search.samples {
		w := newWriter(b.Guarded())
		w.sample(s)
		reads = append(reads, Sample{SQL: w.String(), Args: w.args, Result: s.result, Column: s.position, PolicyOf: s.policyOf})
	}
	return reads, nil
}

// sample joins the query's table with the subqueries around a term, and selects that.
func (w *writer) sample(s sample) {
	w.nested++
	w.text("SELECT ")
	for i, column := range s.result.Columns {
		w.text(strings.Repeat(", ", bit(i > 0)))
		if column.Unreadable {
			w.text("NULL")
		} else {
			w.column(s.term - s.position + i)
		}
	}
	w.text(" FROM ")
	w.table(w.q.sources[0])
	w.text(" AS ", sqltext.Quote(w.q.Table.Identity().Table))
	conditions := slices.Clone(s.known)
	for _, sub := range s.within {
		for _, inner := range sub.sources {
			w.text(", ")
			w.table(inner)
			w.text(" AS ", inner.alias())
		}
		conditions = append(conditions, sub.withLink())
	}
	w.text(" WHERE ")
	if w.q.isAboutIncluded() {
		w.parentsOfRecord(w.q.withoutInputs(w.q.where), MaxParents)
		w.text(" AND ")
	} else {
		conditions = slices.Insert(conditions, 0, w.q.where)
	}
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
