// Package bulk checks many statements with few, where most of them are expected to pass.
//
// Statements are tried together, as one. A group that fails is halved until the failures stand
// alone. The package only finds the statements that need no check of their own: its caller checks
// the others one by one, and so gets their exact errors.
package bulk

import "slices"

// Passing returns the items that have passed as part of a group. try reports whether all items of a
// group pass, and its error ends the search. groupSize bounds the time and the locks of one call.
//
// One failure costs about log2(groupSize) further calls. Where failures are common, the search ends
// after one call for every two items.
func Passing[T any](items []T, groupSize int, try func([]T) (bool, error)) ([]T, error) {
	s := search[T]{try: try, budget: len(items) / 2}
	var failed [][]T
	for group := range slices.Chunk(items, groupSize) {
		if !s.passes(group) {
			failed = append(failed, group)
		}
	}
	for _, group := range failed {
		s.narrow(group)
	}
	return s.passed, s.err
}

type search[T any] struct {
	try    func([]T) (bool, error)
	budget int // the calls of try that are left
	passed []T
	err    error
}

// passes tries a group, unless the search has ended.
func (s *search[T]) passes(group []T) bool {
	if s.budget == 0 || s.err != nil {
		return false
	}
	s.budget--
	ok, err := s.try(group)
	s.err = err
	if !ok || err != nil {
		return false
	}
	s.passed = append(s.passed, group...)
	return true
}

// narrow finds the passing items of a group that has a failure.
func (s *search[T]) narrow(group []T) {
	if len(group) < 2 {
		return
	}
	first, second := group[:len(group)/2], group[len(group)/2:]
	if s.passes(first) { // The failure is in the second half, so trying all of that would tell nothing.
		s.narrow(second)
		return
	}
	secondPasses := s.passes(second)
	s.narrow(first)
	if !secondPasses {
		s.narrow(second)
	}
}
