package barrier_test

import (
	"context"
	"errors"
	"testing"

	"github.com/tidewire/tidewire/internal/barrier"
)

func TestTicketNeedsARoundThatBeganAfterIt(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	b := barrier.New()
	before := b.Take()
	round := b.Begin()
	if len(b.Wanted()) != 0 {
		t.Error("a round is still wanted after it began")
	}
	during := b.Take()
	b.Pass(round)
	if err := b.Wait(ended, before); err != nil {
		t.Errorf("Wait for a ticket from before the round = %v", err)
	}
	if err := b.Wait(ended, during); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait for a ticket from during the round = %v, want it to block", err)
	}
	<-b.Wanted()
	b.Begin() // This round fails, and the next one covers its tickets.
	go b.Pass(b.Begin())
	if err := b.Wait(t.Context(), during); err != nil {
		t.Error(err)
	}
}

func TestNilBarrierHoldsNothing(t *testing.T) {
	t.Parallel()
	var b *barrier.Barrier
	if err := b.Wait(t.Context(), b.Take()); err != nil {
		t.Error(err)
	}
}
