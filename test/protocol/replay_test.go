// Package protocol_test checks that the server responds to scripts as it did when they were
// recorded. README.md describes the scripts.
package protocol_test

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

var record = flag.Bool("record", false, "write the recordings again")

// received starts each line of a recording that the server sent. All other lines are the script's.
const received = "< "

func TestMain(m *testing.M) { player.Main(m) }

func TestServerRespondsAsRecorded(t *testing.T) {
	testenv.Slow(t)
	scripts, err := filepath.Glob("testdata/*/*.script")
	if len(scripts) == 0 {
		t.Fatalf("testdata has no scripts (error %v)", err)
	}
	for _, script := range scripts {
		for _, engine := range enginesOf(script) {
			recording := strings.TrimSuffix(script, ".script") + "." + engine + ".txt"
			t.Run(strings.TrimPrefix(filepath.ToSlash(recording), "testdata/"), func(t *testing.T) {
				t.Parallel()
				if *record {
					recordScript(t, script, recording, engine)
				}
				replay(t, script, recording, engine)
			})
		}
	}
}

// enginesOf returns the databases on which a script runs.
func enginesOf(script string) []string {
	if strings.HasPrefix(filepath.Base(filepath.Dir(script)), "postgres-") {
		return []string{"postgres"}
	}
	return []string{"sqlite", "postgres"}
}

// recordScript writes a copy of a script, with what the server sent after each step.
func recordScript(t *testing.T, script, recording, engine string) {
	p := player.New(t, player.Start(t, filepath.Dir(script), engine))
	values := player.Bindings{}
	var lines []string
	for line := range strings.SplitSeq(player.ReadText(t, script), "\n") {
		lines = append(lines, line)
		if !player.IsStep(line) {
			continue
		}
		for _, value := range p.Play(values.Expand(line)) {
			lines = append(lines, received+player.Encode(values.Normalize("", value)))
		}
	}
	check(t, os.WriteFile(recording, []byte(strings.Join(lines, "\n")), 0o644))
}

func isReceived(line string) bool { return strings.HasPrefix(line, received) }

// replay performs the steps of a recording, and compares what the server sends with its lines.
func replay(t *testing.T, script, recording, engine string) {
	lines := strings.Split(player.ReadText(t, recording), "\n")
	steps := slices.DeleteFunc(slices.Clone(lines), isReceived)
	if strings.Join(steps, "\n") != player.ReadText(t, script) {
		t.Fatalf("%s has changed since %s was written: run the test with -record", script, recording)
	}
	p := player.New(t, player.Start(t, filepath.Dir(script), engine))
	values := player.Bindings{}
	for i, line := range lines {
		if !player.IsStep(line) || isReceived(line) {
			continue
		}
		for n, current := range p.Play(values.Expand(line)) {
			index := i + 1 + n
			if index >= len(lines) || !isReceived(lines[index]) {
				t.Fatalf("%s:%d: the step has too few recorded results", recording, i+1)
			}
			recorded := player.Decode(strings.TrimPrefix(lines[index], received))
			for _, d := range values.Compare("", recorded, current, false) {
				t.Errorf("%s:%d: %s was %s, and is %s", recording, index+1, d.Path, d.Recorded, d.Current)
			}
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
