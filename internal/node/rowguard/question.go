package rowguard

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

const (
	// graceWithFeed is how long the receivers of some data wait for the reads of a few of them.
	graceWithFeed = 250 * time.Millisecond
	// graceWithoutFeed is longer, because every receiver needs a read then.
	graceWithoutFeed = time.Second
)

// Question asks a hold for its answer after all that the tickets which have passed wait for. It is
// put in one step and awaited in another, so that the reads of many holds can run together.
type Question struct {
	hold   *Hold
	check  rowcheck.Check // nil if the hold has ended
	mark   rowcheck.Mark  // nil if the check has nothing to wait for
	covers barrier.Ticket
}

// Ask starts the read that the answer needs, if any. It does not block. h must not be nil.
func (h *Hold) Ask() Question {
	q := Question{hold: h, covers: h.guards.Passed(), check: h.current()}
	if q.check != nil {
		q.mark = q.check.Mark()
	}
	return q
}

// Gather calls a function that asks many holds, whose reads then share statements. The function
// must not block.
func (g *Guards) Gather(ask func()) { g.opts.Engine.Gather(ask) }

// Peek returns the answer if it needs no wait. Otherwise the answer is undecided.
func (q Question) Peek() error {
	if q.mark != nil {
		return errUndecided
	}
	return q.answer()
}

// answer is called when the mark has passed. It is undecided if the check has been replaced.
func (q Question) answer() error {
	h := q.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failure == nil && h.check != q.check {
		return errUndecided
	}
	h.cleared = max(h.cleared, q.covers)
	return h.answerLocked()
}

// Wait returns the answer. It is undecided only if ctx ends first, and the hold goes on then.
func (q Question) Wait(ctx context.Context) error {
	h := q.hold
	for {
		var err error
		if q.mark != nil {
			err = q.mark.Wait(ctx)
		}
		if err == nil {
			if answer := q.answer(); !Undecided(answer) {
				return answer
			}
		}
		switch {
		case ctx.Err() != nil:
			return errUndecided
		case q.check.Ended():
			h.awaitRenewal(ctx, q.check)
		case err != nil:
			h.fail(err)
		}
		q = h.Ask()
	}
}

// awaitRenewal returns when a check that has ended is replaced, the hold has failed, or ctx ends.
func (h *Hold) awaitRenewal(ctx context.Context, ended rowcheck.Check) {
	g := h.guards
	renewed := make(chan struct{})
	g.mu.Lock()
	stopped := g.ctx.Err()
	if stopped == nil {
		g.renewals.Go(func() {
			h.renew(ended)
			close(renewed)
		})
	}
	g.mu.Unlock()
	if stopped != nil {
		h.fail(stopped)
		return
	}
	received(ctx, renewed)
}

// Confirm asks a question and waits for its answer. The hold fails if ctx ends first, so the answer
// is never undecided. ctx should come from [Guards.Deadline].
func (h *Hold) Confirm(ctx context.Context) error {
	if answer := h.Ask().Wait(ctx); !Undecided(answer) {
		return answer
	}
	h.fail(ctx.Err())
	return h.Answer()
}

// Grace bounds how long the receivers of some data wait for those among them that are undecided.
func (g *Guards) Grace(ctx context.Context) (context.Context, context.CancelFunc) {
	if g.WithoutFeed() {
		return context.WithTimeout(ctx, graceWithoutFeed)
	}
	return context.WithTimeout(ctx, graceWithFeed)
}

// Deadline bounds how long data is held back for an undecided receiver.
func (g *Guards) Deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, g.opts.Silence)
}

// WithoutFeed reports whether the change feed is down or behind, so that reads take its place.
func (g *Guards) WithoutFeed() bool { return g.opts.Engine.WithoutFeed() }
