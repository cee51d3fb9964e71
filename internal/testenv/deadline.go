package testenv

import (
	"context"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// Extend adds an hour to one of the product's deadlines until the test ends. That affects the whole
// process, so the test must not be parallel, although its subtests may be.
func Extend(t testing.TB, deadline *timing.Deadline) {
	t.Helper()
	t.Setenv("TIDEWIRE_TEST_EXTENDED", "1") // Setenv panics in a test that is or becomes parallel.
	t.Cleanup(deadline.Extend(time.Hour))
}

// AlwaysDue returns a context that claims a deadline within a second, but never reaches it. Limits
// that follow from a deadline are then short, and a slow machine still cannot miss it.
func AlwaysDue(ctx context.Context) context.Context { return alwaysDue{ctx} }

type alwaysDue struct{ context.Context }

func (alwaysDue) Deadline() (time.Time, bool) { return time.Now().Add(999 * time.Millisecond), true }
