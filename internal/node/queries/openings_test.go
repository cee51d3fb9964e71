package queries

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// openingLog adds numbered openings, and notes those that have begun.
type openingLog struct {
	openings openings
	added    int

	mu    sync.Mutex // guards below
	begun []int
	done  []func() // of begun
}

func (l *openingLog) add(ctx context.Context, query string, count int) {
	for range count {
		number := l.added
		l.added++
		l.openings.add(ctx, query, func(done func()) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.begun = append(l.begun, number)
			l.done = append(l.done, done)
		})
	}
}

// end ends the openings with the numbers from first up to, but not including, last.
func (l *openingLog) end(first, last int) {
	for number := first; number < last; number++ {
		l.mu.Lock()
		done := l.done[number]
		l.mu.Unlock()
		done()
	}
}

func (l *openingLog) expectBegun(t *testing.T, want int) {
	t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.begun) != want || !slices.IsSorted(l.begun) {
		t.Fatalf("%d have begun (in order: %t), want %d", len(l.begun), slices.IsSorted(l.begun), want)
	}
}

func TestScreensOpenInTheOrderOfTheirArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l openingLog
		for range openingPlaces {
			l.add(t.Context(), "inbox", 1)
			l.add(t.Context(), "people", 1)
		}
		l.expectBegun(t, openingPlaces)
		l.end(0, 3)
		l.expectBegun(t, openingPlaces+3)
		l.end(3, l.added)
		l.expectBegun(t, l.added)
	})
}

func TestSlowQueriesLeaveThePlacesToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l openingLog
		for range 3 * openingPlaces {
			l.add(t.Context(), "report", 1)
			l.add(t.Context(), "search", 1)
		}
		l.add(t.Context(), "people", 1)
		l.expectBegun(t, openingPlaces)
		time.Sleep(timing.OpeningPlace.Duration())
		l.expectBegun(t, l.added)

		l.end(0, l.added)
		l.add(t.Context(), "report", 2*openingPlaces) // It is not slow any more, and takes places again.
		l.expectBegun(t, l.added-openingPlaces)
	})
}

func TestEndedSubscriptionsLeaveTheQueue(t *testing.T) {
	for name, c := range map[string]struct{ before, ended, after, wantWaiting int }{
		"all that wait":      {openingPlaces, 1000, 0, 0},
		"between others":     {openingPlaces + 2, 1000, 3, 5},
		"some that are read": {openingPlaces - 2, 1000, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var l openingLog
				ctx, cancel := context.WithCancel(t.Context())
				l.add(t.Context(), "inbox", c.before)
				l.add(ctx, "inbox", c.ended)
				l.add(t.Context(), "inbox", c.after)
				cancel()
				l.expectBegun(t, openingPlaces)
				if got := l.openings.waiting.Len(); got != c.wantWaiting {
					t.Fatalf("%d wait, want %d", got, c.wantWaiting)
				}
				l.end(0, openingPlaces)
				l.expectBegun(t, openingPlaces+c.wantWaiting)
			})
		})
	}
}

// A busy node has reads that take long, while others of the same query end.
func TestABusyNodeKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l openingLog
		place := timing.OpeningPlace.Duration()
		l.add(t.Context(), "inbox", 3*openingPlaces)
		for ended := 1; ended <= 6; ended++ {
			time.Sleep(place * 2 / 3)
			l.end(ended-1, ended)
			l.expectBegun(t, openingPlaces+ended)
		}
		time.Sleep(place) // No read ends any more, so the query is blocked.
		l.expectBegun(t, l.added)
	})
}
