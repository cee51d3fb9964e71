package nest

import (
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/layout"
)

// Concerns reports whether a transaction may change the includes in the tree of a private draft. It
// looks at the related tables alone, and not at junctions or the tables of subqueries. The tree may
// be nil.
func (t *Tree) Concerns(tx *feed.Tx) bool {
	if t == nil {
		return false
	}
	for _, store := range t.private {
		for _, inc := range store.includes {
			if slices.ContainsFunc(tx.Changes, inc.concerns) {
				return true
			}
		}
	}
	return false
}

// PrivateBytes estimates the memory of the includes that only this tree has. The tree may be nil.
func (t *Tree) PrivateBytes() (bytes int64) {
	if t == nil {
		return 0
	}
	for _, store := range t.private {
		bytes += store.ledger.Bytes()
	}
	return bytes
}

// maxDrafts bounds the private drafts behind one result. They also have the includes of rows that
// have left it.
const maxDrafts = 16

// Extensible reports whether the tree, which may be nil, can be passed to [Tree.Extend].
func (t *Tree) Extensible() bool { return t == nil || len(t.private) < maxDrafts }

// Extend makes the tree of some new rows stand for the earlier rows of the result too, as far as
// [Tree.Concerns] goes.
func (t *Tree) Extend(earlier *Tree) { t.private = append(t.private, earlier.private...) }

func (inc *include) concerns(ch feed.Change) bool {
	table := inc.Query.Table
	if ch.Table.Identity() != table.Identity() {
		return false
	}
	order, fits := layout.Of(table, ch.Table)
	if !fits || ch.Old == nil && ch.New == nil {
		return true
	}
	if ch.Op != feed.Insert {
		known := ch.New
		if known == nil {
			known = ch.Old
		}
		// A total that stands in place of its rows may have counted any.
		if len(inc.uncounted) > 0 || !inc.byMember[table.KeyOf(order.Apply(known))].empty() {
			return true
		}
	}
	if ch.New == nil {
		return false
	}
	if inc.Through {
		return true
	}
	link, known := inc.linkOf(order.Apply(ch.New))
	return !known || !inc.byLink[link].empty()
}
