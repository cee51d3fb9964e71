package nest

import (
	"hash/maphash"
	"iter"
)

// table is a hash table of cells or groups. These know their ids, which a map would store again at
// five times the size of the pointer. It probes linearly. The zero value is empty.
type table[T identified] struct {
	slots  []T      // their number is zero or a power of two
	hashes []uint32 // of each slot's id, so that a search follows few pointers
	size   int
}

type identified interface {
	comparable
	id() groupID
}

var tableSeed = maphash.MakeSeed()

func (id groupID) hash() uint32 {
	return uint32(maphash.Comparable(tableSeed, id.parent)) + uint32(id.include.Index)*0x9e3779b9
}

// find returns the slot of an id, or else the free one that it would take.
func (t *table[T]) find(id groupID, hash uint32) int {
	var free T
	last := len(t.slots) - 1
	at := int(hash) & last
	for t.slots[at] != free && (t.hashes[at] != hash || t.slots[at].id() != id) {
		at = (at + 1) & last
	}
	return at
}

// get returns the zero value if there is no such element.
func (t *table[T]) get(id groupID) (element T) {
	if t.size == 0 {
		return element
	}
	return t.slots[t.find(id, id.hash())]
}

// put adds an element, or replaces the one with its id.
func (t *table[T]) put(element T) {
	var free T
	if len(t.slots) == 0 {
		t.resize(4)
	}
	hash := element.id().hash()
	at := t.find(element.id(), hash)
	if t.slots[at] == free {
		t.size++
	}
	t.slots[at] = element
	t.hashes[at] = hash
	if 4*t.size > 3*len(t.slots) {
		t.resize(2 * len(t.slots))
	}
}

func (t *table[T]) resize(slots int) {
	var free T
	old := *t
	t.slots = make([]T, slots)
	t.hashes = make([]uint32, slots)
	for i, element := range old.slots {
		if element != free {
			t.place(element, old.hashes[i])
		}
	}
}

// place stores an element whose id no other has.
func (t *table[T]) place(element T, hash uint32) {
	var free T
	last := len(t.slots) - 1
	at := int(hash) & last
	for t.slots[at] != free {
		at = (at + 1) & last
	}
	t.slots[at] = element
	t.hashes[at] = hash
}

// remove removes an element that the table has.
func (t *table[T]) remove(id groupID) {
	var free T
	last := len(t.slots) - 1
	at := t.find(id, id.hash())
	t.slots[at] = free
	t.size--
	// A search stops at a free slot, so the elements behind this one are placed again.
	for at = (at + 1) & last; t.slots[at] != free; at = (at + 1) & last {
		element := t.slots[at]
		t.slots[at] = free
		t.place(element, t.hashes[at])
	}
}

// all yields the elements. Meanwhile they may be replaced, but none may be added or removed.
func (t *table[T]) all() iter.Seq[T] {
	return func(yield func(T) bool) {
		var free T
		for _, element := range t.slots {
			if element != free && !yield(element) {
				return
			}
		}
	}
}
