package node

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
)

// lastingRecorder accepts the deadlines that an event stream sets.
type lastingRecorder struct{ *httptest.ResponseRecorder }

func (lastingRecorder) SetWriteDeadline(time.Time) error { return nil }

func TestGuardIsAskedEachHourAboutAnAnonymousRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var questions atomic.Int64
		guard := func(context.Context, Access) error {
			if asked := questions.Add(1); asked > 2 {
				return ErrDenied
			}
			return nil
		}
		backends := auth.NewAPIKeys(map[string]auth.Identity{adminKey: {Claims: map[string]any{access.RoleClaim: access.RoleAdmin}}})
		n, err := New(Options{Backend: backends, Portable: true, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.DurableStream("poll", DurableStreamOptions{Guard: guard, Idle: 24 * time.Hour}); err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		var hasEnded atomic.Bool
		t.Cleanup(running.Wait)
		running.Go(func() { _ = n.Run(t.Context()) })
		synctest.Wait()
		create := httptest.NewRequest(http.MethodPut, "/v1/durable-streams/poll", nil)
		create.Header.Set("Authorization", "Bearer "+adminKey)
		n.ServeHTTP(httptest.NewRecorder(), create)
		running.Go(func() {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/durable-streams/poll?offset=-1&live=sse", nil)
			r.Header.Set("Accept", "text/event-stream")
			w := lastingRecorder{httptest.NewRecorder()}
			n.ServeHTTP(w, r)
			t.Logf("the request has ended with %d %.100q", w.Code, w.Body)
			hasEnded.Store(true)
		})
		for hour := range int64(3) {
			time.Sleep(50 * time.Minute)
			if questions.Load() != hour+1 || hasEnded.Load() != (hour == 2) {
				t.Errorf("in hour %d: %d questions, ended: %v", hour, questions.Load(), hasEnded.Load())
			}
		}
	})
}
