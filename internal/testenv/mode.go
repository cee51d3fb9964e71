package testenv

import (
	"os"
	"testing"
)

// Long reports whether soak tests run at full length: TIDEWIRE_TEST_LONG=1, as in make long.
func Long() bool { return os.Getenv("TIDEWIRE_TEST_LONG") == "1" }

// Size returns short in make test and CI, and long in make long.
func Size[T any](short, long T) T {
	if Long() {
		return long
	}
	return short
}

// Quick returns quick in make test, and full in CI, which sets TIDEWIRE_TEST_FULL=1, in make long
// and in make bench.
func Quick[T any](quick, full T) T {
	if os.Getenv("TIDEWIRE_TEST_FULL") == "1" || Long() || Speed() {
		return full
	}
	return quick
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
