package packaging_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

// The module as a proxy would serve it, made of what is committed.
// Shows F33.
func TestProgramsOutsideUseTheModule(t *testing.T) {
	t.Parallel()
	m := module.Version{Path: "github.com/tidewire/tidewire", Version: "v" + version(t)}
	proxy := t.TempDir()
	folder := filepath.Join(proxy, m.Path, "@v")
	if err := os.MkdirAll(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	committed := t.TempDir()
	run(t, "sh", "-c", "git -C .. archive HEAD | tar -x -C "+committed)
	archive, err := os.Create(filepath.Join(folder, m.Version+".zip"))
	if err != nil {
		t.Fatal(err)
	}
	if err := zip.CreateFromDir(archive, m, committed); err != nil {
		t.Fatal(err)
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"list":              m.Version + "\n",
		m.Version + ".info": fmt.Sprintf(`{"Version": %q}`, m.Version),
		m.Version + ".mod":  run(t, "git", "show", "HEAD:./../go.mod"),
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	outside := t.TempDir()
	// What the machine has need not be fetched again, and it gets nothing of this test.
	cache := strings.TrimSpace(run(t, "go", "env", "GOMODCACHE"))
	proxies := []string{"file://" + proxy, "file://" + cache + "/cache/download", strings.TrimSpace(run(t, "go", "env", "GOPROXY"))}
	modules := t.TempDir()
	goes := func(args ...string) {
		t.Helper()
		cmd := exec.Command("go", args...)
		cmd.Dir = outside
		cmd.Env = append(
			os.Environ(), "GOPROXY="+strings.Join(proxies, ","), "GOSUMDB=off", "GOMODCACHE="+modules,
			"GOFLAGS=-modcacherw", "GOWORK=off", "GOBIN="+outside, "CGO_ENABLED=0",
		)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	goes("install", m.Path+"/cmd/tidewire@"+m.Version)
	if out := run(t, filepath.Join(outside, "tidewire"), "version"); !strings.HasPrefix(out, "tidewire "+m.Version+"\n") {
		t.Errorf("go install made %s", out)
	}

	// The example of the README, in a module of its own.
	program := string(read(t, "../examples/rooms/main.go"))
	if !regexp.MustCompile(`(?m)^package main$`).MatchString(program) {
		t.Fatal("examples/rooms is no program")
	}
	if err := os.WriteFile(filepath.Join(outside, "main.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	// The complete program of the guide, beside it.
	guide := regexp.MustCompile("(?s)```go\n(package main\n.*?)```")
	printed := guide.FindSubmatch(read(t, "../docs/guides/go.md"))
	if printed == nil {
		t.Fatal("guides/go.md has no program")
	}
	if err := os.CopyFS(outside, fstest.MapFS{"board/main.go": {Data: printed[1]}}); err != nil {
		t.Fatal(err)
	}
	goes("mod", "init", "example.com/rooms")
	goes("get", m.Path+"@"+m.Version)
	goes("mod", "tidy")
	goes("build", "./...")
}
