package keyreuse

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

// The entries of a log have the times of their store, and a deletion has that of a node. So the
// node reads the store's clock, by appending an entry, and records the deletion by that clock too.
const (
	clockLog = logs.RecordPrefix + "clock/now"
	// clockProbes makes it unlikely that a reading depends on one slow append.
	clockProbes     = 3
	readingLifetime = time.Second
)

// clockReading says that the store's clock showed at most one time when the node's showed another.
type clockReading struct{ store, node time.Time }

// convert returns the store's time for one of the node. It can be late by the time that an append
// takes to arrive, which withholds more, but it is never early.
func (c clockReading) convert(t time.Time) time.Time { return c.store.Add(t.Sub(c.node)) }

func probeClock(ctx context.Context, store stream.Store) (clockReading, error) {
	asked := time.Now()
	if _, err := store.Append(ctx, clockLog, []byte{0}, stream.AppendOptions{Retain: stream.Retention{Count: 1}}); err != nil {
		return clockReading{}, err
	}
	page, err := stream.Last(ctx, store, clockLog, 1)
	if err != nil {
		return clockReading{}, err
	}
	if len(page.Entries) == 0 {
		return clockReading{}, errors.New("the store has lost the entry that reads its clock")
	}
	stamped := page.Entries[0].Time.Round(0)
	if stamped.Equal(stamped.Truncate(time.Millisecond)) { // Redis and NATS round down.
		stamped = stamped.Add(time.Millisecond)
	}
	return clockReading{store: stamped, node: asked}, nil
}

func (k *Keeper) readClock(ctx context.Context) (best clockReading, _ error) {
	if last := k.clock.Load(); last != nil && time.Since(last.node) < readingLifetime {
		return *last, nil
	}
	for i := range clockProbes {
		reading, err := probeClock(ctx, k.Store)
		if err != nil {
			return best, err
		}
		if i == 0 || reading.store.Before(best.convert(reading.node)) {
			best = reading
		}
	}
	k.clock.Store(&best)
	return best, nil
}

// addStoreTimes gives the deletions in a record their times by the store's clock.
func (k *Keeper) addStoreTimes(ctx context.Context, o *owner) error {
	lacksDeletion := o.isDeleted() && o.DeletedInStore.IsZero()
	lacksForeign := !o.ForeignUntil.IsZero() && o.ForeignInStore.IsZero()
	if k.Database != nil || !lacksDeletion && !lacksForeign {
		return nil
	}
	clock, err := k.readClock(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnsaved, err)
	}
	if lacksDeletion {
		o.DeletedInStore = clock.convert(o.DeletedAt)
	}
	if lacksForeign {
		o.ForeignInStore = clock.convert(o.ForeignUntil)
	}
	return nil
}
