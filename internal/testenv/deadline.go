package testenv

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/timing"
)

// Extend adds an hour to one of the product's deadlines until the test ends. That affects the whole
// process, so the test must not be parallel, although its subtests may be.
func Extend(t testing.TB, deadline *timing.Deadline) {
	t.Helper()
	t.Setenv("TIDEWIRE_TEST_EXTENDED", "1") // Setenv panics in a test that is or becomes parallel.
	t.Cleanup(deadline.Extend(time.Hour))
}
