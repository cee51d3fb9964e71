package lanes_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
)

func TestIdleLimitIsShortOnlyForDeclaredWrites(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		declared bool
		timeout  time.Duration // zero means no deadline
		want     time.Duration
	}{
		{"a function", false, 30 * time.Second, 32 * time.Second},
		{"a function without a deadline", false, 0, 5 * time.Minute},
		{"a declared write", true, 30 * time.Second, 15 * time.Second},
		{"a declared write near its deadline", true, 3500 * time.Millisecond, 5 * time.Second},
		{"a declared write without a deadline", true, 0, 15 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := lanes.With(t.Context(), lanes.Work{Declared: c.declared})
			if c.timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.timeout)
				defer cancel()
			}
			if got := lanes.IdleLimit(ctx); got != c.want {
				t.Errorf("%s: IdleLimit = %s, want %s", c.name, got, c.want)
			}
		})
	}
}
