package health_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/health"
)

// phase is a time in which the node and its peers are ready or not.
type phase struct {
	seconds       int
	ready, others bool
}

func TestNodeStandsDownOnlyWhileAnotherIsBetter(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		phases []phase
		moves  int32
		down   bool
	}{
		"all is well":                     {phases: []phase{{60, true, true}}},
		"all nodes are sick":              {phases: []phase{{600, false, false}}},
		"a short fault":                   {phases: []phase{{9, false, true}, {60, true, true}}},
		"it is the last to recover":       {phases: []phase{{600, false, false}, {9, false, true}, {60, true, true}}},
		"it flaps":                        {phases: []phase{{9, false, true}, {1, true, true}, {9, false, true}}},
		"it alone is sick":                {phases: []phase{{12, false, true}}, moves: 1, down: true},
		"it stays sick":                   {phases: []phase{{32, false, true}}, moves: 3, down: true},
		"it recovers":                     {phases: []phase{{12, false, true}, {1, true, true}}, moves: 1},
		"the others fall sick afterwards": {phases: []phase{{12, false, true}, {1, false, false}}, moves: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var now atomic.Pointer[phase]
				var moves atomic.Int32
				m := &health.Monitor{
					Check: func(context.Context) error {
						if now.Load().ready {
							return nil
						}
						return errors.New("sick")
					},
					OthersReady: func(context.Context) bool { return now.Load().others },
					SendAway:    func() { moves.Add(1) },
					Logger:      slog.New(slog.DiscardHandler),
				}
				var running sync.WaitGroup
				running.Go(func() { m.Run(t.Context()) })
				t.Cleanup(running.Wait)
				request, leave := context.WithCancel(m.Context(t.Context()))
				work, cancel := health.Detach(request, time.Hour)
				defer cancel()
				leave()
				for _, p := range c.phases {
					now.Store(&p)
					time.Sleep(time.Duration(p.seconds) * time.Second)
					synctest.Wait()
				}
				if down := m.Down() != nil; down != c.down || moves.Load() != c.moves {
					t.Errorf("down: %t, want %t; moved clients %d times, want %d", down, c.down, moves.Load(), c.moves)
				}
				if ended := work.Err() != nil; ended != (c.moves > 0) {
					t.Errorf("the work in progress has ended: %t", ended)
				}
			})
		})
	}
}
