package nest

import (
	"iter"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// bag is a multiset of pointers. Most bags have one element, which takes no allocation. The zero
// value is empty.
type bag[T comparable] struct {
	first T // the zero value if the place is free
	rest  *overflow[T]
}

type overflow[T comparable] struct {
	few  []T
	many map[T]int32 // the elements beyond fewElements
}

const fewElements = 16

func (b *bag[T]) add(v T) {
	var free T
	switch {
	case b.first == free:
		b.first = v
	case b.rest == nil:
		b.rest = &overflow[T]{few: []T{v}}
	case len(b.rest.few) < fewElements:
		b.rest.few = append(b.rest.few, v)
	case b.rest.many == nil:
		b.rest.many = map[T]int32{v: 1}
	default:
		b.rest.many[v]++
	}
}

// remove undoes one add.
func (b *bag[T]) remove(v T) {
	if b.first == v {
		var free T
		b.first = free
		return
	}
	rest := b.rest
	switch rest.many[v] {
	case 0:
		i := slices.Index(rest.few, v)
		rest.few = slices.Delete(rest.few, i, i+1)
	case 1:
		delete(rest.many, v)
	default:
		rest.many[v]--
	}
	if len(rest.few)+len(rest.many) == 0 {
		b.rest = nil
	}
}

func (b bag[T]) empty() bool { return b == bag[T]{} }

func (b bag[T]) has(v T) bool {
	return b.first == v || b.rest != nil && (b.rest.many[v] > 0 || slices.Contains(b.rest.few, v))
}

// all yields each element at least once. The bag must not change meanwhile.
func (b bag[T]) all() iter.Seq[T] {
	return func(yield func(T) bool) {
		var free T
		if b.first != free && !yield(b.first) || b.rest == nil {
			return
		}
		for _, v := range b.rest.few {
			if !yield(v) {
				return
			}
		}
		for v := range b.rest.many {
			if !yield(v) {
				return
			}
		}
	}
}

// index maps keys to bags, and has no empty ones.
type index[K, T comparable] map[K]bag[T]

func (x index[K, T]) add(key K, v T) {
	b := x[key]
	b.add(v)
	x[key] = b
}

func (x index[K, T]) remove(key K, v T) {
	b := x[key]
	b.remove(v)
	if b.empty() {
		delete(x, key)
	} else {
		x[key] = b
	}
}

// cellIndex finds cells by a value. Most values are integers, whose entries take half the memory in
// a map of their own. The zero value is empty.
type cellIndex struct {
	integers index[int64, *cell]
	others   index[row.Value, *cell]
}

func (x *cellIndex) get(key row.Value) bag[*cell] {
	if key.Kind() == row.Int {
		return x.integers[key.Int()]
	}
	return x.others[key]
}

func (x *cellIndex) add(key row.Value, c *cell) {
	if x.integers == nil {
		*x = cellIndex{index[int64, *cell]{}, index[row.Value, *cell]{}}
	}
	if key.Kind() == row.Int {
		x.integers.add(key.Int(), c)
	} else {
		x.others.add(key, c)
	}
}

func (x *cellIndex) remove(key row.Value, c *cell) {
	if key.Kind() == row.Int {
		x.integers.remove(key.Int(), c)
	} else {
		x.others.remove(key, c)
	}
}

// list returns a copy of the cells of a value, for a loop that changes the index.
func (x *cellIndex) list(key row.Value) []*cell { return slices.Collect(x.get(key).all()) }

// listAll is list for all values.
func (x *cellIndex) listAll() (all []*cell) {
	for _, cells := range x.integers {
		all = slices.AppendSeq(all, cells.all())
	}
	for _, cells := range x.others {
		all = slices.AppendSeq(all, cells.all())
	}
	return all
}
