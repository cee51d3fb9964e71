package streamtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// Shared is an empty engine that several processes use, each by a store of its own.
type Shared struct {
	// Open returns another store. It is closed by t.Cleanup.
	Open func() stream.Store
	// Cut cuts the connections over which the stores hear of appends. Nil if there are none.
	Cut func()
	// Lose makes the engine lose all entries, as a crash or a failover would, and returns when it
	// is back. Nil if it cannot.
	Lose func()
}

// RunShared runs the suite for stores that share an engine.
func RunShared(t *testing.T, open func(t *testing.T) Shared) {
	for _, tc := range []struct {
		name string
		test func(*testing.T, Shared)
	}{
		{"one order", func(t *testing.T, s Shared) { oneOrder(t, s, nil) }},
		{"one order while pushes are cut", func(t *testing.T, s Shared) {
			if s.Cut == nil {
				return
			}
			oneOrder(t, s, s.Cut)
		}},
		{"one of many stores finds what it expects", sharedExpect},
		{"one key from many stores", sharedKey},
		{"reset by another", sharedReset},
		{"heads after a loss", lostEntries},
		{"linearizable", linearizable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			tc.test(t, open(t))
		})
	}
}

// oneOrder checks that the watchers of all stores see one order without gaps, and those of the
// appending store before Append returns.
func oneOrder(t *testing.T, shared Shared, disturb func()) {
	const stores, publishers, each = 3, 4, 60
	const total = stores * publishers * each
	type seen struct {
		mu      sync.Mutex
		entries []string
		known   map[string]bool
		all     chan struct{}
	}
	var wg sync.WaitGroup
	var watched [stores]*seen
	many := openMany(shared)
	for n, s := range many {
		w := &seen{known: map[string]bool{}, all: make(chan struct{})}
		watched[n] = w
		stop, err := s.Watch("a", func(_ string, e stream.Entry) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.entries = append(w.entries, fmt.Sprint(e.Offset, "=", string(e.Data)))
			w.known[string(e.Data)] = true
			if len(w.entries) == total {
				close(w.all)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
	}
	for n, s := range many {
		w := watched[n]
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					data := fmt.Sprint(n, " ", p, " ", i)
					if _, err := s.Append(t.Context(), "a", []byte(data), stream.AppendOptions{Key: data}); err != nil {
						t.Error(err)
						return
					}
					w.mu.Lock()
					if !w.known[data] {
						t.Errorf("%q was not seen when Append returned", data)
					}
					w.mu.Unlock()
				}
			})
		}
	}
	if disturb != nil {
		ctx, cancel := context.WithCancel(t.Context())
		var cutting sync.WaitGroup
		cutting.Go(func() {
			for ctx.Err() == nil {
				disturb()
			}
		})
		defer cutting.Wait()
		defer cancel()
	}
	wg.Wait()
	for n, w := range watched {
		select {
		case <-w.all:
		case <-time.After(30 * time.Second):
			w.mu.Lock()
			seen := len(w.entries)
			w.mu.Unlock()
			t.Fatalf("store %d has seen %d entries of %d", n, seen, total)
		}
		w.mu.Lock()
		for i, e := range w.entries {
			var offset int
			if _, err := fmt.Sscanf(e, "%d=", &offset); err != nil || offset != i+1 {
				t.Fatalf("store %d has seen %q as number %d", n, e, i+1)
			}
		}
		if !slices.Equal(w.entries, watched[0].entries) {
			t.Errorf("store %d has seen another order", n)
		}
		w.mu.Unlock()
	}
}

func openMany(shared Shared) (stores []stream.Store) {
	for range 3 {
		stores = append(stores, shared.Open())
	}
	return stores
}

func sharedExpect(t *testing.T, shared Shared) {
	stores := openMany(shared)
	for round := range uint64(20) {
		var wg sync.WaitGroup
		won := make(chan int, len(stores))
		for n, s := range stores {
			wg.Go(func() {
				switch a, err := s.Append(t.Context(), "lease", []byte{byte(n)}, stream.AppendOptions{Expect: &stream.Position{Offset: round}}); {
				case err == nil:
					won <- n
				case !errors.Is(err, stream.ErrMoved) || a.Offset != round+1:
					t.Errorf("%+v, %v", a, err)
				}
			})
		}
		wg.Wait()
		same(t, len(won), 1)
		p := must[stream.Page](t)(stream.Last(t.Context(), stores[0], "lease", 1))
		same(t, int(p.Entries[0].Data[0]), <-won)
	}
}

