package ratelog_test

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/ratelog"
)

func TestEachReasonIsLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := ratelog.New(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 100 {
			log.Warn("m", strconv.Itoa(i%2))
		}
		time.Sleep(10 * time.Second)
		log.Warn("m", "0")
		if strings.Count(out.String(), "\n") != 3 || !strings.Contains(out.String(), "suppressed=98") {
			t.Errorf("logged:\n%s", &out)
		}
	})
}
