package resources

import (
	"log/slog"
	"runtime/debug"
	"strings"
	"testing"
)

// It is not parallel, because the soft limit belongs to the process.
func TestTheSoftLimitFollowsTheContainerUnlessItIsSet(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for _, c := range []struct {
		container    int64
		setting      string
		memory, soft int64
		log          string
	}{
		{0, "", 0, before, ""},
		{0, "off", 0, before, ""},
		{0, "300MiB", 300 << 20, before, ""},
		{1e10, "", 1e10, 9e9, "follows the container"},
		{1e10, "off", 1e10, before, ""},
		{1e10, "300MiB", 1e10, before, ""},
		{1e10, "20GiB", 1e10, before, "GOMEMLIMIT is above"},
	} {
		var log strings.Builder
		m := Memory{Setting: c.setting, Container: func() (int64, error) { return c.container, nil }}
		memory, _ := m.limit(slog.New(slog.NewTextHandler(&log, nil)))
		soft := debug.SetMemoryLimit(before)
		if memory != c.memory || soft != c.soft || !strings.Contains(log.String(), c.log) || c.log == "" && log.Len() > 0 {
			t.Errorf("%+v: memory %d, soft limit %d, log %q", c, memory, soft, log.String())
		}
	}
}

func TestALargerHeapGrowsByASmallerShare(t *testing.T) {
	t.Parallel()
	for live, want := range map[uint64]int{0: 200, 10 << 20: 200, 64 << 20: 200, 80 << 20: 160, 100 << 20: 120, 128 << 20: 100, 8 << 30: 100} {
		if got := gcPercentFor(live); got != want {
			t.Errorf("gcPercentFor(%d MiB) = %d, want %d", live>>20, got, want)
		}
	}
}
