package query

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// PostgreSQL cannot join a subquery that stands in an OR. It either runs it for each row, or runs
// it once and hashes all its rows. It chooses as if the outer statement had no limit, and as if
// its conditions were independent. For
//
//	… OR EXISTS (SELECT 1 FROM ancestors a WHERE a.page = pages.parent AND …)
//	ORDER BY created DESC LIMIT 20
//
// it therefore reads the ancestors of all tenants, where some dozen lookups would do. So if an
// index serves the lookups, the statement keeps such a subquery correlated.

// keepCorrelated marks those subqueries of a list. where is that of its definition.
func (c *compiler) keepCorrelated(where *node) {
	q := c.q
	indexesOf := c.catalog.Indexes
	if indexesOf == nil || c.nested != nil {
		return
	}
	switch q.Table.Engine {
	case row.PostgreSQL:
	case row.SQLite, row.MySQL: // Their adapters report no whole indexes.
		return
	default:
		panic(sqldialect.Unknown(q.Table.Engine))
	}
	for _, n := range q.where.alternatives(false, nil) {
		s := n.sub.sources[0]
		leads := func(index []row.OrderKey) bool { return index[0].Column == s.lookup.column }
		n.sub.correlated = slices.ContainsFunc(indexesOf(s.table), leads)
		n.sub.long = c.planLongForm(n, where)
	}
}

// alternatives appends the tests of IN and EXISTS below an OR whose rows an equality finds. It
// leaves out those of the actor's own rows, which are few.
func (n *node) alternatives(inOr bool, found []*node) []*node {
	for _, kid := range n.kids {
		found = kid.alternatives(inOr || n.op == opOr, found)
	}
	if n.op != opExists {
		return found
	}
	s := n.sub.sources[0]
	isPlain := s.derived == nil && (n.sub.link == nil || !n.sub.link.asKey && !n.sub.link.bytes)
	if inOr && s.lookup != nil && isPlain && !n.sub.where.requires(equalsActorID) {
		found = append(found, n)
	}
	return n.sub.where.alternatives(false, found)
}

// correlatedExists writes a test of IN or EXISTS that the database runs for each row.
func (w *writer) correlatedExists(n *node) {
	sub := *n.sub
	if sub.link != nil {
		sub.where = conjunction([]*node{sub.link, sub.where})
	}
	w.nested++
	w.text("EXISTS (SELECT 1 FROM ")
	w.subqueryRows(&sub)
	w.text(" OFFSET 0)")
	w.nested--
}
