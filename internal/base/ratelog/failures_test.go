package ratelog_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
)

func TestFailuresAreLoggedForThreeSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := ratelog.Failures(slog.New(slog.NewTextHandler(&out, nil))).With("node", "a")
		for i := range 100 {
			log.Warn("read failed", "query", i/10, "attempt", i)
		}
		log.Error("write failed")
		log.Info("draining")
		log.Info("draining")
		time.Sleep(10 * time.Second)
		log.Warn("read failed", "query", 0)
		for text, want := range map[string]int{"read failed": 4, "query=2": 1, "write failed": 1, "draining": 2, "omitted=79": 1} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%q is logged %d times, want %d:\n%s", text, got, want, &out)
			}
		}
	})
}
