// Package docs_test checks the manual and the specification against the source.
package docs_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// namedTests looks for every test that a page names, and returns their number.
func namedTests(t *testing.T, text string) int {
	t.Helper()
	named := regexp.MustCompile("`([a-z0-9_/.-]+): ([^`]+)`").FindAllStringSubmatch(text, -1)
	for _, m := range named {
		src, err := os.ReadFile("../" + m[1])
		if err != nil {
			t.Error(err)
		} else if !strings.Contains(string(src), "func "+m[2]+"(") && !strings.Contains(string(src), "'"+m[2]+"'") {
			t.Errorf("%s has no test %s", m[1], m[2])
		}
	}
	return len(named)
}

// Every guarantee names a test that exists.
// Shows P51.
func TestGuaranteesNameTests(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../spec/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	if n := namedTests(t, string(text)); n < 20 {
		t.Fatalf("%d tests are named", n)
	}
	for _, item := range regexp.MustCompile(`(?m)^- .*(?:\n  .*)*`).FindAllString(string(text), -1) {
		if !strings.HasPrefix(item, "- Not promised") && !strings.Contains(item, "Test") && !strings.Contains(item, ".test.ts") {
			t.Errorf("no test shows %q", item)
		}
	}
}

// Every known case of live queries has a row with a test that exists, or with a limit and its
// reason.
func TestLimitsNameTests(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../spec/live-query-cases.md")
	if err != nil {
		t.Fatal(err)
	}
	if n := namedTests(t, string(text)); n < 60 {
		t.Fatalf("%d tests are named", n)
	}
	want := map[string]bool{}
	for kind, n := range map[string]int{"U": 12, "R": 46} {
		for i := range n {
			want[fmt.Sprintf("%s%02d", kind, i+1)] = true
		}
	}
	row := regexp.MustCompile(`(?m)^\| ((?:[UR][0-9]+(?:, )?)+) \| .* \| (.*) \|$`)
	for _, m := range row.FindAllStringSubmatch(string(text), -1) {
		if !strings.Contains(m[2], ": Test") && !strings.Contains(m[2], ".test.ts: ") && !strings.HasPrefix(m[2], "**limit**") && !strings.HasPrefix(m[2], "**not built**: ") {
			t.Errorf("no test shows %s", m[1])
		}
		for _, id := range strings.Split(m[1], ", ") {
			delete(want, id)
		}
	}
	if len(want) != 0 {
		t.Errorf("no row has %v", want)
	}
}

func TestModelTestIsPrintedAsItRuns(t *testing.T) {
	t.Parallel()
	printed := captures(t, "(?s)```go\n(.*?)```", "CONTRIBUTING.md")
	source, err := os.ReadFile("../test/integration/contributing_test.go")
	if err != nil {
		t.Fatal(err)
	}
	if len(printed) == 0 || !strings.Contains(string(source), printed[0]) {
		t.Errorf("test/integration/contributing_test.go lacks the first Go example of CONTRIBUTING.md: %q", printed)
	}
}

func TestSummariesRepeatFiguresOfTheBenchmarks(t *testing.T) {
	t.Parallel()
	const figure = `([\d.,]+ (?:ms|MB))`
	known := captures(t, figure, "docs/benchmarks.md")
	for _, page := range []string{"README.md", "site/home.md"} {
		for _, one := range captures(t, figure, page) {
			if !slices.Contains(known, one) {
				t.Errorf("%s says %s, which docs/benchmarks.md does not", page, one)
			}
		}
	}
}
