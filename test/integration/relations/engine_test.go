package relations_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/testenv"
)

// engine is a running engine whose reads can be held back.
type engine struct {
	*live.Engine
	t     testing.TB
	gate  sync.RWMutex // locked: no read returns
	held  atomic.Int32 // reads at the gate
	mu    sync.Mutex
	shown map[*live.Entry][]string // the rows after each frame
}

type gated struct {
	feed.Database
	gate *sync.RWMutex
	held *atomic.Int32
}

func (g gated) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	err := g.Database.Read(ctx, f)
	g.held.Add(1)
	defer g.held.Add(-1)
	g.gate.RLock()
	defer g.gate.RUnlock()
	return err
}

func (g gated) Unwrap() feed.Database { return g.Database }

func start(db *database) *engine {
	e := &engine{t: db.t, shown: map[*live.Entry][]string{}}
	e.Engine = run(db.t, live.Options{
		Database: gated{db.Database, &e.gate, &e.held}, Debounce: time.Millisecond, Retry: 20 * time.Millisecond, Linger: -1,
		Publish: func(en *live.Entry, _ live.Frame) {
			e.mu.Lock()
			defer e.mu.Unlock()
			e.shown[en] = append(e.shown[en], idsOf(en))
		},
	})
	return e
}

// holdReads lets no read return until release is called, or the test ends.
func (e *engine) holdReads() (release func()) {
	e.gate.Lock()
	release = sync.OnceFunc(e.gate.Unlock)
	e.t.Cleanup(release)
	return release
}

func (e *engine) awaitHeldRead() {
	e.t.Helper()
	testenv.Eventually(e.t, "a read", func() bool { return e.held.Load() > 0 })
}

func run(t testing.TB, o live.Options) *live.Engine {
	o.Logger = cmp.Or(o.Logger, quiet)
	o.ReadTimeout = 2 * testenv.Patience
	e := live.New(o)
	done := make(chan error)
	go func() { done <- e.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	check(t, e.CatchUp(t.Context()))
	return e
}

func check(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func (e *engine) open(name, input string, actor int) *live.Entry {
	e.t.Helper()
	en, err := e.Acquire(e.t.Context(), name, json.RawMessage(input), json.RawMessage(claimsOf(actor)))
	check(e.t, err)
	return en
}

// settle waits until the entries show everything that was committed.
func (e *engine) settle(entries ...*live.Entry) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), 2*testenv.Patience)
	defer cancel()
	testenv.Eventually(e.t, "the feed", func() bool { return e.CatchUp(ctx) == nil })
	for _, en := range entries {
		_, _, err := en.Mark().Wait(ctx)
		check(e.t, err)
	}
}

func (e *engine) want(en *live.Entry, ids string) {
	e.t.Helper()
	if e.settle(en); idsOf(en) != ids {
		e.t.Fatalf("rows %q, want %q", idsOf(en), ids)
	}
}

func (e *engine) await(en *live.Entry, ids string) {
	e.t.Helper()
	testenv.Eventually(e.t, "the rows "+ids, func() bool { return idsOf(en) == ids })
}

// frames returns the rows after each frame since the last call.
func (e *engine) frames(en *live.Entry) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer delete(e.shown, en)
	return e.shown[en]
}

func rowsOf[T any](en *live.Entry) []T {
	var frame struct{ Rows []T }
	must(0, json.Unmarshal(en.Snapshot().Payload, &frame))
	return frame.Rows
}

func idsOf(en *live.Entry) string {
	var out []string
	for _, r := range rowsOf[struct{ ID any }](en) {
		out = append(out, fmt.Sprint(r.ID))
	}
	return strings.Join(out, " ")
}
