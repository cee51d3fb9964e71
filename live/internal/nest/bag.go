package nest

import (
	"iter"
	"slices"
)

// bag is a multiset. Most bags have one element, for which a map would take many times the memory.
// The zero value is empty.
type bag[T comparable] struct {
	few  []T
	many map[T]int32 // the elements beyond fewElements
}

const fewElements = 16

func (b *bag[T]) add(v T) {
	switch {
	case len(b.few) < fewElements:
		b.few = append(b.few, v)
	case b.many == nil:
		b.many = map[T]int32{v: 1}
	default:
		b.many[v]++
	}
}

// remove undoes one add.
func (b *bag[T]) remove(v T) {
	switch b.many[v] {
	case 0:
		i := slices.Index(b.few, v)
		b.few = slices.Delete(b.few, i, i+1)
	case 1:
		delete(b.many, v)
	default:
		b.many[v]--
	}
}

func (b bag[T]) empty() bool { return len(b.few)+len(b.many) == 0 }

// all yields each element at least once. The bag must not change meanwhile.
func (b bag[T]) all() iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, v := range b.few {
			if !yield(v) {
				return
			}
		}
		for v := range b.many {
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

// list returns a copy of a bag, for a loop that changes the index.
func (x index[K, T]) list(key K) []T { return slices.Collect(x[key].all()) }
