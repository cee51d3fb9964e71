package bulk_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/bulk"
)

func numbers(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

func TestPassingFindsTheOthersWithFewCalls(t *testing.T) {
	for name, c := range map[string]struct {
		items             int
		failing           []int
		passing, maxCalls int
	}{
		"no items":             {},
		"one item":             {items: 1},
		"no failure":           {items: 150, passing: 150, maxCalls: 3},
		"the first fails":      {items: 150, failing: []int{0}, passing: 149, maxCalls: 15},
		"the last fails":       {items: 150, failing: []int{149}, passing: 149, maxCalls: 8},
		"seven fail":           {items: 150, failing: []int{3, 20, 21, 70, 99, 120, 140}, passing: 143, maxCalls: 55},
		"all fail":             {items: 150, failing: numbers(150), maxCalls: 75},
		"the first group does": {items: 150, failing: numbers(64), passing: 86, maxCalls: 75},
	} {
		calls := 0
		fails := func(i int) bool { return slices.Contains(c.failing, i) }
		passed, err := bulk.Passing(numbers(c.items), 64, func(group []int) (bool, error) {
			calls++
			return !slices.ContainsFunc(group, fails), nil
		})
		if err != nil || len(passed) != c.passing || slices.ContainsFunc(passed, fails) || calls > c.maxCalls {
			t.Errorf("%s: Passing = %v, %v after %d calls, want %d items after at most %d", name, passed, err, calls, c.passing, c.maxCalls)
		}
	}
}

func TestPassingStopsAtAnError(t *testing.T) {
	calls, away := 0, errors.New("away")
	passed, err := bulk.Passing(numbers(150), 64, func([]int) (bool, error) {
		calls++
		return true, away
	})
	if passed != nil || !errors.Is(err, away) || calls != 1 {
		t.Errorf("Passing = %v, %v after %d calls, want only the error of the first call", passed, err, calls)
	}
}
