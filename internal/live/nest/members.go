package nest

import (
	"iter"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// An include finds the cells that have a row by the row's key, because the feed may say no more of
// an old row. Usually byMember lists them.
//
// The totals of many parents can share their rows, as the unread counts of a channel do. Listing
// each cell for each row would then take most of their memory. So only the first is listed, and the
// others are counted in a crowd, which is searched when the row changes.

// crowd stands for the cells that have a row without being listed for it. All have one link.
type crowd struct {
	link  row.Value
	cells int
}

// crowdedBytes takes the place of memberBytes for a cell in a crowd.
const crowdedBytes = 16

// indexMember notes that a cell has a row, and returns the memory that this takes.
func (inc *include) indexMember(key row.Value, c *cell) (bytes int) {
	if inc.crowds != nil && inc.hasMember(key) {
		others, link := inc.crowds[key], inc.linkOfParent(c.parent)
		if others.cells == 0 || others.link == link {
			inc.crowds[key] = crowd{link, others.cells + 1}
			return crowdedBytes
		}
	}
	inc.byMember.add(key, c)
	return memberBytes
}

// unindexMember undoes indexMember, and returns the same.
func (inc *include) unindexMember(key row.Value, c *cell) (bytes int) {
	others := inc.crowds[key]
	if others.cells == 0 || inc.byMember.get(key).has(c) {
		inc.byMember.remove(key, c)
		return memberBytes
	}
	others.cells--
	inc.crowds[key] = others
	if others.cells == 0 {
		delete(inc.crowds, key)
	}
	return crowdedBytes
}

func (inc *include) hasMember(key row.Value) bool {
	return inc.crowds[key].cells > 0 || !inc.byMember.get(key).empty()
}

// eachHolder yields the cells that have a row. No cell may change meanwhile.
func (inc *include) eachHolder(key row.Value) iter.Seq[*cell] {
	return func(yield func(*cell) bool) {
		listed, others := inc.byMember.get(key), inc.crowds[key]
		for c := range listed.all() {
			if !yield(c) {
				return
			}
		}
		if others.cells == 0 {
			return
		}
		for c := range inc.byLink.get(others.link).all() {
			if !listed.has(c) && c.indexOf(key) >= 0 && !yield(c) {
				return
			}
		}
	}
}

// holdersOf returns the cells that have a row, for a loop that changes them.
func (inc *include) holdersOf(key row.Value) []*cell { return slices.Collect(inc.eachHolder(key)) }
