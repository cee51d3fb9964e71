// Package turn keeps concurrent callers from all doing the same work, such as filling a cache.
package turn

import (
	"context"
	"sync/atomic"
)

// Turn lets one caller work at a time. Its zero value is ready to use.
type Turn struct {
	current atomic.Pointer[attempt]
}

type attempt struct {
	done   chan struct{} // closed by its caller, after failed is set
	failed bool
}

// Do calls work once no other caller is working, or returns the error of ctx. work begins by
// checking whether its result is there by now. No caller gets the error of another. After a
// failure, all who were waiting work at once, so that their timeouts do not add up.
func (t *Turn) Do(ctx context.Context, work func() error) error {
	own := &attempt{done: make(chan struct{})}
	for !t.current.CompareAndSwap(nil, own) {
		other := t.current.Load()
		if other == nil {
			continue
		}
		select {
		case <-other.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if other.failed {
			return work()
		}
	}
	defer close(own.done)
	defer t.current.Store(nil)
	err := work()
	own.failed = err != nil && ctx.Err() == nil
	return err
}
