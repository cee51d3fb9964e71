package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/testenv"
)

const module = "github.com/tidewire/tidewire"

// event is a line of go test -json.
type event struct{ Action, Package, Test, Output string }

// name identifies a test. Its package is relative, as in ./internal/hub, and an empty test is the
// package.
type name struct{ pkg, test string }

type state int

const (
	// running is also the last state of a test whose process has crashed or timed out.
	running state = iota
	// paused is a parallel test that waits for its turn.
	paused
	passed
	skipped
	failed
)

var stateAfter = map[string]state{"pause": paused, "cont": running, "pass": passed, "skip": skipped, "fail": failed}

type result struct {
	name
	state  state
	stage  testenv.Stage // where it runs instead, if anywhere
	output []string
}

// results collects the events of one call of go test. It prints what go test prints without -v.
type results struct {
	console io.Writer
	events  io.Writer // gets a copy of each event, in one write
	byName  map[name]*result
	inOrder []*result
}

func newResults(console, events io.Writer) *results {
	return &results{console: console, events: events, byName: map[name]*result{}}
}

func loadResults(path string) (*results, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	found := newResults(io.Discard, io.Discard)
	return found, errors.Join(found.read(file), file.Close())
}

// read consumes all its input even after an error, since go test would wait for that.
func (rs *results) read(from io.Reader) (failure error) {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadBytes('\n')
		if err == io.EOF {
			return failure
		}
		if err != nil {
			return err
		}
		if _, err := rs.events.Write(line); err != nil {
			failure = err
		}
		var e event
		switch {
		case json.Unmarshal(line, &e) != nil:
			rs.print(string(line))
		case e.Package == "": // The compiler's output belongs to no test.
			rs.print(e.Output)
		default:
			rs.add(e)
		}
	}
}

func (rs *results) print(lines ...string) { _, _ = io.WriteString(rs.console, strings.Join(lines, "")) }

func (rs *results) add(e event) {
	n := name{strings.Replace(e.Package, module, ".", 1), e.Test}
	r := rs.byName[n]
	if r == nil {
		r = &result{name: n}
		rs.byName[n] = r
		rs.inOrder = append(rs.inOrder, r)
	}
	if _, stage, isDeferred := strings.Cut(e.Output, testenv.DeferredTo); isDeferred {
		r.stage = testenv.Stage(strings.TrimSpace(stage))
	}
	if e.Output != "" && !strings.HasPrefix(e.Output, "=== ") {
		r.output = append(r.output, e.Output)
	}
	if next, changes := stateAfter[e.Action]; changes {
		r.state = next
		rs.report(r)
	}
}

func (rs *results) report(r *result) {
	isPackage := r.test == ""
	switch {
	case isPackage && r.state == passed && r.stage == "" && len(r.output) > 0:
		rs.print(r.output[len(r.output)-1])
	case isPackage && r.state == failed:
		for _, unfinished := range rs.testsOf(r.pkg, running) {
			rs.print(rs.byName[name{r.pkg, unfinished}].output...)
		}
		rs.print(r.output...)
	case r.state == failed:
		rs.print(r.output...)
	}
}

// testsOf returns the tests of a package that are in one of some states.
func (rs *results) testsOf(pkg string, states ...state) (tests []string) {
	for _, r := range rs.inOrder {
		if r.pkg == pkg && r.test != "" && slices.Contains(states, r.state) {
			tests = append(tests, r.test)
		}
	}
	return tests
}

// deferredTo returns the tests that have left themselves to a stage, by package.
func (rs *results) deferredTo(stage testenv.Stage) map[string][]string {
	tests := map[string][]string{}
	for _, r := range rs.inOrder {
		if r.stage == stage {
			tests[r.pkg] = append(tests[r.pkg], r.test)
		}
	}
	return tests
}

// checkAllRan fails for each test that would run in no stage: one of the wanted tests that has not
// run here, or one that has named a stage which does not exist.
func (rs *results) checkAllRan(pkg string, wanted []string) error {
	var errs []error
	for _, test := range wanted {
		if r := rs.byName[name{pkg, test}]; r == nil || r.stage != "" {
			errs = append(errs, fmt.Errorf("%s %s ran in no stage; its name must be the same in every run", pkg, test))
		}
	}
	for _, r := range rs.inOrder {
		if r.stage != "" && r.stage != testenv.Neighbours && r.stage != testenv.Faults {
			errs = append(errs, fmt.Errorf("%s %s asks for the unknown stage %q", r.pkg, r.test, r.stage))
		}
	}
	return errors.Join(errs...)
}

// describeFailures lists the failed tests of each package, and the command that repeats them.
func (rs *results) describeFailures(flags []string) string {
	var text strings.Builder
	for _, r := range rs.inOrder {
		if r.test != "" || r.state != failed {
			continue
		}
		command := slices.Concat(settings(), []string{"go test -count=1"}, flags, []string{r.pkg})
		tests := innermost(rs.testsOf(r.pkg, failed, running))
		for _, test := range tests {
			fmt.Fprintf(&text, "%s %s\n", r.pkg, test)
		}
		if len(tests) == 0 {
			fmt.Fprintf(&text, "%s, outside any test\n", r.pkg)
			tests = []string{""}
		}
		quoted := strings.ReplaceAll(pattern(tests), "'", `'\''`)
		fmt.Fprintf(&text, "    %s -run '%s'\n", strings.Join(command, " "), quoted)
	}
	return text.String()
}

// settings returns the variables of this run that change what a test does.
func settings() (assignments []string) {
	for _, variable := range []string{"TIDEWIRE_TEST_LONG", "TIDEWIRE_TEST_CONVERGENCE", "TIDEWIRE_TEST_SEED", "TIDEWIRE_TEST_POSTGRES"} {
		if value := os.Getenv(variable); value != "" {
			assignments = append(assignments, variable+"="+value)
		}
	}
	return assignments
}

// innermost leaves out the tests that have a subtest in the list.
func innermost(tests []string) []string {
	return slices.DeleteFunc(slices.Clone(tests), func(parent string) bool {
		return slices.ContainsFunc(tests, func(test string) bool { return strings.HasPrefix(test, parent+"/") })
	})
}

// pattern returns the value of -run that selects exactly some tests and subtests.
func pattern(tests []string) string {
	if slices.Contains(tests, "") {
		return "."
	}
	alternatives := make([]string, len(tests))
	for i, test := range tests {
		alternatives[i] = "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	}
	return strings.Join(alternatives, "|")
}
