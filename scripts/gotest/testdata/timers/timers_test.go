package timers

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A timer that is already due runs on the thread of the goroutine that receives from it.
func TestSeveralGoroutinesReceiveFromDueTimers(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(*testing.T) {
			var receivers sync.WaitGroup
			for range 4 {
				receivers.Go(func() {
					for range 3000 {
						<-time.After(0)
					}
				})
			}
			receivers.Wait()
		})
	}
}
