package top_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/base/top"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestSelectionIsTheBeginningOfTheSortedItems(t *testing.T) {
	t.Parallel()
	random := testenv.Rand(t)
	for range 200 {
		limit, items := 1+random.IntN(8), random.Perm(random.IntN(50))
		first := top.New(limit, cmp.Compare[int])
		for _, item := range items {
			if first.Admits(item) {
				first.Add(item)
			}
		}
		want := slices.Sorted(slices.Values(items))[:min(limit, len(items))]
		if got := first.Sorted(); !slices.Equal(got, want) {
			t.Fatalf("the first %d of %v are %v, want %v", limit, items, got, want)
		}
	}
}
