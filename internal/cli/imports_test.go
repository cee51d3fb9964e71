package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// writeFiles writes pairs of a path and a content into a folder.
func writeFiles(folder string, files ...string) {
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(folder, files[i])
		orPanic(0, os.MkdirAll(filepath.Dir(path), 0o700))
		orPanic(0, os.WriteFile(path, []byte(files[i+1]), 0o600))
	}
}

// splitProject returns the main file of a valid project, in which some files are then replaced.
func splitProject(t *testing.T, replaced ...string) string {
	database, _ := sqliteFile(t, "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT)")
	folder := t.TempDir()
	writeFiles(folder,
		"tidewire.yaml", "import: [parts/*.yaml]\nqueries: [{name: first, entity: note, guard: public}]\ndatabase: sqlite:"+database+"\n"+openConfig,
		"parts/a.yaml", "import: ../shared.yaml\nqueries: [{name: second, entity: note, guard: public}]",
		"parts/b.yaml", "import: ../shared.yaml\nqueries: [{name: third, entity: note, guard: public}]",
		"parts/.#a.yaml", "not: [YAML",
		"shared.yaml", "entities: [{name: note, from: '${TABLE:-notes}'}]")
	writeFiles(folder, replaced...)
	return filepath.Join(folder, "tidewire.yaml")
}

func TestImportedFilesAreJoined(t *testing.T) {
	t.Parallel()
	main := splitProject(t)
	wantInText(t, mustRun(t, "types", "-c", main), "first", "second", "third")
	printed := mustRun(t, "serve", "--print-config", "-c", main)
	if strings.Contains(printed, "\nimport:") || strings.Index(printed, "name: second") > strings.Index(printed, "name: third") {
		t.Errorf("printed:\n%s", printed)
	}
}

func TestErrorsNameTheImportedFile(t *testing.T) {
	t.Parallel()
	const query = "queries:\n  - name: third\n    entity: note\n    guard: public\n    "
	for content, want := range map[string][]string{
		query + "where: titel = 'a'":      {`queries[0] "third"`, "titel", "(line 5 of parts/b.yaml)"},
		query + "ordr: id":                {"in parts/b.yaml: unknown key queries[0].ordr", "(line 5)"},
		query + "visible:":                {"in parts/b.yaml: line 5: visible is empty"},
		query + "  order: id":             {"in parts/b.yaml:", "line 5"},
		"queries: [{name: second}]":       {"declared twice, first at line 2 of parts/a.yaml", "(line 1 of parts/b.yaml)"},
		"queries: [{name: first}]":        {"declared twice, first at line 2 of the main file"},
		"\nimport: gone.yaml":             {"parts/b.yaml: import:", "parts/gone.yaml", "(line 2)"},
		"import: '*.yml'":                 {"no file matches parts/*.yml"},
		"import: ../parts":                {"add /*.yaml"},
		"import: '**/*.yaml'":             {"list each folder"},
		"import: ../tidewire.yaml":        {"a cycle, tidewire.yaml -> parts/b.yaml -> tidewire.yaml"},
		"import: {a: b}":                  {"in parts/b.yaml: import is a mapping"},
		"allowed_origins: ['*']":          {"in parts/b.yaml: allowed_origins belongs in the main file"},
		"# Nothing has been written yet.": {"in parts/b.yaml: the file has no declarations"},
	} {
		main := splitProject(t, "parts/b.yaml", content)
		out, _, err := tw(t, nil, "doctor", "-c", main)
		if err == nil {
			t.Errorf("%q is accepted", content)
		}
		wantInText(t, strings.ReplaceAll(out+sprint(err), filepath.Dir(main)+"/", ""), want...)
	}
}

func TestWatchAndDevFollowImportedFiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, command := range [][]string{{"serve", "--addr", "127.0.0.1:0"}, {"dev", "--port", "0"}} {
		folder := t.TempDir()
		writeFiles(folder,
			"tidewire.yaml", "import: parts/*.yaml\nreload: watch\nstreams: {objects: memory}",
			"parts/a.yaml", "channels: [{pattern: a, guard: public}]")
		r := start(t, nil, append(command, "-c", filepath.Join(folder, "tidewire.yaml"))...)
		r.wait("http://")
		writeFiles(folder, "parts/new.yaml", "channels: [{pattern: a, guard: public}]")
		testenv.Eventually(t, "the error", func() bool { return strings.Contains(r.stderr.String(), "declared twice") })
		writeFiles(folder, "parts/new.yaml", "channels: [{pattern: b, guard: public}]")
		testenv.Eventually(t, "the reload", func() bool { return strings.Contains(r.stderr.String(), "configuration reloaded") })
	}
}
