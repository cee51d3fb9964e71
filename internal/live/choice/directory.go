package choice

import (
	"iter"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/query"
)

// directory files the results of one query under their actors' own values, and finds those to which
// a row of the query's table or of a proof matters.
type directory struct {
	q      *query.Query // with the proofs
	filter *query.Bound // see [query.Choice.Filter]

	tables   []*proofTable
	anchored bool   // some table is an anchor
	direct   filing // by the conditions under which a row enters a list without any anchor
	lists    map[*List]struct{}
}

// proofTable is one table of the rule.
type proofTable struct {
	*query.Grant
	filing // by the conditions under which one of its rows matters to a list
	proof  *query.Nested
}

// filing finds lists by one of their conditions.
type filing struct {
	index *route.Index[List]
	at    int // the position of the condition in each list
}

// List is one result.
type List struct {
	// Owner is the caller's.
	Owner any

	conditions []*query.Bound // for each table of the rule, and then the direct one
	postings   []route.Postings[List]
	anchored   bool // no row enters it without an anchor
}

func newDirectory(p *query.Proved) directory {
	d := directory{q: p.Includes, lists: map[*List]struct{}{}}
	d.filter, _ = p.Choice.Filter.Bind(noInput.Input) // It has no parameter that could be wrong.
	for i, n := range proofsOf(p) {
		t := &proofTable{Grant: grantOf(n), filing: filing{route.New[List](n.Query.Table), i}, proof: n}
		d.tables = append(d.tables, t)
		d.anchored = d.anchored || t.Anchor
	}
	d.direct = filing{route.New[List](d.q.Table), len(d.tables)}
	return d
}

var noInput = &query.Bound{Input: query.Input{Text: "{}"}}

func grantOf(n *query.Nested) *query.Grant {
	if proof := n.Proof; proof != nil {
		return proof.Grant
	}
	return nil
}

// proofsOf returns the proofs of the lists' own rule, in the order of their watches.
func proofsOf(p *query.Proved) []*query.Nested {
	all := slices.Clone(p.Includes.AllNested())
	all = slices.DeleteFunc(all, func(n *query.Nested) bool { return grantOf(n) == nil })
	slices.SortFunc(all, func(a, b *query.Nested) int { return grantOf(a).Watch - grantOf(b).Watch })
	return all
}

// NewList returns a list for [Router.Add], from the actor's own rows. It needs no lock.
func NewList(owner any, p *query.Proved, own *depend.Tracker) (*List, error) {
	l := &List{Owner: owner}
	routing := p.Choice.Routing
	sets, withoutAnchors := own.SetsOf(routing), own.SetsOf(routing)
	for _, n := range proofsOf(p) {
		watch := routing.Watches()[grantOf(n).Watch]
		condition, err := sets.Bind(watch)
		if err != nil {
			return nil, err
		}
		l.conditions = append(l.conditions, condition)
		rest, err := withoutAnchors.Bind(watch)
		if err != nil {
			return nil, err
		}
		if grantOf(n).Anchor || len(rest.Access()) == 0 {
			withoutAnchors.Load(watch, nil)
		}
	}
	direct, err := withoutAnchors.Route()
	if err != nil {
		return nil, err
	}
	l.conditions = append(l.conditions, direct)
	l.anchored = len(direct.Access()) == 0
	l.postings = make([]route.Postings[List], len(l.conditions))
	return l, nil
}

func (d *directory) filings() iter.Seq[filing] {
	return func(yield func(filing) bool) {
		for _, t := range d.tables {
			if !yield(t.filing) {
				return
			}
		}
		yield(d.direct)
	}
}

// Add begins to route changes to a list.
func (d *directory) Add(l *List) {
	d.lists[l] = struct{}{}
	for f := range d.filings() {
		f.index.Add(l, &l.postings[f.at], l.conditions[f.at].Access())
	}
}

// Remove undoes Add, and reports whether the list was the last.
func (d *directory) Remove(l *List) (last bool) {
	delete(d.lists, l)
	for f := range d.filings() {
		f.index.Remove(&l.postings[f.at])
	}
	return len(d.lists) == 0
}

func (d *directory) appendAll(found []*List) []*List {
	return slices.AppendSeq(found, maps.Keys(d.lists))
}

// appendMatching appends the lists whose condition a row may meet.
func (d *directory) appendMatching(found []*List, f filing, changed row.Row) []*List {
	if !f.index.Decides(changed) {
		return d.appendAll(found)
	}
	f.index.Candidates(nil, changed, func(l *List, _ route.Verdict) {
		if mayMatch(l.conditions[f.at], changed) {
			found = append(found, l)
		}
	})
	return found
}

func mayMatch(b *query.Bound, r row.Row) bool {
	return !r.Complete(b.Query.Filter) || b.Match(r) == query.True
}

// appendNamed appends the lists that the anchors among the proofs of a row name.
func (d *directory) appendNamed(found []*List, e *query.Evidence) []*List {
	for _, t := range d.tables {
		if !t.Anchor {
			continue
		}
		for _, anchor := range e.Sources[t.proof.Proof.Source].Rows {
			found = d.appendMatching(found, t.filing, anchor)
		}
	}
	return found
}
