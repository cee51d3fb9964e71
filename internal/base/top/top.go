// Package top selects the first items of a long sequence without sorting all of it.
package top

import "slices"

// Selection keeps at most twice its limit of items. It is not safe for concurrent use.
type Selection[T any] struct {
	limit   int
	compare func(a, b T) int
	items   []T
	full    bool // items[:limit] is sorted
}

// New returns an empty selection. The limit must be positive.
func New[T any](limit int, compare func(a, b T) int) *Selection[T] {
	return &Selection[T]{limit: limit, compare: compare}
}

// Admits reports whether an item can still be among the first.
func (s *Selection[T]) Admits(item T) bool {
	return !s.full || s.compare(item, s.items[s.limit-1]) < 0
}

// Add adds an item.
func (s *Selection[T]) Add(item T) {
	s.items = append(s.items, item)
	if len(s.items) == 2*s.limit {
		s.items = s.Sorted()
		s.full = true
	}
}

// Sorted returns the first items in order.
func (s *Selection[T]) Sorted() []T {
	slices.SortFunc(s.items, s.compare)
	return s.items[:min(s.limit, len(s.items))]
}
