package postgres

import (
	"context"
	"sync"
	"time"

	logs "github.com/tidewire/tidewire/stream"
)

const (
	// pulseLate is the silence of the shared feed's log after which its leader may have gone.
	pulseLate = sharedBeat + 500*time.Millisecond
	// probeLate is how long a probe waits before it suspects the same.
	probeLate = 250 * time.Millisecond
)

// pulse tells a process that would lead the shared feed whether the present leader seems alive, so
// that it asks the server only when there is a doubt. It may be used concurrently.
type pulse struct {
	doubts chan struct{} // has an element when the server should be asked

	mu    sync.Mutex    // guards below
	at    logs.Position // of the last entry of the log
	heard time.Time     // when that came
}

func (p *pulse) note(at logs.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = at
	p.heard = time.Now()
}

func (p *pulse) last() (at logs.Position, heard time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at, p.heard
}

func (p *pulse) doubt() {
	select {
	case p.doubts <- struct{}{}:
	default:
	}
}

// awaitDoubt returns when the log has been silent for too long, or doubt was called.
func (p *pulse) awaitDoubt(ctx context.Context) error {
	for {
		_, heard := p.last()
		left := pulseLate - time.Since(heard)
		if left <= 0 {
			return ctx.Err()
		}
		select {
		case <-time.After(left):
		case <-p.doubts:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
