package testenv

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// Stage is a make target that runs the tests which need more than make test provides.
type Stage string

const (
	// Neighbours runs the tests that need another program than PostgreSQL.
	Neighbours Stage = "neighbours"
	// Faults runs the tests that need the machine to themselves, or a server that they may stop.
	Faults Stage = "faults"
)

// DeferredTo precedes the name of the stage in the output of a test or package that has left itself
// to that stage. scripts/gotest finds the tests of a stage by it.
const DeferredTo = "testenv: runs with -run, or in make "

// defersTests reports whether this run leaves tests to later stages. A test that was asked for by
// name runs whatever it needs, which is also how the later stages run it.
func defersTests() bool {
	if !testing.Testing() { // The benchmarks use the servers too, and have no flags of a test.
		return false
	}
	isNamed := flag.Lookup("test.run").Value.String() != ""
	isBenchmark := flag.Lookup("test.bench").Value.String() != ""
	return !isNamed && !isBenchmark && !Long() && !Speed()
}

// needs skips the test unless this run includes later stages. So the first need that a test states
// chooses its stage.
func needs(t testing.TB, stage Stage) {
	t.Helper()
	if defersTests() {
		t.Skip(DeferredTo + string(stage))
	}
}

// SkipsPackage is for the TestMain of a package whose tests all belong to a later stage. It reports
// whether this run leaves them to that stage.
func SkipsPackage(stage Stage) bool {
	flag.Parse()
	if !defersTests() {
		return false
	}
	fmt.Println(DeferredTo + string(stage))
	return true
}

// RealTime marks a test that waits for the product's timers, or must keep up with one, outside
// [testing/synctest]. It runs in the stage [Faults].
func RealTime(t testing.TB) {
	t.Helper()
	needs(t, Faults)
}

// Heavy marks a test whose claim is about a large amount of data or work, so that it has no smaller
// form. It runs in the stage [Faults].
func Heavy(t testing.TB) {
	t.Helper()
	needs(t, Faults)
}

// OnlyOrdinary names a variable that keeps -run from including [Rare] tests, if it is 1. The later
// stages of CI set it, because they choose their tests with that flag.
const OnlyOrdinary = "TIDEWIRE_TEST_ORDINARY"

// Rare leaves a test or subtest to make long, and to whoever names it with -run. It is for a case
// that an ordinary application never meets, or for one more combination of cases that CI has. Call
// it first, before the test states any other need.
func Rare(t testing.TB) {
	t.Helper()
	if os.Getenv(OnlyOrdinary) == "1" {
		t.Skip("testenv: a rare case, which " + OnlyOrdinary + " leaves out")
	}
	if defersTests() {
		t.Skip("testenv: a rare case, which runs with -run or in make long")
	}
}
