package lineage_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// Each step moves the value one column on, so the analysis takes a pass for each column.
func TestRecursionWithTooManyPassesCountsAsAnyColumn(t *testing.T) {
	for width, wantAssumed := range map[int]bool{60: false, 70: true} {
		var columns []string
		for i := range width {
			columns = append(columns, fmt.Sprint("c", i))
		}
		const shift = "WITH RECURSIVE r (%[1]s, z) AS (SELECT a%[2]s FROM t UNION SELECT 0, %[1]s FROM r) SELECT z FROM r"
		sql := fmt.Sprintf(shift, strings.Join(columns, ", "), strings.Repeat(", 0", width))
		reads := lineage.Parse(sql, sqltext.PostgreSQL, catalog).Reads(twoJSON[:1])[0]
		if !slices.ContainsFunc(reads, func(r lineage.Read) bool { return r.Origin == "a" && r.IsAssumed == wantAssumed }) {
			t.Errorf("%d columns: got %+v, want t.a with IsAssumed %t", width, reads, wantAssumed)
		}
	}
}

func TestPassesOfNestedRecursiveViewsDoNotMultiply(t *testing.T) {
	lookups := 0
	nested := &lineage.Catalog{Relation: func(name string) lineage.Relation {
		lookups++
		if name == "t" {
			return relation(name)
		}
		view := relation("v")
		view.Definition = "WITH RECURSIVE r AS (SELECT a FROM " + name[1:] + " UNION SELECT a FROM r) SELECT a FROM r"
		return view
	}}
	reads := lineage.Parse("SELECT a FROM vvvvvvvvt", sqltext.PostgreSQL, nested).Reads(twoJSON[:1])[0]
	if lookups > 100 || len(reads) == 0 || reads[0].IsAssumed {
		t.Errorf("got %d reads after %d lookups, want those of t.a after a few lookups for each view", len(reads), lookups)
	}
}
