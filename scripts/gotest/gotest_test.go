package main

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/testenv"
)

const hub = module + "/internal/hub"

func resultsOf(t *testing.T, events ...event) (found *results, printed string) {
	t.Helper()
	var lines, console strings.Builder
	for _, e := range events {
		if err := json.NewEncoder(&lines).Encode(e); err != nil {
			t.Fatal(err)
		}
	}
	found = newResults(&console, io.Discard)
	if err := found.read(strings.NewReader(lines.String())); err != nil {
		t.Fatal(err)
	}
	return found, console.String()
}

func deferral(pkg, test, stage string) event {
	return event{"output", pkg, test, "    a_test.go:1: " + testenv.DeferredTo + stage + "\n"}
}

func TestStageGetsWhatWasLeftToIt(t *testing.T) {
	found, _ := resultsOf(t,
		event{"pass", hub, "TestA/memory", ""}, deferral(hub, "TestA/redis_(7)", "neighbours"), deferral(hub, "TestB", "faults"),
		deferral(hub, "TestC", "neighbours"), deferral(module, "", "neighbours"))
	got := map[string]string{}
	for pkg, tests := range found.deferredTo(testenv.Neighbours) {
		got[pkg] = pattern(tests)
	}
	if diff := cmp.Diff(map[string]string{".": ".", "./internal/hub": `^TestA$/^redis_\(7\)$|^TestC$`}, got); diff != "" {
		t.Error(diff)
	}
}

func TestATestThatRanInNoStageFails(t *testing.T) {
	ran := event{"pass", hub, "TestA", ""}
	for what, c := range map[string]struct {
		events []event
		fails  bool
	}{
		"ran":            {[]event{ran}, false},
		"missing":        {[]event{{"pass", hub, "TestB", ""}}, true},
		"deferred again": {[]event{deferral(hub, "TestA", "faults")}, true},
		"unknown stage":  {[]event{ran, deferral(hub, "TestB", "never")}, true},
	} {
		found, _ := resultsOf(t, c.events...)
		if err := found.checkAllRan("./internal/hub", []string{"TestA"}); (err != nil) != c.fails {
			t.Errorf("%s: checkAllRan = %v, want a failure: %v", what, err, c.fails)
		}
	}
}

func TestFailureNamesItsTestsAndTheirCommand(t *testing.T) {
	t.Setenv("TIDEWIRE_TEST_LONG", "1")
	t.Setenv("TIDEWIRE_TEST_CONVERGENCE", "")
	t.Setenv("TIDEWIRE_TEST_SEED", "")
	t.Setenv("TIDEWIRE_TEST_POSTGRES", "")
	found, printed := resultsOf(t,
		event{"output", hub, "TestPasses", "a log\n"}, event{"pass", hub, "TestPasses", ""},
		event{"output", hub, "TestA/ann's", "got 1\n"}, event{"fail", hub, "TestA/ann's", ""}, event{"fail", hub, "TestA", ""},
		event{"pause", hub, "TestWaits", ""}, event{"output", hub, "TestHangs", "panic: test timed out\n"}, event{"fail", hub, "", ""},
		event{"build-output", "", "", "undefined: x\n"}, event{"fail", module + "/wire", "", ""})
	if want := "got 1\npanic: test timed out\nundefined: x\n"; printed != want {
		t.Errorf("printed %q, want %q", printed, want)
	}
	const want = `./internal/hub TestA/ann's
./internal/hub TestHangs
    TIDEWIRE_TEST_LONG=1 go test -count=1 -race ./internal/hub -run '^TestA$/^ann'\''s$|^TestHangs$'
./wire, outside any test
    TIDEWIRE_TEST_LONG=1 go test -count=1 -race ./wire -run '.'
`
	if diff := cmp.Diff(want, found.describeFailures([]string{"-race"})); diff != "" {
		t.Error(diff)
	}
}

func TestRaceDetectorFollowsGoroutines(t *testing.T) {
	for source, want := range map[string]bool{
		"func f() { f() } // go f()":                      false,
		"func f() { go f() }":                             true,
		"func f() { group.Go(f) }":                        true,
		`import "testing/synctest"`:                       true,
		noRace + "It is too slow.\n\nfunc f() { go f() }": false,
	} {
		folder := t.TempDir()
		if err := os.WriteFile(filepath.Join(folder, "a.go"), []byte("package a\n"+source), 0o644); err != nil {
			t.Fatal(err)
		}
		if got, err := wantsRace(folder); got != want || err != nil {
			t.Errorf("wantsRace(%q) = %v, %v; want %v", source, got, err, want)
		}
	}
}

func TestRaceDetectorLeavesOutTheWholeServer(t *testing.T) {
	list := strings.ReplaceAll(`M/internal/hub fmt
M/internal/hub [M/internal/hub.test] fmt
M/internal/hub.test fmt M/internal/hub [M/internal/hub.test]
M/internal/cli.test M/internal/node M/internal/hub
M/client.test M/internal/node [M/client.test]
M/internal/node.test M/internal/node [M/internal/node.test]
`, "M", module)
	if diff := cmp.Diff([]string{"./internal/hub"}, withoutServer(list)); diff != "" {
		t.Error(diff)
	}
}

func TestRaceDetectorSurvivesSimulatedTimers(t *testing.T) {
	testenv.Rare(t) // It needs a C compiler, which make test does not.
	args := slices.Concat([]string{"test", "-count=1", "-timeout=1m"}, raceFlags, []string{"./testdata/timers"})
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
