package rowguard

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/wire"
)

const testSilence = 30 * time.Second

// fakeEngine has one check, whose every mark waits for a read.
type fakeEngine struct {
	rowcheck.Engine
	rowcheck.Check
	withoutFeed bool
	readTime    time.Duration
	found       rowcheck.Verdict // by a read

	verdict, reads atomic.Int32
}

func (*fakeEngine) Configure(int, func(rowcheck.Check)) {}
func (*fakeEngine) Advance(context.Context) error       { return nil }
func (e *fakeEngine) WithoutFeed() bool                 { return e.withoutFeed }
func (*fakeEngine) Gather(mark func())                  { mark() }
func (*fakeEngine) Ended() bool                         { return false }
func (*fakeEngine) Release()                            {}
func (e *fakeEngine) Mark() rowcheck.Mark               { return e }

func (e *fakeEngine) Verdict(rowcheck.Key) rowcheck.Verdict {
	return rowcheck.Verdict(e.verdict.Load())
}

func (e *fakeEngine) Acquire(context.Context, string, rowcheck.Rule, rowcheck.Key, json.RawMessage) (rowcheck.Check, error) {
	return e, nil
}

func (e *fakeEngine) Wait(ctx context.Context) error {
	e.reads.Add(1)
	if !received(ctx, time.After(e.readTime)) {
		return ctx.Err()
	}
	e.verdict.Store(int32(e.found))
	return nil
}

func (e *fakeEngine) open(t *testing.T, verdict rowcheck.Verdict) *Hold {
	e.verdict.Store(int32(verdict))
	g := New(Options{Engine: e, Timeout: 10 * time.Second, Silence: testSilence, Waits: budget.NewWaits(10), Logger: slog.New(slog.DiscardHandler)})
	g.Follower = idleFollower{}
	go func() { _ = g.Run(t.Context()) }()
	rule, err := NewRule("channel", "project.{id}", &access.RowGuard{Entity: "project"})
	if err != nil {
		t.Fatal(err)
	}
	h, err := g.Open(t.Context(), Request{Rule: rule, Name: "project.7", Actor: access.Actor{ID: "ann"}})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func describe(answer error) string {
	switch {
	case answer == nil:
		return "yes"
	case Undecided(answer):
		return "undecided"
	case access.Denied(answer):
		return "no"
	case errors.Is(answer, &wire.Error{Code: wire.CodeGuardFailed}):
		return "failed"
	}
	return answer.Error()
}

func TestAnswersOfAHold(t *testing.T) {
	const (
		visible, hidden, undecided = rowcheck.Visible, rowcheck.Hidden, rowcheck.Undecided
		quick, slow, stuck         = time.Millisecond, 500 * time.Millisecond, time.Hour
	)
	inGrace := func(ctx context.Context, h *Hold) error {
		ctx, cancel := h.guards.Grace(ctx)
		defer cancel()
		return h.Ask().Wait(ctx)
	}
	confirm := func(ctx context.Context, h *Hold) error {
		ctx, cancel := h.guards.Deadline(ctx)
		defer cancel()
		return h.Confirm(ctx)
	}
	sync := func(ctx context.Context, h *Hold) error { return h.Sync(ctx) }
	idle := func(_ context.Context, h *Hold) error {
		time.Sleep(testSilence)
		synctest.Wait()
		return h.Answer()
	}
	for name, c := range map[string]struct {
		withoutFeed   bool
		before, found rowcheck.Verdict
		readTime      time.Duration
		ask           func(context.Context, *Hold) error
		want, later   string
	}{
		"a quick read confirms":             {false, visible, visible, quick, inGrace, "yes", "yes"},
		"a quick read revokes":              {false, visible, hidden, quick, inGrace, "no", "no"},
		"a slow read outlasts the grace":    {false, visible, hidden, slow, inGrace, "undecided", "yes"},
		"the grace is longer with no feed":  {true, visible, hidden, slow, inGrace, "no", "no"},
		"a slow read restores access":       {false, undecided, visible, slow, confirm, "yes", "yes"},
		"the deadline fails the hold":       {false, undecided, visible, stuck, confirm, "failed", "failed"},
		"a request waits for the read":      {false, undecided, visible, slow, sync, "yes", "yes"},
		"a request fails, but not its hold": {false, undecided, visible, stuck, sync, "failed", "undecided"},
		"an idle hold with a feed lasts":    {false, visible, hidden, stuck, idle, "yes", "yes"},
		"an idle undecided hold fails":      {false, undecided, visible, stuck, idle, "failed", "failed"},
		"an idle hold with no feed is read": {true, visible, hidden, quick, idle, "no", "no"},
		"and fails if the read is stuck":    {true, visible, visible, stuck, idle, "failed", "failed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := &fakeEngine{withoutFeed: c.withoutFeed, readTime: c.readTime, found: c.found}
			h := e.open(t, c.before)
			got := describe(c.ask(t.Context(), h))
			if later := describe(h.Answer()); got != c.want || later != c.later {
				t.Errorf("%s: got %s and then %s, want %s and then %s", name, got, later, c.want, c.later)
			}
		})
	}
}

func TestOneReadCoversAllEarlierTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &fakeEngine{withoutFeed: true, found: rowcheck.Visible}
		h := e.open(t, rowcheck.Visible)
		first := h.Ticket()
		if err := h.guards.Wait(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		second := h.Ticket()
		err := errors.Join(h.After(t.Context(), second), h.After(t.Context(), first), h.After(t.Context(), second))
		if err != nil || e.reads.Load() != 1 {
			t.Errorf("%d reads and the error %v, want one read", e.reads.Load(), err)
		}
		if err := h.Sync(t.Context()); err != nil || e.reads.Load() != 2 {
			t.Errorf("%d reads and the error %v after a later ticket, want two reads", e.reads.Load(), err)
		}
	})
}

type idleFollower struct{}

func (idleFollower) Follow([]*Rule)                         {}
func (idleFollower) Prepare()                               {}
func (idleFollower) Start(context.Context, *sync.WaitGroup) {}
