package cli

import (
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestPublishLatencyWhileTheBackendHangs(t *testing.T) {
	testenv.SpeedOnly(t)
	s := askingServer(t, func(asked) string {
		<-t.Context().Done()
		return `"allow":[]`
	})
	// Each connection stays within its burst of frames.
	measure := func() (p50, p99 time.Duration) {
		var took []time.Duration
		for range 25 {
			c := greeted(t, s.url, "t")
			c.expect("welcome", "data", "hi")
			for range 200 {
				start := time.Now()
				c.send("plain", "a")
				c.expect("published", "id", "a")
				took = append(took, time.Since(start))
			}
		}
		slices.Sort(took)
		return took[len(took)/2], took[len(took)*99/100]
	}
	p50, p99 := measure()
	t.Logf("no question waiting: p50 %v, p99 %v", p50, p99)

	for n := range 40 {
		c := greeted(t, s.url, "t")
		for i := range 25 {
			c.join(sprintf("guarded.%d", n*25+i))
		}
		c.send("plain", "a") // its answer shows that the server has read the commands before it
		c.expect("published", "id", "a")
	}
	p50, p99 = measure()
	t.Logf("1,000 questions waiting: p50 %v, p99 %v", p50, p99)
	if p99 >= 5*time.Millisecond {
		testenv.TooSlow(t, "p99 of a publish is %v, want less than 5ms", p99)
	}
}
