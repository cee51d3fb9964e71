package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Needs reports whether a change of a row may affect a cell that the store has now. It changes
// nothing, and errs towards true. A transaction without the other changes needs
// [Store.BeginSifted].
func (s *Store) Needs(ch *feed.Change) bool {
	if s.router.Routes(*ch) {
		return true
	}
	for inc := range s.tables[ch.Table.Identity()].all() {
		if j := inc.Junction; j != nil && needs(j.Rows.Query, ch, inc.needsJunction) {
			return true
		}
		if needs(inc.Query, ch, inc.needsRelated) {
			return true
		}
	}
	return false
}

// BeginSifted is [Store.Begin] for a transaction that has only the changes that the store needed
// before it. The related rows of a new parent may be missing, so no cell begins empty.
func (s *Store) BeginSifted(tx *feed.Tx) {
	s.Begin(tx)
	s.sifted = true
}

// needs follows [Store.changeOf], and lets decide judge a change that would be applied.
func needs(q *query.Query, ch *feed.Change, decide func(change) bool) bool {
	if ch.Table.Identity() != q.Table.Identity() {
		return false
	}
	c, fits := changeIn(q.Table, ch)
	return !fits || !c.leaves(q.Reads) && decide(c)
}

// needsJunction follows [Store.applyJunction].
func (inc *include) needsJunction(c change) bool {
	if !inc.byRecord.get(c.key).empty() || c.old != nil && len(inc.unlinked) > 0 {
		return true
	}
	if c.now == nil {
		return false
	}
	link, _ := inc.linkOf(c.now)
	return !c.now.Complete(inc.Junction.Rows.Query.Reads) || !inc.byLink.get(link).empty()
}

// needsRelated follows [Store.applyRelated]. It does not ask the rules, whose inner rows the same
// transaction may change.
func (inc *include) needsRelated(c change) bool {
	if inc.hasMember(c.key) {
		return true
	}
	if c.old != nil && len(inc.uncounted) > 0 && inc.mayHaveCounted(c.old) {
		return true
	}
	return c.now != nil && slices.ContainsFunc(inc.candidates(c.now), func(candidate *cell) bool {
		return candidate.mayTake(c.now) && candidate.pairsWith(c.now) != query.False
	})
}

func (inc *include) mayHaveCounted(old row.Row) bool {
	return !inc.locates(old) || slices.ContainsFunc(inc.candidates(old), func(c *cell) bool {
		return inc.uncounted[c] && c.pairsWith(old) != query.False
	})
}
