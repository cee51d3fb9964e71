package barrier_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/hub/barrier"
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

func TestLeasePassesTicketsUntilItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := barrier.New()
		lease := func(round barrier.Ticket) {
			b.Pass(round)
			b.Lease(round, time.Now().Add(time.Second), time.Now().Add(2*time.Second))
		}
		want := func(when string, passed, wanted bool) {
			t.Helper()
			gotPassed := b.Take() <= b.Passed()
			if gotWanted := len(b.Wanted()) > 0; gotPassed != passed || gotWanted != wanted {
				t.Errorf("%s: passed = %t and a round is wanted = %t, want %t and %t", when, gotPassed, gotWanted, passed, wanted)
			}
		}
		lease(b.Begin())
		want("at first", true, false)
		time.Sleep(time.Second)
		want("when the renewal is due", true, true)
		round := b.Begin()
		want("during the renewal", true, false)
		time.Sleep(time.Second)
		want("after the end", false, true)

		b.EndLease()
		lease(round)
		want("after a round that began before EndLease", false, true)
		lease(b.Begin())
		want("after a later round", true, false)
		if b.Request() <= b.Passed() {
			t.Error("a requested round has passed already")
		}
		b.EndLease()
		want("after EndLease", false, true)
	})
}
