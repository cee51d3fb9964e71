package durable

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/wire"
)

// A stream that was created by a batch of writes has a lease. Its writer sends a write at least
// once a second, with or without data, and an empty one is stored when a part of the lease has
// passed. So the time of the last entry shows that the writer lives, on any node. Without a lease,
// that time only shows how long the writer has been silent.

const (
	// minLease leaves a writer time for two writes.
	minLease = 2 * time.Second
	// renewalsPerLease is how often the lease of a silent writer is stored while it lasts.
	renewalsPerLease = 4
	// longestRetry is how long a writer may try to reach a server.
	longestRetry = 90 * time.Second
	// patrolInterval is the time between two looks for abandoned streams.
	patrolInterval = 500 * time.Millisecond
)

// abandonedAt returns when the writer of a stream counts as dead, unless it writes before.
func (t target) abandonedAt(s state) time.Time {
	if !s.leased {
		return s.written.Add(t.declared.Idle)
	}
	// No writer could renew its lease while this node was starting or its store was failing.
	outage := time.UnixMilli(t.streams.lastOutage.Load()).Sub(s.written)
	return s.written.Add(min(max(outage, 0), longestRetry) + t.declared.Lease)
}

// dueAt returns when an open stream ends by itself, unless it is written before.
func (t target) dueAt(s state) time.Time { return earlier(t.abandonedAt(s), s.deadline) }

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// current returns the tail of a stream that exists. If its writer counts as dead, it closes the
// stream first, so that no reader waits in vain.
func (t target) current(ctx context.Context) (tail, error) {
	end, idled, err := t.change(ctx, "", func(end tail) (*step, error) {
		if !end.exists() {
			return nil, errUnknown()
		}
		s := end.state
		if s.phase != open || time.Now().Before(t.abandonedAt(s)) {
			return nil, nil
		}
		s.phase = closedByIdleness
		return &step{state: s}, nil
	})
	if idled {
		t.streams.stats.idled.Add(1)
	}
	return end, err
}

// patrol ends the streams whose writers have died, until ctx ends.
func (s *Streams) patrol(ctx context.Context) {
	tick := time.NewTicker(patrolInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			due := s.tails.names(func(_ string, t *openTail) bool { return !now.Before(t.due) })
			workers.Each(due, storeCalls, func(name string) { s.find(name).closeIfAbandoned(ctx) })
			workers.Each(s.feeds.due(now), storeCalls, func(f *feed) { f.look(ctx) })
		}
	}
}

// closeIfAbandoned looks at a stream that is due. One without a lease or a webhook is left to its
// next reader, so its writer may still continue.
func (t target) closeIfAbandoned(ctx context.Context) {
	name := t.subject.Name
	end, _ := t.streams.tails.get(name)
	if t.declared == nil || !end.state.leased && !t.declared.reportsClosing {
		t.streams.tails.forget(name)
		return
	}
	_, _ = t.current(ctx) // After a failure the stream is still due.
}

func errSecondWriter() error {
	return wire.Errorf(wire.CodeStreamConflict, "the stream has the data of another writer; give each attempt a stream of its own")
}

// decideLease creates a stream of JSON values with a lease. A stream without data may be taken
// over, which also makes it safe to repeat the request.
func (d *declared) decideLease(end tail) (*step, error) {
	next, err := d.decideCreation(end, creation{contentType: jsonType})
	switch {
	case err != nil:
		return nil, err
	case next == nil && end.state.size > 0:
		return nil, errSecondWriter()
	case next == nil:
		next = &step{state: end.state}
	}
	next.state.leased = true
	return next, nil
}

// decideRenewal returns no step while the lease is fresh, and for a stream that needs none.
func (d *declared) decideRenewal(end tail, writer string) (*step, error) {
	s := end.state
	switch {
	case !end.exists():
		return nil, errUnknown()
	case s.belongsToOther(writer):
		return nil, errSecondWriter()
	case s.phase != open || !s.leased || time.Since(s.written) < d.Lease/renewalsPerLease:
		return nil, nil
	}
	return &step{state: s}, nil
}

// belongsToOther reports whether a stream with a lease has been written by another producer. Of
// two writers that have both found it empty, the first that writes keeps it.
func (s *state) belongsToOther(id string) bool {
	return s.leased && len(s.producers) > 0 && s.producers[0].id != id
}
