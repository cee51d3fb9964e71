package admin

import (
	"context"
	"errors"
	"testing"
)

func TestReloadRunsOnceForAnID(t *testing.T) {
	t.Parallel()
	var rs reloads
	calls, rejected := 0, errors.New("rejected")
	reload := func(ctx context.Context) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		calls++
		return rejected
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for i, step := range []struct {
		ctx   context.Context
		id    string
		err   error
		calls int
	}{
		{ended, "a", context.Canceled, 0}, // A request that gave up does not count as the reload.
		{t.Context(), "a", rejected, 1},
		{t.Context(), "a", rejected, 1},
		{t.Context(), "b", rejected, 2},
	} {
		if err := rs.once(step.ctx, step.id, reload); !errors.Is(err, step.err) || calls != step.calls {
			t.Errorf("step %d: once = %v after %d reloads, want %v after %d", i, err, calls, step.err, step.calls)
		}
	}
}

func TestDifferingDigestsAreAFinding(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, want string }{
		{"1", "1", ""},
		{"1", "", ""},
		{"2", "1", "Nodes apply different configurations: 1 on b; 2 on a."},
	} {
		got := ""
		for _, f := range digestFindings([]nodeConfig{{Node: "a", Digest: c.a}, {Node: "b", Digest: c.b}}) {
			got += f.Message
		}
		if got != c.want {
			t.Errorf("digests %q and %q: got %q, want %q", c.a, c.b, got, c.want)
		}
	}
}
