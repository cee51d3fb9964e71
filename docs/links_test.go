package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

var (
	repository = os.DirFS("..")

	fencedCode  = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	inlineCode  = regexp.MustCompile("`[^`]*`")
	link        = regexp.MustCompile(`(?m)(?:\]\(|(?:src|href)="|^\[[^]]+\]: +)([^\s)"]+)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// files returns the text of the source files with one of the extensions, by path.
func files(t *testing.T, root fs.FS, extensions ...string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() && (d.Name()[0] == '.' || slices.Contains([]string{"node_modules", "vendor", "dist", "testdata"}, d.Name())) {
			return fs.SkipDir
		}
		if d.IsDir() || !slices.Contains(extensions, path.Ext(name)) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		found[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// anchors returns the fragments that GitHub generates for the headings of a page.
func anchors(page string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(page, ""), -1) {
		slug := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := slug
		for n := 1; slices.Contains(all, anchor); n++ {
			anchor = fmt.Sprintf("%s-%d", slug, n)
		}
		all = append(all, anchor)
	}
	return all
}

// linkProblems reports broken relative links and manual pages that no other page links to.
// External URLs are not fetched.
func linkProblems(t *testing.T, root fs.FS) (problems []string) {
	t.Helper()
	pages := files(t, root, ".md")
	linked := map[string]bool{}
	for name, text := range pages {
		prose := inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(text, ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			if strings.Contains(m[1], ":") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
				linked[target] = true
			}
			if _, err := fs.Stat(root, target); err != nil {
				problems = append(problems, name+": no file "+m[1])
			} else if page, ok := pages[target]; ok && anchor != "" && !slices.Contains(anchors(page), anchor) {
				problems = append(problems, name+": no heading "+m[1])
			}
		}
	}
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !linked[name] {
			problems = append(problems, name+": no page links here")
		}
	}
	slices.Sort(problems)
	return problems
}

func TestLinksResolve(t *testing.T) {
	t.Parallel()
	for _, problem := range linkProblems(t, repository) {
		t.Error(problem)
	}
}

func TestBrokenLinksAreReported(t *testing.T) {
	t.Parallel()
	got := linkProblems(t, fstest.MapFS{
		"README.md": {Data: []byte("[a](docs/a.md#use-dev-ssr) [b](docs/a.md#comment) `[c](code)` <img src=\"x.png\">")},
		"docs/a.md": {Data: []byte("# Use `dev` (SSR)\n```sh\n# comment\n```\n[up](../README.md) [wrong](README.md)")},
		"docs/b.md": {Data: []byte("# B\n# B\n[self](#b-1) [web](https://example.com)")},
	})
	want := []string{
		"README.md: no file x.png",
		"README.md: no heading docs/a.md#comment",
		"docs/a.md: no file README.md",
		"docs/b.md: no page links here",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestPagesNamedInSourceExist(t *testing.T) {
	t.Parallel()
	page := regexp.MustCompile(`\b(?:docs|spec|bench)/[\w/-]+\.md(?:#[\w-]+)?`)
	sources := files(t, repository, ".go", ".ts", ".tsx", ".jsx", ".yaml", ".service")
	delete(sources, "docs/links_test.go")
	for name, text := range sources {
		for _, target := range page.FindAllString(text, -1) {
			file, anchor, _ := strings.Cut(target, "#")
			content, err := fs.ReadFile(repository, file)
			if err != nil || anchor != "" && !slices.Contains(anchors(string(content)), anchor) {
				t.Errorf("%s: no file or heading %s", name, target)
			}
		}
	}
}

// The pages about internals are for contributors, who reach them through ARCHITECTURE.md.
func TestIndexListsTheManual(t *testing.T) {
	t.Parallel()
	manual := []string{"ARCHITECTURE.md", "spec/access.md", "spec/protocol.md"}
	for name := range files(t, repository, ".md") {
		if strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/internals/") && name != "docs/README.md" {
			manual = append(manual, name)
		}
	}
	sameNames(t, manual, captures(t, `\]\(([^)]+)\)`, "llms.txt"))
}

// llms.txt has its own introduction, and then the sections of docs/README.md.
func TestIndexForLanguageModelsIsGenerated(t *testing.T) {
	const firstSection = "\n## "
	got := files(t, repository, ".txt")["llms.txt"]
	introduction, _, _ := strings.Cut(got, firstSection)
	_, sections, _ := strings.Cut(files(t, repository, ".md")["docs/README.md"], firstSection)
	want := introduction + firstSection + strings.NewReplacer("](../", "](", "](", "](docs/").Replace(sections)
	if *update {
		if err := os.WriteFile("../llms.txt", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Error("llms.txt differs from docs/README.md: run go test ./docs -update")
	}
}

// The site lacks most pages of spec, so a redirect must lead to the manual.
func TestMovedPagesLeadToTheManual(t *testing.T) {
	t.Parallel()
	pages := files(t, repository, ".md")
	for _, target := range captures(t, `": "([^"]+)"`, "site/moved.json") {
		file, anchor, _ := strings.Cut(target, "#")
		page, exists := pages[file]
		if !exists || !strings.HasPrefix(file, "docs/") || anchor != "" && !slices.Contains(anchors(page), anchor) {
			t.Errorf("site/moved.json: the manual has no %s", target)
		}
	}
}
