// Package logbatchtest checks the stores that take batches.
package logbatchtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// logCount is more than the appends that [logbatch.AppendEach] makes at once.
const logCount = 300

// batchAt returns an entry for each log, which must be at an offset.
func batchAt(offset uint64) []logbatch.Entry {
	entries := make([]logbatch.Entry, logCount)
	for i := range entries {
		options := stream.AppendOptions{Expect: &stream.Position{Offset: offset}, Lasting: true}
		entries[i] = logbatch.Entry{Name: fmt.Sprint("log", i), Data: fmt.Append(nil, i), Options: options}
	}
	return entries
}

func wantAppended(t *testing.T, entries []logbatch.Entry, offset uint64) {
	t.Helper()
	for _, e := range entries {
		if e.Err != nil || e.Result.Offset != offset {
			t.Fatalf("%s: appended at %d with %v, want the offset %d", e.Name, e.Result.Offset, e.Err, offset)
		}
	}
}

// wrapper is like a type of a user that embeds a store, and has an Append of its own.
type wrapper struct {
	stream.Store
	batches
}

// batches has another name than Store, so that a type can embed both.
type batches = logbatch.Store

var errWrapped = errors.New("the wrapper was called")

func (wrapper) Append(context.Context, string, []byte, stream.AppendOptions) (stream.Appended, error) {
	return stream.Appended{}, errWrapped
}

// Results checks that each entry has its own result and reaches its watcher. It returns the
// distinct times of the entries, of which a store with transactions has one for each.
func Results(t *testing.T, s stream.Store) (times int) {
	var watched atomic.Int64
	stop, err := s.Watch("log7", func(string, stream.Entry) { watched.Add(1) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	entries := batchAt(0)
	entries[0].Name = ""
	entries[1].Options.Expect.Offset = 9
	logbatch.Append(t.Context(), s, entries)
	if !errors.Is(entries[0].Err, stream.ErrInvalid) || !errors.Is(entries[1].Err, stream.ErrMoved) || watched.Load() != 1 {
		t.Errorf("the errors are %v and %v, and the watcher got %d entries", entries[0].Err, entries[1].Err, watched.Load())
	}
	wantAppended(t, entries[2:], 1)
	seen := map[int64]bool{}
	for i := 2; i < logCount; i += 33 {
		page, err := s.Read(t.Context(), entries[i].Name, stream.Position{}, 9)
		if err != nil || len(page.Entries) != 1 || string(page.Entries[0].Data) != fmt.Sprint(i) {
			t.Fatalf("log%d has %+v, %v", i, page.Entries, err)
		}
		seen[page.Entries[0].Time.UnixNano()] = true
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	late, wrapped := batchAt(1)[2:3], batchAt(1)[2:3]
	logbatch.Append(ended, s, late)
	logbatch.Append(t.Context(), wrapper{s, s.(logbatch.Store)}, wrapped)
	if !errors.Is(late[0].Err, context.Canceled) || !errors.Is(wrapped[0].Err, errWrapped) {
		t.Errorf("with an ended context: %v; through a wrapper: %v", late[0].Err, wrapped[0].Err)
	}
	return len(seen)
}

// OneRoundTrip checks that a server gets a whole batch while its answers are held back. open
// returns a store that reaches the server at an address.
func OneRoundTrip(t *testing.T, server string, open func(addr string) stream.Store) {
	network := testenv.NewProxy(t, server, testenv.ProxyOptions{})
	s, direct := open(network.Addr), open(server)
	entries := batchAt(0)
	logbatch.Append(t.Context(), s, entries) // The store connects, and learns what it needs.
	wantAppended(t, entries, 1)

	entries = batchAt(1)
	var appending sync.WaitGroup
	func() {
		release := network.Hold(testenv.ToClient)
		defer release()
		appending.Go(func() { logbatch.Append(t.Context(), s, entries) })
		arrived := 0
		testenv.Eventually(t, "the server has all entries", func() bool {
			for ; arrived < logCount; arrived++ {
				if head, err := direct.Head(t.Context(), fmt.Sprint("log", arrived)); err != nil || head.Offset < 2 {
					return false
				}
			}
			return true
		})
	}()
	appending.Wait()
	wantAppended(t, entries, 2)
}
