package tidewire_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// frozenFeatures change only for a defect that an ordinary schema meets: see ARCHITECTURE.md. Each
// budget is the number of lines that the feature had when it was frozen, plus 300.
var frozenFeatures = map[string]struct {
	budget int
	files  []string
}{
	"reused keys": {6_346, []string{
		"internal/node/keyreuse/*.go", "internal/node/keyreuse/*/*.go", "internal/db/sqlitelog/*.go",
		"internal/node/documents/reuse_*.go", "node/objects/withheld*.go",
	}},
	"columns in responses": {12_564, []string{
		"live/write/internal/lineage/*.go", "live/write/audience*.go", "live/write/returning*.go",
		"live/query/admission*.go", "live/query/deny_list*.go", "live/internal/candidates/*.go",
		"live/internal/plans/admission*.go", "internal/db/exposure/*.go", "internal/narrowing/*.go",
	}},
}

func TestFrozenFeaturesStayWithinTheirBudgets(t *testing.T) {
	t.Parallel()
	for name, feature := range frozenFeatures {
		lines := 0
		for _, pattern := range feature.files {
			lines += linesOutsideTests(t, pattern)
		}
		if lines > feature.budget {
			t.Errorf("the frozen feature %q has %d lines, want at most %d", name, lines, feature.budget)
		}
	}
}

func linesOutsideTests(t *testing.T, pattern string) (lines int) {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s (error %v)", pattern, err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			lines += bytes.Count(source, []byte("\n"))
		}
	}
	return lines
}