func sharedKey(t *testing.T, shared Shared) {
	var wg sync.WaitGroup
	for _, s := range openMany(shared) {
		for i := range 20 {
			wg.Go(func() {
				if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{Key: fmt.Sprint(i % 5)}); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	same(t, must[stream.Head](t)(shared.Open().Head(t.Context(), "a")).Offset, uint64(5))
}

// note is what a watcher was told.
type note struct {
	epoch string
	stream.Entry
}

func notes(t *testing.T, s stream.Store, name string) <-chan note {
	c := make(chan note, 100)
	stop, err := s.Watch(name, func(epoch string, e stream.Entry) { c <- note{epoch, e} })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return c
}

func next(t *testing.T, c <-chan note) note {
	t.Helper()
	select {
	case n := <-c:
		return n
	case <-time.After(30 * time.Second):
		t.Fatal("nothing came")
		return note{}
	}
}

// sharedReset checks that the watchers of another store see a reset by the epoch.
func sharedReset(t *testing.T, shared Shared) {
	a, b := shared.Open(), shared.Open()
	watched := notes(t, b, "a")
	for range 3 {
		add(t, a, "a", "1", "2")
		first, second := next(t, watched), next(t, watched)
		if err := a.Reset(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		same(t, []string{string(first.Data), string(second.Data)}, []string{"1", "2"})
		head := must[stream.Head](t)(b.Head(t.Context(), "a"))
		if head.Offset != 0 || head.Epoch == first.epoch {
			t.Fatalf("after a reset: %+v", head)
		}
	}
}

// lostEntries checks that an engine that has lost entries gives another epoch, and that watchers go
// on.
func lostEntries(t *testing.T, shared Shared) {
	if shared.Lose == nil {
		return
	}
	s, other := shared.Open(), shared.Open()
	watched := notes(t, other, "a")
	add(t, s, "a", "1", "2")
	before := next(t, watched)
	next(t, watched)
	untouched := must[stream.Head](t)(s.Head(t.Context(), "untouched"))
	shared.Lose()
	var after stream.Appended
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		var err error
		if after, err = s.Append(t.Context(), "a", []byte("3"), stream.AppendOptions{}); err == nil {
			break
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	if after.Epoch == before.epoch || after.Offset != 1 {
		t.Errorf("appended at %+v, before the loss the epoch was %s", after, before.epoch)
	}
	if n := next(t, watched); string(n.Data) != "3" || n.epoch != after.Epoch {
		t.Errorf("seen after the loss: %+v", n)
	}
	if h := must[stream.Head](t)(s.Head(t.Context(), "untouched")); h.Epoch == untouched.Epoch {
		t.Error("a log that nobody has used may have had entries, and has the same epoch")
	}
}

// counted is an operation on a log: an append, or a look at its head.
type counted struct {
	name   string
	append bool
}

// A log is a number that appends raise by one.
var logModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		logs := map[string][]porcupine.Operation{}
		for _, o := range history {
			name := o.Input.(counted).name
			logs[name] = append(logs[name], o)
		}
		var out [][]porcupine.Operation
		for _, l := range logs {
			out = append(out, l)
		}
		return out
	},
	Init: func() any { return uint64(0) },
	Step: func(state, in, out any) (bool, any) {
		n := state.(uint64)
		if in.(counted).append {
			n++
		}
		return out.(uint64) == n, n
	},
}

// linearizable checks appends and heads of several stores against one order of all operations.
func linearizable(t *testing.T, shared Shared) {
	rnd := testenv.Rand(t)
	var mu sync.Mutex
	var history []porcupine.Operation
	var wg sync.WaitGroup
	start := time.Now()
	for n, s := range openMany(shared) {
		for c := range 4 {
			wg.Go(func() {
				for range 100 {
					in := counted{string(rune('a' + rnd.IntN(4))), rnd.IntN(2) == 0}
					call := time.Since(start)
					var at stream.Position
					var err error
					if in.append {
						var a stream.Appended
						a, err = s.Append(t.Context(), in.name, []byte("x"), stream.AppendOptions{})
						at = a.Position
					} else {
						var h stream.Head
						h, err = s.Head(t.Context(), in.name)
						at = h.Position
					}
					if err != nil {
						t.Error(err)
						return
					}
					done := time.Since(start)
					mu.Lock()
					history = append(history, porcupine.Operation{ClientId: n*4 + c, Input: in, Call: int64(call), Output: at.Offset, Return: int64(done)})
					mu.Unlock()
				}
			})
		}
	}
	wg.Wait()
	if r := porcupine.CheckOperationsTimeout(logModel, history, 30*time.Second); r != porcupine.Ok {
		t.Errorf("%d operations are not linearizable: %v", len(history), r)
	}
}
