package testenv

import (
	"testing"
	"time"
)

// Patience bounds every wait of a test. It only ends a test that hangs, so it leaves room for a
// busy machine.
const Patience = 2 * time.Minute

// Eventually waits until f holds, and fails the test if it does not within [Patience].
func Eventually(t testing.TB, what string, f func() bool) {
	t.Helper()
	EventuallyWithin(t, Patience, what, f)
}

// EventuallyWithin is [Eventually] for work that can take longer than [Patience], as in a soak.
func EventuallyWithin(t testing.TB, limit time.Duration, what string, f func() bool) {
	t.Helper()
	const shortestPause, longestPause = 2 * time.Millisecond, 20 * time.Millisecond
	began := time.Now()
	for !f() {
		waited := time.Since(began)
		if waited > limit {
			t.Fatalf("%s: not within %s", what, limit)
		}
		// A long wait asks less often, since asking takes processor time from what it waits for.
		time.Sleep(min(max(waited/10, shortestPause), longestPause))
	}
}
