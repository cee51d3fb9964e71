// Command gotest runs the Go tests of one stage of CI or one piece of make long, from the root of
// the repository.
//
//	gotest STAGE FOLDER
//
// The stage test is one plain go test of all packages. A test that needs more skips itself there
// and names its stage, through package testenv. The stages neighbours and faults read that from the
// events in FOLDER, run exactly those tests, and fail if one of them has not run. The stage race
// repeats the stage test with the race detector, in the packages that have goroutines and do not
// link the whole server.
//
// The pieces long-go, long-integration and long-faults divide all packages among them. The piece
// long-race runs the tests of all stages of CI with the race detector.
//
// The stages that are named after a MySQL or MariaDB server are for scripts/test-mysql, which has
// started that server.
//
// Each stage writes the events of go test to FOLDER/go-STAGE.json, and its failed tests, with the
// commands that repeat them, to FOLDER/go-STAGE.failed.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/tidewire/tidewire/internal/testenv"
)

// raceFlags leave out SQLite, whose generated code the detector slows down most.
//
// They also run goroutines on one thread at a time. The detector compares the order of accesses, so
// it finds races on one thread too.
var raceFlags = []string{
	"-race", "-cpu=1", "-gcflags=github.com/ncruces/go-sqlite3-wasm/...=-race=false",
}

// packagesAtOnce is how many packages of a later stage run side by side. Their tests mostly wait.
const packagesAtOnce = 3

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: gotest STAGE FOLDER")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
}

// job is one call of go test.
type job struct {
	// flags are those that a command must have to repeat a failure.
	flags    []string
	packages []string
	// tests are names in the only package, where "" stands for all. Nil runs the default tests.
	tests []string
	// selection has flags that choose the tests in place of names.
	selection []string
}

func run(stage, folder string) error {
	jobs, err := jobsOf(stage, folder)
	if err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(folder, "go-"+stage+".json"))
	if err != nil {
		return err
	}
	failures := make([]string, len(jobs))
	var all errgroup.Group
	all.SetLimit(packagesAtOnce)
	for i, j := range jobs {
		all.Go(func() error {
			found := newResults(os.Stdout, events)
			err := j.run(found)
			failures[i] = found.describeFailures(j.flags)
			return err
		})
	}
	err = all.Wait()
	written := os.WriteFile(filepath.Join(folder, "go-"+stage+".failed"), []byte(strings.Join(failures, "")), 0o644)
	return errors.Join(err, written, events.Close())
}

func jobsOf(stage, folder string) ([]job, error) {
	switch stage {
	case "test":
		return []job{{packages: []string{"./..."}}}, nil
	case "race":
		packages, err := racePackages()
		return []job{{flags: raceFlags, packages: packages}}, err
	case string(testenv.Neighbours):
		// The adapters of Redis and NATS have no other tests, so the detector must see these.
		packages, err := racePackages()
		if err != nil {
			return nil, err
		}
		return deferredJobs(testenv.Neighbours, folder, packages)
	case string(testenv.Faults):
		return deferredJobs(testenv.Faults, folder, nil)
	case "mysql-8.0", "mysql-8.4", "mysql-9.6", "mariadb":
		return mysqlJobs("scripts/mysql-tests")
	case "long-race":
		// In these packages, the server is a separate process.
		return wholeJobs(raceFlags, "./...", "./test/faults", "./test/protocol", "./test/stored")
	case "long-go":
		return wholeJobs(nil, "./...", "./test/faults", "./test/integration")
	case "long-integration":
		return wholeJobs(nil, "./test/integration/...")
	case "long-faults":
		return wholeJobs(nil, "./test/faults")
	}
	return nil, fmt.Errorf("there is no stage %q", stage)
}

// deferredJobs returns a job for each package that has left tests to a stage.
func deferredJobs(stage testenv.Stage, folder string, withRace []string) (jobs []job, err error) {
	first, err := loadResults(filepath.Join(folder, "go-test.json"))
	if err != nil {
		return nil, fmt.Errorf("the stage test must run first: %w", err)
	}
	deferred := first.deferredTo(stage)
	// The packages in test/ take longest, so they start first.
	for _, pkg := range slices.Backward(slices.Sorted(maps.Keys(deferred))) {
		j := job{packages: []string{pkg}, tests: deferred[pkg]}
		if slices.Contains(withRace, pkg) {
			j.flags = raceFlags
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// wholeJobs returns a job with all tests for each package that matches a pattern, except for the
// packages in some folders.
func wholeJobs(flags []string, pattern string, except ...string) (jobs []job, err error) {
	listed, err := exec.Command("go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", pattern).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for path := range strings.FieldsSeq(string(listed)) {
		pkg := strings.Replace(path, module, ".", 1)
		contains := func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") }
		if !slices.ContainsFunc(except, contains) {
			jobs = append(jobs, job{flags: flags, packages: []string{pkg}, tests: []string{""}})
		}
	}
	return jobs, nil
}

// timeout returns the time after which the tests of a package are taken to hang.
func timeout() string {
	if os.Getenv("TIDEWIRE_TEST_CONVERGENCE") != "" {
		return "8h"
	}
	return "40m"
}

func (j job) run(found *results) error {
	// Tests wait more than they compute, so more of them run at once than there are processors on
	// a small machine. More than this would exhaust the connections of a package's PostgreSQL.
	args := []string{"test", "-json", "-vet=off", "-timeout=" + timeout(), "-parallel=4"}
	if j.tests != nil {
		// Go's cache cannot know whether another program has changed.
		args = append(args, "-count=1", "-run="+pattern(j.tests))
	}
	cmd := exec.Command("go", slices.Concat(args, j.selection, j.flags, j.packages)...)
	if !testenv.Long() {
		cmd.Env = append(os.Environ(), testenv.OnlyOrdinary+"=1")
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = errors.Join(found.read(out), cmd.Wait())
	if err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return found.checkAllRan(j.packages[0], j.tests)
}
