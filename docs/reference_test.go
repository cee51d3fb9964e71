package docs_test

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// captures returns the first group of every match of pattern in the named files.
func captures(t *testing.T, pattern string, names ...string) (found []string) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	for _, name := range names {
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range re.FindAllSubmatch(text, -1) {
			found = append(found, string(m[1]))
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s in %v", pattern, names)
	}
	return found
}

func sameNames(t *testing.T, inSource, documented []string) {
	t.Helper()
	slices.Sort(inSource)
	slices.Sort(documented)
	if diff := cmp.Diff(slices.Compact(inSource), slices.Compact(documented)); diff != "" {
		t.Errorf("only in the source (-), only in the documentation (+):\n%s", diff)
	}
}

// The names come from the source: a running node exposes only the metrics of features in use.
func TestEveryMetricIsDocumented(t *testing.T) {
	t.Parallel()
	var sources []string
	for name, text := range files(t, repository, ".go") {
		if !strings.HasSuffix(name, "_test.go") && (strings.Contains(text, "client_golang/prometheus") || strings.Contains(text, "[]metric[")) {
			sources = append(sources, name)
		}
	}
	metrics := captures(t, `"(tidewire_\w*[a-z])"`, sources...)
	for _, name := range captures(t, `desc\("(\w+)"`, "ws/bridge/stats.go") {
		metrics = append(metrics, "tidewire_bridge_"+name)
	}
	sameNames(t, metrics, captures(t, "(?m)^\\| `(tidewire_\\w+)`", "docs/reference/metrics.md"))
}

func TestEveryErrorCodeIsDocumented(t *testing.T) {
	t.Parallel()
	const row = "(?m)(?:^\\||,) `([A-Z_]+)`"
	server := captures(t, row, "docs/reference/errors.md")
	sameNames(t, captures(t, `Code = "(\w+)"`, "wire/error.go"), slices.Clone(server))
	sameNames(t, captures(t, `(?m)^ +'([A-Z_]+)',`, "js/src/util/codes.ts"), append(server, captures(t, row, "docs/reference/js-client.md")...))
}

func TestEveryFindingIsDocumented(t *testing.T) {
	t.Parallel()
	var sources []string
	for name, text := range files(t, repository, ".go") {
		reports := strings.Contains(text, `/internal/base/finding"`) || strings.HasPrefix(name, "internal/doctor/checks/")
		isCommand := strings.HasPrefix(name, "internal/cli/") // It only prints findings.
		if reports && !isCommand && !strings.HasSuffix(name, "_test.go") {
			sources = append(sources, name)
		}
	}
	const code = "([A-Z]+(?:_[A-Z]+)+)"
	documented := captures(t, "`"+code+"`", "docs/reference/findings.md")
	for _, found := range captures(t, `"`+code+`"`, sources...) {
		if !slices.Contains(documented, found) {
			t.Errorf("docs/reference/findings.md lacks %s", found)
		}
	}
}
