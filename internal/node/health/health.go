// Package health decides whether a node of a cluster stands down: it fails its readiness probe,
// sends its clients away and refuses new ones, so that a proxy without health checks gets them to
// another node.
//
// # States
//
// A node is serving, doubtful or down.
//
//   - serving → doubtful: the node is not ready, and another node is.
//   - doubtful → down: that has been so at each check for ten seconds. The nodes of a cluster
//     recover from a shared outage within that time of each other, and then keep their clients.
//   - doubtful or down → serving: the node is ready, or no other node is.
//
// A node therefore sends its clients away at most once in ten seconds, however it flaps.
package health

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

const (
	interval = time.Second
	grace    = 10 * time.Second
)

// Monitor has the state of one node. Its fields are set before Run, and its methods may be called
// from any goroutine.
type Monitor struct {
	// Check returns why the node is not ready, or nil.
	Check func(context.Context) error
	// OthersReady reports whether another node is ready.
	OthersReady func(context.Context) bool
	// SendAway has all clients connect again. It is repeated while the node is down, for the
	// clients that were being admitted.
	SendAway func()
	Logger   *slog.Logger

	mu     sync.Mutex // guards below
	reason error      // nil unless the node is down
	work   map[context.Context]context.CancelFunc
}

// Down returns why the node stands down, or nil if it does not.
func (m *Monitor) Down() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reason
}

// Run checks the node until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var due time.Time // when clients are next sent away; zero while the node is serving
	for backoff.Sleep(ctx, interval) {
		reason := m.Check(ctx)
		switch {
		case reason == nil || !m.OthersReady(ctx):
			due = time.Time{}
			m.set(nil)
		case due.IsZero():
			due = time.Now().Add(grace)
		case !time.Now().Before(due):
			due = time.Now().Add(grace)
			m.set(reason)
			m.SendAway()
		}
	}
}

// set changes the reason, and ends the work of a node that is down.
func (m *Monitor) set(reason error) {
	m.mu.Lock()
	wasDown := m.reason != nil
	m.reason = reason
	if reason != nil {
		for _, cancel := range m.work {
			cancel()
		}
	}
	m.mu.Unlock()
	switch {
	case reason != nil && !wasDown:
		m.Logger.Warn("this node is not ready, but another is; moving clients to other nodes", "reason", reason)
	case reason == nil && wasDown:
		m.Logger.Info("this node accepts clients again")
	}
}

type contextKey struct{}

// Context returns a context that carries m, for [Detach].
func (m *Monitor) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, m)
}

// Detach returns a context for work that outlives its request. It ends after the timeout, or when
// the node stands down, so that the client can try another node.
func Detach(request context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request), timeout)
	m, ok := request.Value(contextKey{}).(*Monitor)
	if !ok {
		return ctx, cancel
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.work == nil {
		m.work = map[context.Context]context.CancelFunc{}
	}
	m.work[ctx] = cancel
	return ctx, func() {
		cancel()
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.work, ctx)
	}
}
