package integration_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/stream"
)

// slowStart is a store that tells the end of the control log only once answer is closed.
type slowStart struct {
	stream.Store
	answer chan struct{}
}

func (s slowStart) Head(ctx context.Context, name string) (stream.Head, error) {
	if name == controlLog {
		select {
		case <-s.answer:
		case <-ctx.Done():
			return stream.Head{}, ctx.Err()
		}
	}
	return s.Store.Head(ctx, name)
}

// A node follows revocations from the end of the control log, so it would miss one that came
// between a decision and its first read. If that read times out, clients reconnect later instead.
func TestStartingNodeDecidesNothingBeforeItFollowsRevocations(t *testing.T) {
	t.Parallel()
	for _, engineAnswers := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store := slowStart{stream.NewMemory(stream.MemoryOptions{}), make(chan struct{})}
			var decisions atomic.Int32
			n, err := tidewire.New(tidewire.Options{
				Cluster: &tidewire.Cluster{Store: store}, Portable: true, Logger: slog.New(slog.DiscardHandler),
				Authenticate: func(*http.Request) (*tidewire.Grant, error) {
					decisions.Add(1)
					return nil, nil
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			var running, requests sync.WaitGroup
			running.Go(func() { _ = n.Run(t.Context()) })
			t.Cleanup(running.Wait)
			get := func(path string) int {
				w := httptest.NewRecorder()
				n.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
				return w.Code
			}
			paths := []string{"/v1/channels/a/events", "/v1/objects/o.1/log"}
			for _, path := range paths {
				requests.Go(func() { get(path) })
			}
			health := get("/healthz")
			synctest.Wait()
			if got := decisions.Load(); got != 0 || health != http.StatusOK {
				t.Errorf("before the first read: %d decisions, want 0; /healthz = %d", got, health)
			}
			if engineAnswers {
				close(store.answer)
			}
			requests.Wait()
			if got := int(decisions.Load()); got != len(paths) {
				t.Errorf("the engine answers: %t; %d decisions, want %d", engineAnswers, got, len(paths))
			}
		})
	}
}
