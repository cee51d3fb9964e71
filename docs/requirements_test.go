package docs_test

import (
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

var update = flag.Bool("update", false, "write llms.txt, and the tests in requirements.md, anew")

var (
	shows    = regexp.MustCompile(`(?m)^\s*// Shows ((?:[A-Z]\d\d(?:, | and )?)+)\.\n`)
	anID     = regexp.MustCompile(`[A-Z]\d\d`)
	goTest   = regexp.MustCompile(`\Afunc (\w+)`)
	goCase   = regexp.MustCompile(`\A\s*\{"([^"]+)"`)
	tsTest   = regexp.MustCompile("\\A[^'\"`]*['\"`]([^\n]+?)['\"`],")
	tsTable  = regexp.MustCompile("(?s)\\A\\s*\\w+\\.(?:each|runIf)\\b.*?\\)\\(\\s*['\"`]([^\n]+?)['\"`],")
	required = regexp.MustCompile(`(?m)^\| ([A-Z]\d\d) \| (.+) \|.*\|$`)
)

// testsByID returns the tests of the repository that say which requirements they show, as file and
// name, in the order of their files.
func testsByID(t *testing.T) map[string][]string {
	t.Helper()
	tests := map[string][]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			if d != nil && (d.Name() == "node_modules" || d.Name() == ".git") {
				return filepath.SkipDir
			}
			return err
		}
		patterns := []*regexp.Regexp{goTest, goCase}
		if strings.HasSuffix(path, ".ts") || strings.HasSuffix(path, ".tsx") {
			patterns = []*regexp.Regexp{tsTable, tsTest}
		} else if !strings.HasSuffix(path, ".go") {
			return nil
		}
		raw, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		src := string(raw)
		for _, m := range shows.FindAllStringSubmatchIndex(src, -1) {
			var name []string
			for _, p := range patterns {
				if name == nil {
					name = p.FindStringSubmatch(src[m[1]:])
				}
			}
			if name == nil {
				t.Errorf("%s: no test follows %q", path, src[m[0]:m[1]])
				continue
			}
			for _, id := range anID.FindAllString(src[m[2]:m[3]], -1) {
				tests[id] = append(tests[id], strings.TrimPrefix(filepath.ToSlash(path), "../")+": "+name[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

// some names up to three tests, of different files.
func some(tests []string) string {
	var named []string
	files := map[string]bool{}
	for _, test := range tests {
		file, _, _ := strings.Cut(test, ":")
		if !files[file] && len(named) < 3 {
			named = append(named, "`"+test+"`")
		}
		files[file] = true
	}
	if len(tests) > len(named) {
		return strings.Join(named, ", ") + " and others"
	}
	return strings.Join(named, ", ")
}

// Every requirement that a test shows has its sentence, and every sentence has a test.
func TestRequirementsAreThoseOfTheTests(t *testing.T) {
	t.Parallel()
	const page = "../spec/requirements.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	cases, err := os.ReadFile("../spec/live-query-cases.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := testsByID(t)
	want := required.ReplaceAllFunc(text, func(row []byte) []byte {
		m := required.FindSubmatch(row)
		id := string(m[1])
		if tests[id] == nil {
			t.Errorf("no test shows %s, which %s has", id, page)
		}
		row = []byte("| " + id + " | " + string(m[2]) + " | " + some(tests[id]) + " |")
		delete(tests, id)
		return row
	})
	for _, m := range regexp.MustCompile(`(?m)^\| ([RU0-9, ]+) \|`).FindAllStringSubmatch(string(cases), -1) {
		for _, id := range anID.FindAllString(m[1], -1) {
			delete(tests, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(tests)) {
		t.Errorf("%s has no sentence for %s, which is shown by %s", page, id, some(tests[id]))
	}
	testenv.Written(t, page, want, *update)
}
