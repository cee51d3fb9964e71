package rowguard

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
)

const (
	// minRoundInterval is the least time between the beginnings of two probes.
	minRoundInterval = 10 * time.Millisecond
	// retryInterval is the pause after a probe that failed.
	retryInterval = 200 * time.Millisecond
	// patience is how long a request waits for a round. It is longer than the four seconds after
	// which the engine does without its feed.
	patience = 6 * time.Second
	// silenceSteps is how often the watchdog acts in [Options.Silence].
	silenceSteps = 8
)

var errSilent = errors.New("neither the change feed nor the database answers")

// Ticket returns a ticket for data that already exists. It does not block.
func (g *Guards) Ticket() barrier.Ticket { return g.barrier.Take() }

// Passed returns the newest ticket whose earlier commits a [Question] takes into account.
func (g *Guards) Passed() barrier.Ticket { return g.barrier.Passed() }

// Wait returns when a ticket has passed, or with the error of ctx.
func (g *Guards) Wait(ctx context.Context, ticket barrier.Ticket) error {
	return g.barrier.Wait(ctx, ticket)
}

// ConfirmedAt returns when the last round began that has passed.
func (g *Guards) ConfirmedAt() time.Time { return g.started.Add(time.Duration(g.confirmed.Load())) }

// overdue reports whether a request would wait for a round in vain.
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
	if err := g.opts.Engine.Advance(ctx); err != nil {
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

// watchUnconfirmed bounds how long a hold lasts on an old answer while no message asks for a new
// one. It concerns the undecided holds, and all holds while there is no feed. They are asked twice
// in [Options.Silence], and have half of it to answer.
func (g *Guards) watchUnconfirmed(ctx context.Context) {
	period := max(g.opts.Silence/2, minRoundInterval)
	tick := time.NewTicker(period)
	defer tick.Stop()
	for received(ctx, tick.C) {
		limited, cancel := context.WithTimeout(ctx, period)
		g.confirmDoubtful(limited)
		cancel()
	}
}

func (g *Guards) confirmDoubtful(ctx context.Context) {
	holds := g.allHolds()
	if !g.WithoutFeed() {
		holds = slices.DeleteFunc(holds, func(h *Hold) bool { return !Undecided(h.Answer()) })
	} else if len(holds) > 0 && g.Wait(ctx, g.Ticket()) != nil {
		return // The database does not answer, which is the case of watchSilence.
	}
	questions := make([]Question, len(holds))
	g.Gather(func() {
		for i, h := range holds {
			questions[i] = h.Ask()
		}
	})
	for _, q := range questions {
		if Undecided(q.Wait(ctx)) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			q.hold.fail(errLateRead)
		}
	}
}
