package client_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
)

// balancer passes requests to its nodes in turn. A node is the time that it takes for a write,
// frozen or refusing.
type balancer struct {
	nodes []time.Duration

	mu   sync.Mutex // guards below
	turn int
	keys []string
	done chan struct{}
}

const frozen, refusing = 24 * time.Hour, -1

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var in struct{ Mutations []struct{ Key string } }
	if r.Body == nil || json.NewDecoder(r.Body).Decode(&in) != nil {
		return nil, errors.New("no socket")
	}
	b.mu.Lock()
	takes, results := time.Duration(0), ""
	if len(in.Mutations) > 0 || b.turn > 0 { // The first write meets the first node.
		takes = b.nodes[b.turn%len(b.nodes)]
		b.turn++
	}
	if len(in.Mutations) > 0 {
		b.keys = append(b.keys, in.Mutations[0].Key)
		results = "{}"
	}
	b.mu.Unlock()
	if takes == refusing {
		return &http.Response{StatusCode: 503, Body: io.NopCloser(strings.NewReader(`{"code":"DRAINING","retryAfterMs":200}`))}, nil
	}
	if results != "" || takes == frozen {
		select {
		case <-time.After(takes):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	if results != "" {
		close(b.done)
	}
	return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(`{"results":[` + results + `]}`))}, nil
}

// A write gets past a node that is frozen or refuses it, and a slow one gets the time that it
// needs. The times are those of a fake clock.
func TestWriteGetsPastASickNode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes    []time.Duration
		attempts int
		within   time.Duration
	}{
		"one of two is frozen":   {[]time.Duration{frozen, 0}, 2, 12 * time.Second},
		"one of three is frozen": {[]time.Duration{frozen, 0, 0}, 2, 12 * time.Second},
		"one of two refuses":     {[]time.Duration{refusing, 0}, 2, time.Second},
		"the write takes 25 s":   {[]time.Duration{25 * time.Second}, 5, 2 * time.Minute},
		"three attempts meet it": {[]time.Duration{frozen, frozen, frozen, 0}, 4, 40 * time.Second},
	} {
		for _, way := range []string{"Mutate", "Enqueue"} {
			t.Run(name+"/"+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := &balancer{nodes: c.nodes, done: make(chan struct{})}
					box, err := client.OpenOutbox(filepath.Join(t.TempDir(), "outbox"))
					check(t, err)
					t.Cleanup(func() { _ = box.Close() })
					cl, err := client.New(client.Options{URL: "ws://fake", Outbox: box, Logger: quiet, HTTPClient: &http.Client{Transport: b}})
					check(t, err)
					var run sync.WaitGroup
					t.Cleanup(run.Wait)
					run.Go(func() { _ = cl.Run(t.Context()) })
					if way == "Enqueue" {
						enqueue(t, cl, "a")
					} else {
						run.Go(func() { _, _ = cl.Mutate(t.Context(), "write", "a", client.MutateOptions{}) })
					}
					select {
					case <-b.done:
					case <-time.After(c.within):
						t.Fatalf("the write is not applied after %v", c.within)
					}
					b.mu.Lock()
					defer b.mu.Unlock()
					if len(b.keys) != c.attempts || len(slices.Compact(slices.Clone(b.keys))) != 1 {
						t.Errorf("the attempts have the keys %q, want one key %d times", b.keys, c.attempts)
					}
				})
			})
		}
	}
}
