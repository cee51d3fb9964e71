package webhooks

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// reportInterval is the least time between two reports of a node to one partition.
const reportInterval = 100 * time.Millisecond

// reporter appends the changes of a tracker to the log of its partition.
type reporter struct {
	*Service
	node      string
	partition int
	tracker   *tracker

	unsent []changeEntry
	sent   int // makes the idempotency key of unsent[0]
}

// run reports until ctx ends, and then tries once to report the rest.
func (r *reporter) run(ctx context.Context) {
	r.tracker.requestFull()
	defer r.tracker.forget()
	for ctx.Err() == nil {
		next := r.tracker.expire()
		err := r.flush(ctx)
		if err != nil {
			r.storeFailed(ctx, err)
			backoff.Sleep(ctx, storeRetry)
			continue
		}
		backoff.Sleep(ctx, reportInterval)
		var expiry <-chan time.Time
		if !next.IsZero() {
			expiry = time.After(time.Until(next))
		}
		select {
		case <-r.tracker.wake:
		case <-expiry:
		case <-ctx.Done():
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = r.flush(last) // The node's eviction releases whatever it leaves.
}

// flush repeats the entries whose append has failed, and then reports what has changed since.
func (r *reporter) flush(ctx context.Context) error {
	if err := r.send(ctx); err != nil {
		return err
	}
	changes, full := r.tracker.take()
	r.unsent = append(reportsOf(r.node, changes, full), r.tracker.takeNotices()...)
	return r.send(ctx)
}

func (r *reporter) send(ctx context.Context) error {
	for len(r.unsent) > 0 {
		key := r.node + "/" + strconv.Itoa(r.sent)
		if _, err := r.append(ctx, changesLog(r.partition), r.unsent[0], stream.AppendOptions{Key: key}); err != nil {
			return err
		}
		r.unsent = r.unsent[1:]
		r.sent++
	}
	return nil
}

// reportsOf sorts changes and splits them into entries. A full report has an entry even if it is
// empty.
func reportsOf(node string, changes []change, full bool) []changeEntry {
	if len(changes) == 0 && !full {
		return nil
	}
	slices.SortFunc(changes, func(a, b change) int {
		switch {
		case a.Released && b.Released:
			return compareSubjects(b.Subject, a.Subject)
		case a.Released:
			return 1
		case b.Released:
			return -1
		}
		return compareSubjects(a.Subject, b.Subject)
	})
	entries := []changeEntry{{Type: typeReport, Node: node, First: full}}
	filled := 0
	for _, c := range changes {
		size := c.size() + len(c.Data)
		if filled+size > entryBytes {
			entries = append(entries, changeEntry{Type: typeReport, Node: node})
			filled = 0
		}
		filled += size
		last := &entries[len(entries)-1]
		last.Changes = append(last.Changes, c)
	}
	return entries
}
