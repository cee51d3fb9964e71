package batch

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestUnionRenumbersAndPadsItsBranches(t *testing.T) {
	t.Parallel()
	branch := query.Branch{Rows: `"$1" FROM t WHERE a IN ($1, '$1', $1)`, Order: ", a DESC"}
	got := union(&row.Table{Engine: row.MySQL}, branch, [][]any{{"x"}, {"y"}, {"z"}})
	const end = `UNION ALL (SELECT 4 AS _n, "$1" FROM t WHERE a IN ($7, '$1', $7) LIMIT $8) ORDER BY _n, a DESC`
	if !strings.HasSuffix(got.SQL, end) {
		t.Errorf("got %s, want it to end with %s", got.SQL, end)
	}
	all := int64(math.MaxInt64)
	if want := []any{"x", all, "y", all, "z", all, "x", int64(0)}; !slices.Equal(got.Shared, want) || len(got.Args) != 3 {
		t.Errorf("got the arguments %v for %d inputs, want %v for 3", got.Shared, len(got.Args), want)
	}
}

func TestAUnionHasFewerBranchesForMoreArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[int]int{1: 64, 63: 64, 64: 32, 1024: 2, 20_000: 1} {
		if got := branchesPerUnion(query.Branch{Args: make([]any, args)}); got != want {
			t.Errorf("%d arguments: got %d branches, want %d", args, got, want)
		}
	}
}
