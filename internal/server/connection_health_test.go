package server

import "testing"

func TestRolloutIsPlannedForOnce(t *testing.T) {
	for name, c := range map[string]struct {
		counts []int
		want   int
	}{
		"alone":                     {[]int{0}, 1},
		"alone for long":            {[]int{0, 0, 0, 0, 0}, 1},
		"the new node of a rollout": {[]int{5}, 5},
		"a steady cluster":          {[]int{4, 4, 4, 4, 4}, 5},
		"an old node in a rollout":  {[]int{4, 4, 4, 5, 5}, 5},
	} {
		if got := nodesToPlanFor(c.counts); got != c.want {
			t.Errorf("%s: nodesToPlanFor(%v) = %d, want %d", name, c.counts, got, c.want)
		}
	}
}
