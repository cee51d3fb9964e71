package rowguard

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/barrier"
)

const (
	// minRoundInterval is the least time between the beginnings of two probes.
	minRoundInterval = 10 * time.Millisecond
	// retryInterval is the pause after a probe that failed.
	retryInterval = 200 * time.Millisecond
	// patience is how long a request waits for the feed. It is as long as a live query takes to be
	// reported stale.
	patience = 4 * time.Second
	// silenceSteps is how often the watchdog acts in [Options.Silence].
	silenceSteps = 8
)

var errSilent = errors.New("the change feed is down or behind")

// Ticket returns a ticket for data that already exists. It does not block.
func (g *Guards) Ticket() barrier.Ticket { return g.barrier.Take() }

// Passed returns the newest ticket for which the checks have received all earlier commits.
func (g *Guards) Passed() barrier.Ticket { return g.barrier.Passed() }

// Wait returns when a ticket has passed, or with the error of ctx.
func (g *Guards) Wait(ctx context.Context, ticket barrier.Ticket) error {
	return g.barrier.Wait(ctx, ticket)
}

// overdue reports whether a request would wait for the feed in vain.
func (g *Guards) overdue() bool { return g.probingFor() >= patience }

// probingFor returns for how long rounds have been tried without success.
func (g *Guards) probingFor() time.Duration {
	since := g.probing.Load()
	if since == 0 {
		return 0
	}
	return time.Duration(g.now() - since)
}

func (g *Guards) runRounds(ctx context.Context) {
	pause := time.NewTimer(0)
	defer pause.Stop()
	for failed := false; ; {
		if !failed && !received(ctx, g.barrier.Wanted()) {
			return
		}
		if !received(ctx, pause.C) {
			return
		}
		pause.Reset(minRoundInterval)
		failed = g.round(ctx) != nil
		if failed {
			pause.Reset(retryInterval)
		}
	}
}

// received waits for a value, and reports false if ctx ends first.
func received[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

func (g *Guards) round(ctx context.Context) error {
	began := g.now()
	g.probing.CompareAndSwap(0, began)
	ticket := g.barrier.Begin()
	g.rounds.Add(1)
	if err := g.opts.Engine.CatchUp(ctx); err != nil {
		return err
	}
	g.confirmed.Store(began)
	g.probing.Store(0)
	g.barrier.Pass(ticket)
	return nil
}

// watchSilence keeps the holds confirmed while no message does, and fails them when it cannot.
func (g *Guards) watchSilence(ctx context.Context) {
	step := max(g.opts.Silence/silenceSteps, minRoundInterval)
	tick := time.NewTicker(step)
	defer tick.Stop()
	for received(ctx, tick.C) {
		unconfirmed := time.Duration(g.now() - g.confirmed.Load())
		switch {
		case !g.inUse() || unconfirmed < step:
		case unconfirmed >= g.opts.Silence && g.probingFor() >= step:
			for _, h := range g.allHolds() {
				h.fail(errSilent)
			}
		default:
			g.Ticket()
		}
	}
}
