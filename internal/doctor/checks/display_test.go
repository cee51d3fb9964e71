package checks

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/query/advise"
)

func TestOnlyAnInterruptedPassIsRepeated(t *testing.T) {
	t.Parallel()
	mistake := finding.Warn("KEY_REUSED", "a", "message", "fix")
	interruption := finding.Warn(CodeIncomplete, "database", "message", "fix").As(finding.Unknown)
	type outcome struct{ passes, announced, shown int }
	for interruptions, want := range map[int]outcome{0: {1, 1, 1}, 2: {3, 2, 1}, 100: {maxPasses, 2, 2}} {
		synctest.Test(t, func(t *testing.T) {
			var got outcome
			d := &display{
				show:     func(all []finding.Finding) { got.shown = len(all) },
				announce: func(finding.Finding) { got.announced++ },
			}
			d.follow(t.Context(), func() []finding.Finding {
				got.passes++
				if got.passes <= interruptions {
					return []finding.Finding{mistake, interruption}
				}
				return []finding.Finding{mistake}
			})
			if got != want {
				t.Errorf("with %d interruptions: %+v, want %+v", interruptions, got, want)
			}
		})
	}
}

func TestCancelledPassShowsNothing(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	d := &display{show: func(all []finding.Finding) { t.Fatalf("shown: %v", all) }}
	d.follow(ctx, func() []finding.Finding {
		cancel()
		return []finding.Finding{{Code: codeDatabaseError}}
	})
}

func TestConsoleGetsEachMessageAsAWarning(t *testing.T) {
	t.Parallel()
	var got []finding.Finding
	d := &display{show: func(all []finding.Finding) { got = all }, announce: func(finding.Finding) {}}
	d.replace([]finding.Finding{
		finding.Warn("A", "a", "first", "fix"),
		finding.Warn("A", "a", "second", "fix"),
		finding.Warn("A", "a", "first", "fix"),
		finding.Warn("B", "b", "failure", "fix").As(finding.Critical),
		finding.Warn("C", "c", "hint", "fix").As(finding.Hint),
		finding.Warn(advise.CodeIndex, "d", "index", "fix"),
	})
	want := []finding.Finding{finding.Warn("A", "a", "first; second", "fix"), finding.Warn("B", "b", "failure", "fix")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("shown (-want +got):\n%s", diff)
	}
}
