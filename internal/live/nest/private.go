package nest

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/query"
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
			concerns := func(ch feed.Change) bool { return inc.concerns(ch, store.draft.Ruled) }
			if slices.ContainsFunc(tx.Changes, concerns) {
				return true
			}
		}
	}
	return false
}

// RuledColumns has the columns of each include's table that its policies read, and the include does
// not. The policies of an include that is missing may read any column.
type RuledColumns map[*query.Nested]row.Mask

// Column is a column of an include's parents, or of its rows if each parent names one by its key.
type Column struct {
	Include  *query.Nested
	Index    int
	OfParent bool
}

// MayHave reports whether the tree of a private draft, which may be nil, has one of some values in
// a column, or could have one in a row that is hidden.
func (t *Tree) MayHave(column Column, values map[row.Value]bool) bool {
	if t == nil {
		return false
	}
	mayHave := func(c *cell) bool {
		if column.OfParent {
			return values[c.parent[column.Index]]
		}
		return len(c.group.rows) == 0 || values[c.group.rows[0].row[column.Index]]
	}
	for _, store := range t.private {
		if inc := store.includes[column.Include]; inc != nil && slices.ContainsFunc(inc.allCells(), mayHave) {
			return true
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

func (inc *include) concerns(ch feed.Change, ruled RuledColumns) bool {
	table := inc.Query.Table
	if ch.Table.Identity() != table.Identity() {
		return false
	}
	order, fits := layout.Of(table, ch.Table)
	if !fits || ch.Old == nil && ch.New == nil {
		return true
	}
	if ch.Op == feed.Update && inc.ignores(change{old: order.Apply(ch.Old), now: order.Apply(ch.New)}, ruled) {
		return false
	}
	if ch.Op != feed.Insert {
		known := ch.New
		if known == nil {
			known = ch.Old
		}
		// A total that stands in place of its rows may have counted any.
		if len(inc.uncounted) > 0 || inc.hasMember(table.KeyOf(order.Apply(known))) {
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
	return !known || !inc.byLink.get(link).empty()
}

// ignores reports whether an update keeps all columns that the include and its policies read.
func (inc *include) ignores(c change, ruled RuledColumns) bool {
	q := inc.Query
	columns, known := ruled[inc.nested]
	if !known || len(columns) > 0 && !c.leaves(columns) {
		return false
	}
	key := q.Table.KeyOf(c.now)
	if holder := firstInUse(inc.holdersOf(key)); holder != nil { // It knows what the feed has left out.
		c.old = holder.group.rows[holder.indexOf(key)].row
		c.now = depend.Filled(q, c.now, c.old)
	}
	return c.leaves(q.Reads)
}
