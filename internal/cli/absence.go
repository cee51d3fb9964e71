package cli

import (
	"fmt"
	"sync/atomic"
	"time"
)

// absence ends a command whose server is away for too long. Its methods are called on the goroutine
// that runs the connection, or before that goroutine begins.
type absence struct {
	most time.Duration // zero: there is no end
	end  func(error)

	timer  *time.Timer // nil while the server is there
	reason atomic.Pointer[error]
}

// begins is told that the server is not there yet, and of each failure. The time counts from the
// first call, and the last one has the reason.
func (a *absence) begins(err error) {
	a.reason.Store(&err)
	if a.timer == nil && a.most > 0 {
		a.timer = time.AfterFunc(a.most, func() {
			a.end(&lostError{fmt.Errorf("no server for %v: %w", a.most, *a.reason.Load())})
		})
	}
}

// ends is told when the server does what it was asked for, and when the connection has ended.
func (a *absence) ends() {
	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
}
