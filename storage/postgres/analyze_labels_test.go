package postgres

import (
	"strings"
	"testing"
)

func FuzzLabelsOf(f *testing.F) {
	f.Add(`({QUERY :rtable ({RTE :rtekind 1 :subquery {QUERY :rtable ({RTE :rtekind 1 :subquery {QUERY :hasAggs true :hasTargetSRFs false` +
		` :targetList ({TARGETENTRY :expr {CONST :a 1}}) :groupClause <> :havingQual <> :limitOffset <> :limitCount <> :setOperations <>}})}})})`)
	f.Add(`}{QUERY \`)
	f.Fuzz(func(t *testing.T, trees string) {
		if labels := labelsOf(trees); len(labels) > strings.Count(trees, "{") {
			t.Errorf("%q has more labels than nodes: %v", trees, labels)
		}
	})
}
