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
// # Totals
//
// A [Counter] does the same for totals, which hold none of the rows that they count.
//
// # Concurrency
//
// Routers and counters need the lock of the store around all calls. [Round.Load] and the methods of
// a [Count] need none.
package choice

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/oldrows"
	"github.com/tidewire/tidewire/internal/query"
)

// Router has the lists of one query.
type Router struct {
	directory
	store *nest.Store
	out   Receiver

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

// NewRouter returns a router without lists. oldRows may be nil. The caller closes it.
func NewRouter(p *query.Proved, store *nest.Store, oldRows *oldrows.Store, out Receiver) *Router {
	r := &Router{directory: newDirectory(p), store: store, out: out}
	for _, t := range r.tables {
		if t.Negated && oldRows != nil {
			r.releases = append(r.releases, oldRows.Need(t.proof.Query.Table, t.proof.Query.Reads))
		}
	}
	return r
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

// appendAnchored appends the lists that the anchors of a row name. known is false if the store has
// yet to read them.
func (r *Router) appendAnchored(found []*List, changed row.Row) (_ []*List, known bool) {
	if !r.anchored {
		return found, true
	}
	if !r.hasLinks(changed) {
		return r.appendAll(found), true
	}
	coverage := r.store.Prove(r.q, changed, func(e *query.Evidence) { found = r.appendNamed(found, e) })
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
