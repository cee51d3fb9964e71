package testenv

import (
	"cmp"
	"os"
	"testing"
	"time"
)

// Long reports whether tests run at their full sizes: TIDEWIRE_TEST_LONG=1, as in make long.
func Long() bool { return os.Getenv("TIDEWIRE_TEST_LONG") == "1" }

// Size returns short in make test and CI, and long in make long.
func Size[T any](short, long T) T {
	if Long() {
		return long
	}
	return short
}

// Convergence returns how long a test with random operations goes on after its rounds. It is zero
// unless TIDEWIRE_TEST_CONVERGENCE has a number of minutes, as in make soak.
func Convergence(t testing.TB) time.Duration {
	t.Helper()
	minutes := cmp.Or(os.Getenv("TIDEWIRE_TEST_CONVERGENCE"), "0")
	duration, err := time.ParseDuration(minutes + "m")
	if err != nil {
		t.Fatalf("TIDEWIRE_TEST_CONVERGENCE=%s: want a number of minutes", minutes)
	}
	return duration
}

// Speed reports whether speed limits are enforced: TIDEWIRE_TEST_SPEED=1, as in make bench.
func Speed() bool { return os.Getenv("TIDEWIRE_TEST_SPEED") == "1" }

// TooSlow reports a missed limit on elapsed or CPU time. It fails the test only if [Speed] is true,
// because a loaded machine can miss any such limit.
func TooSlow(t testing.TB, format string, args ...any) {
	t.Helper()
	if Speed() {
		t.Errorf(format, args...)
		return
	}
	t.Logf("speed limit missed (enforced by make bench): "+format, args...)
}

// SpeedOnly skips a test that only measures speed, unless [Speed] is true.
func SpeedOnly(t testing.TB) {
	t.Helper()
	if !Speed() {
		t.Skip("measures speed: run make bench")
	}
}
