// Package choice finds the lists that a change concerns, where the access rule chooses their rows.
// An example is "the newest messages of all channels that I may see".
//
// # Routing
//
// A list is filed under its actor's own values, such as workspaces, and not under every channel in
// them. A changed message is routed by its proof: the channel, which the store of includes keeps
// for all lists. The router may name a list that the row does not enter, so each list decides
// again.
//
// A change of a proof's table can also admit rows that no list holds, as when a channel becomes
// public. A probe then reads the first rows with that key, once for all lists. Revocations need no
// routing, because a list holds the proofs of its rows.
//
// # Rounds
//
// Unread proofs and probes are collected in a [Round]. While there is one, the router is busy: a
// list may lack rows of earlier commits, so it must not show a later one. Only the lists that
// receive something else meanwhile have to wait, which they note by [Router.Await].
//
// A round has at most 20,000 rows of 16 MiB, and 1,000 changed rows to probe for. Beyond that, all
// lists are read again.
//
// # Concurrency
//
// A router needs the lock of the store around all calls, except for [Round.Load].
package choice

import (
	"iter"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/internal/oldrows"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/internal/route"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Router has the lists of one query.
type Router struct {
	q      *query.Query // with the proofs
	plan   *plans.Choice[query.Query]
	filter *query.Bound
	store  *nest.Store
	out    Receiver

	tables   []*proofTable
	anchored bool   // some table is an anchor
	direct   filing // by the conditions under which a row enters a list without any anchor
	lists    map[*List]struct{}
	releases []func() // of the old rows that it needs

	running, next *Round // either may be nil
}

// Receiver gets what a router has found. A slice of lists may name one several times.
type Receiver interface {
	// Row passes a change of the lists' table to some lists, and to those that hold its old row.
	Row(c Change, lists []*List)
	// Cut says that rows behind last may have entered some lists, and are not passed on.
	Cut(last row.Row, lists []*List)
	// Wait says that a list has to wait for the router once more.
	Wait(l *List)
	// Outdate says that a list has to be read. altered means that a table is not as described.
	Outdate(l *List, altered bool)
}

// proofTable is one table of the rule.
type proofTable struct {
	*plans.Grant[query.Nested]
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

// NewRouter returns a router without lists. oldRows may be nil. The caller closes it.
func NewRouter(p *plans.Proved[query.Query], store *nest.Store, oldRows *oldrows.Store, out Receiver) *Router {
	r := &Router{q: p.Includes, plan: p.Choice, store: store, out: out, lists: map[*List]struct{}{}}
	r.filter, _ = p.Choice.Filter.Bind(noInput.Input) // It has no parameter that could be wrong.
	for i, n := range proofsOf(p) {
		t := &proofTable{Grant: grantOf(n), filing: filing{route.New[List](n.Query.Table), i}, proof: n}
		r.tables = append(r.tables, t)
		r.anchored = r.anchored || t.Anchor
		if t.Negated && oldRows != nil {
			r.releases = append(r.releases, oldRows.Need(n.Query.Table, n.Query.Reads))
		}
	}
	r.direct = filing{route.New[List](r.q.Table), len(r.tables)}
	return r
}

var noInput = &query.Bound{Input: query.Input{Text: "{}"}}

func grantOf(n *query.Nested) *plans.Grant[query.Nested] {
	if proof := plans.Of(n).Proof; proof != nil {
		return proof.Grant
	}
	return nil
}

// proofsOf returns the proofs of the lists' own rule, in the order of their watches.
func proofsOf(p *plans.Proved[query.Query]) []*query.Nested {
	all := slices.Clone(p.Includes.AllNested())
	all = slices.DeleteFunc(all, func(n *query.Nested) bool { return grantOf(n) == nil })
	slices.SortFunc(all, func(a, b *query.Nested) int { return grantOf(a).Watch - grantOf(b).Watch })
	return all
}

// Close releases what the router needs, and ends a round that has not begun.
func (r *Router) Close() {
	for _, release := range r.releases {
		release()
	}
	r.Forget()
	if r.next != nil {
		close(r.next.done)
		r.next = nil
	}
}

// NewList returns a list for [Router.Add], from the actor's own rows. It needs no lock.
func NewList(owner any, p *plans.Proved[query.Query], own *depend.Tracker) (*List, error) {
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

func (r *Router) filings() iter.Seq[filing] {
	return func(yield func(filing) bool) {
		for _, t := range r.tables {
			if !yield(t.filing) {
				return
			}
		}
		yield(r.direct)
	}
}

// Add begins to route changes to a list.
func (r *Router) Add(l *List) {
	r.lists[l] = struct{}{}
	for f := range r.filings() {
		f.index.Add(l, &l.postings[f.at], l.conditions[f.at].Access())
	}
}

// Remove undoes Add, and reports whether the list was the last.
func (r *Router) Remove(l *List) (last bool) {
	delete(r.lists, l)
	for f := range r.filings() {
		f.index.Remove(&l.postings[f.at])
	}
	return len(r.lists) == 0
}

func (r *Router) appendAll(found []*List) []*List { return slices.AppendSeq(found, maps.Keys(r.lists)) }

// appendMatching appends the lists whose condition a row may meet.
func (r *Router) appendMatching(found []*List, f filing, changed row.Row) []*List {
	if !f.index.Decides(changed) {
		return r.appendAll(found)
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

// appendAnchored appends the lists that the anchors of a row name. known is false if the store has
// yet to read them.
func (r *Router) appendAnchored(found []*List, changed row.Row) (_ []*List, known bool) {
	if !r.anchored {
		return found, true
	}
	if !r.hasLinks(changed) {
		return r.appendAll(found), true
	}
	coverage := r.store.Prove(r.q, changed, func(e *plans.Evidence) {
		for _, t := range r.tables {
			if !t.Anchor {
				continue
			}
			for _, anchor := range e.Sources[plans.Of(t.proof).Proof.Source].Rows {
				found = r.appendMatching(found, t.filing, anchor)
			}
		}
	})
	if coverage == nest.Overflow {
		found = r.appendAll(found)
	}
	return found, coverage != nest.Unread
}

// hasLinks reports whether the feed has sent the columns that lead from a row to its proofs.
func (r *Router) hasLinks(changed row.Row) bool {
	return !slices.ContainsFunc(r.q.Nested, func(n *query.Nested) bool {
		return grantOf(n) != nil && !hasColumns(changed, n.Parent)
	})
}

func hasColumns(r row.Row, columns []int) bool {
	return r != nil && !slices.ContainsFunc(columns, func(c int) bool { return r[c].Kind() == row.Absent })
}
