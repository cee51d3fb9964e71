package testenv

import (
	"testing"
	"time"
)

// RedisM runs tests that use a Redis cluster, for goleak.VerifyTestMain.
type RedisM struct {
	*testing.M
	// HasLeaks reports whether unexpected goroutines are running.
	HasLeaks func() bool
}

// Run then waits for the goroutines of closed clients to end. The client library keeps the
// connections to a node that has left its cluster for five seconds, and nothing cuts that short.
func (m RedisM) Run() int {
	const patience = 30 * time.Second
	code := m.M.Run()
	deadline := time.Now().Add(patience)
	for code == 0 && m.HasLeaks() && time.Now().Before(deadline) {
		time.Sleep(100 * time.Millisecond)
	}
	return code
}
