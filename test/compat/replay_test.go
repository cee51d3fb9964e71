package compat_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// enginesOf returns the databases on which a script runs.
func enginesOf(script string) []string {
	if path.Base(path.Dir(script)) == "replay-postgres" {
		return []string{"postgres"}
	}
	return []string{"sqlite", "postgres"}
}

// received starts each line of a recording that the server sent. All other lines are the script's.
const received = "< "

// scripts returns the paths, below testdata, of the scripts of all releases.
func scripts(t *testing.T) []string {
	paths, err := fs.Glob(os.DirFS("testdata"), "*/replay*/*.script")
	check(t, err)
	if len(paths) == 0 {
		t.Fatal("testdata has no scripts")
	}
	return paths
}

func recordingOf(script, engine string) string {
	return strings.TrimSuffix(script, ".script") + "." + engine + ".txt"
}

func isStep(line string) bool {
	return line != "" && !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, received)
}

func TestServerRespondsAsReleased(t *testing.T) {
	testenv.Slow(t)
	for _, script := range scripts(t) {
		for _, engine := range enginesOf(script) {
			recording := recordingOf(script, engine)
			t.Run(recording, func(t *testing.T) {
				t.Parallel()
				path := filepath.Join("testdata", recording)
				if _, err := os.Stat(path); err != nil && *record {
					recordScript(t, filepath.Join("testdata", script), path, engine)
				}
				replay(t, recording, engine)
			})
		}
	}
}

// recordScript writes a copy of a script, with what the server sent after each step.
func recordScript(t *testing.T, script, recording, engine string) {
	if *binaryFlag == "" {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	p := newPlayer(t, startServer(t, filepath.Dir(script), engine))
	values := bindings{}
	var lines []string
	for line := range strings.SplitSeq(readText(t, script), "\n") {
		lines = append(lines, line)
		if !isStep(line) {
			continue
		}
		for _, value := range p.play(values.expand(line)) {
			lines = append(lines, received+encode(values.normalize("", value)))
		}
	}
	check(t, os.WriteFile(recording, []byte(strings.Join(lines, "\n")), 0o644))
}

// replay performs the steps of a recording, and compares what the server sends with its lines.
func replay(t *testing.T, recording, engine string) {
	path := filepath.Join("testdata", recording)
	lines := strings.Split(readText(t, path), "\n")
	p := newPlayer(t, startServer(t, filepath.Dir(path), engine))
	values := bindings{}
	var found []exception
	// A step can end the test, often because of an earlier difference, which must still be shown.
	defer func() {
		for _, problem := range judge(recording, found, exceptions) {
			t.Error(problem)
		}
	}()
	for i, line := range lines {
		if !isStep(line) {
			continue
		}
		for n, current := range p.play(values.expand(line)) {
			index := i + 1 + n
			if index >= len(lines) || !strings.HasPrefix(lines[index], received) {
				t.Fatalf("%s:%d: the step has too few recorded results", path, i+1)
			}
			released := decode(strings.TrimPrefix(lines[index], received))
			for _, d := range values.compare("", released, current, false) {
				found = append(found, exception{recording, index + 1, d.Path, d.Released, d.Current})
			}
		}
	}
}
