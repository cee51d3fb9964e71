package memory

import (
	"math"
	"testing"
)

func TestTheBudgetFollowsTheLowestLimit(t *testing.T) {
	t.Parallel()
	const none = math.MaxInt64
	for name, c := range map[string]struct{ machine, container, soft, want int64 }{
		"a machine":                         {2400, 0, none, 800},
		"a container":                       {2400, 900, none, 300},
		"a container above its machine":     {2400, 9000, none, 800},
		"a soft limit":                      {2400, 0, 1000, 500},
		"a soft limit in a container":       {2400, 1000, 900, 450},
		"a soft limit above that container": {2400, 900, 2000, 300},
	} {
		if got := budgetOf(c.machine, c.container, c.soft); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
