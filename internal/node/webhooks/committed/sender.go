package committed

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/outbox"
)

const (
	// pollInterval finds the events of nodes that have died, and those that were set aside.
	// unusedInterval takes its place for an empty table that no mutation of this node fills.
	pollInterval   = time.Second
	unusedInterval = time.Minute
	// pollShare keeps the counting of a large backlog to a fiftieth of the time.
	pollShare = 50
	// gatherTime lets the events of a busy node share their transactions and requests.
	gatherTime = 20 * time.Millisecond
	// stopTimeout bounds the last transaction of a node that stops.
	stopTimeout = time.Second
	// maxStrikes is how often an event fails alone before the next is tried.
	maxStrikes = 3
	// maxSkipped bounds the skipped events. Further ones are set aside.
	maxSkipped = 1000
	// skipTime is longer than the strikes of one event take. A skipped event waits that long for
	// each skipped one, so that they leave time for the events behind them.
	skipTime = time.Second
)

var (
	retryDelays    = backoff.Backoff{Initial: 250 * time.Millisecond, Max: 10 * time.Second}
	setAsideDelays = backoff.Backoff{Initial: time.Minute, Max: time.Hour}
)

// sender is the state of [Service.Run].
type sender struct {
	*Service
	// turn is the next transaction. Its limit is 1 after a failure, and doubles with each success.
	turn   outbox.Turn
	leased *outbox.Table // nil unless it may have the lease
	due    bool          // events may be ready

	nextPoll time.Time
	failures int   // of requests, in a row
	suspect  int64 // the number of the event that has last failed alone
	strikes  int   // how often it has
	// An event that keeps failing alone is first skipped, since the handler may fail for all.
	// When another one succeeds, it is recalled to its place. If it fails then, it is set aside.
	skipped, recalled []string
}

// Run delivers events until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.db == nil {
		return
	}
	d := &sender{Service: s, turn: outbox.Turn{Sender: rand.Text(), Limit: outbox.MaxBatch}}
	for troubles := 0; ; {
		table, events, err := d.next(ctx)
		if ctx.Err() != nil {
			break
		}
		s.noteProblem(err)
		if err != nil {
			troubles++
			backoff.Sleep(ctx, retryDelays.Delay(troubles))
			continue
		}
		troubles = 0
		if len(events) == 0 {
			d.rest(ctx, table)
			continue
		}
		backoff.Sleep(ctx, d.settle(ctx, events, s.send(ctx, table, d.turn.Sender, events)))
	}
	d.release(context.WithoutCancel(ctx))
}

// next returns the events to send now. The table is nil if there is none.
func (d *sender) next(ctx context.Context) (table *outbox.Table, events []outbox.Event, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.webhooks.Timeout)
	defer cancel()
	if d.Declared() {
		table, err = d.findOrCreate(ctx)
	} else {
		table, err = d.find(ctx)
	}
	if table == nil {
		return nil, nil, err
	}
	if err := d.poll(ctx, table); err != nil || !d.due {
		return table, nil, err
	}
	events, err = d.take(ctx, table, d.turn.Limit)
	return table, events, err
}

// poll measures the backlog, if it is time.
func (d *sender) poll(ctx context.Context, table *outbox.Table) error {
	began := time.Now()
	if began.Before(d.nextPoll) {
		return nil
	}
	backlog, err := table.Backlog(ctx)
	// Also after an error, so that a backlog which is too large to count is still delivered.
	d.nextPoll = time.Now().Add(min(max(pollInterval, pollShare*time.Since(began)), outbox.Lease))
	d.due = d.due || err != nil || backlog.Due > 0
	if err != nil {
		return err
	}
	d.noteBacklog(backlog)
	if backlog.Events == 0 {
		d.failures = 0
	}
	if !d.InUse() {
		d.nextPoll = began.Add(unusedInterval)
	}
	return nil
}

func (d *sender) take(ctx context.Context, table *outbox.Table, limit int) ([]outbox.Event, error) {
	turn := d.turn
	turn.Limit = limit
	d.leased = table
	events, err := table.Take(ctx, turn)
	if err != nil {
		return nil, err
	}
	d.turn.Handled = nil
	d.turn.SetAside = nil
	d.turn.Skip = nil
	d.turn.Recall = nil
	if len(events) == 0 {
		d.leased = nil
	}
	return events, nil
}

// release settles the last request, and lets other nodes send.
func (d *sender) release(ctx context.Context) {
	if d.leased == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	_, _ = d.take(ctx, d.leased, 0) // At worst the lease expires, and events come again.
}

// rest waits for a commit, a declaration or, if there is a table, the next poll.
func (d *sender) rest(ctx context.Context, table *outbox.Table) {
	d.due = false
	backoff.Sleep(ctx, gatherTime)
	var poll <-chan time.Time
	if table != nil {
		poll = time.After(time.Until(d.nextPoll))
	}
	select {
	case <-d.wake:
		d.due = true
		if time.Until(d.nextPoll) > outbox.Lease { // The table is in use again.
			d.nextPoll = time.Now()
		}
	case <-poll:
	case <-ctx.Done():
	}
}

// settle plans the next turn after a request, and returns how long to wait before it.
func (d *sender) settle(ctx context.Context, events []outbox.Event, o outcome) time.Duration {
	d.turn.Handled = events[:o.handled]
	if o.handled > 0 {
		d.failures = 0
	}
	if o.handled > 0 && d.skipped != nil {
		d.recalled = d.skipped
		d.turn.Recall = d.skipped
		d.skipped = nil
	}
	if o.verdict == accepted {
		full := len(events) == d.turn.Limit
		d.turn.Limit = min(2*d.turn.Limit, outbox.MaxBatch)
		if full {
			return 0
		}
		return gatherTime
	}
	d.turn.Limit = 1
	d.failures++
	if o.verdict == unreachable {
		d.release(ctx) // Another node may reach the backend.
		return max(retryDelays.Delay(d.failures), o.retryAfter)
	}
	if len(events) == 1 {
		d.strike(events[0])
	}
	return max(retryDelays.Initial, o.retryAfter)
}

// strike notes that the backend has rejected an event that was sent alone.
func (d *sender) strike(e outbox.Event) {
	if d.suspect != e.Seq {
		d.suspect = e.Seq
		d.strikes = 0
	}
	d.strikes++
	// An event that has failed beside successful ones gets one attempt, so it delays no others.
	isToBlame := e.Deferrals > 0 || slices.Contains(d.recalled, e.ID)
	if d.strikes < maxStrikes && !isToBlame {
		return
	}
	if !isToBlame && len(d.skipped) < maxSkipped {
		if !slices.Contains(d.skipped, e.ID) {
			d.skipped = append(d.skipped, e.ID)
		}
		d.turn.Skip = &e
		d.turn.Delay = max(retryDelays.Delay(d.failures), time.Duration(len(d.skipped))*skipTime)
		return
	}
	d.turn.SetAside = &e
	d.turn.Delay = setAsideDelays.Delay(e.Deferrals + 1)
	d.warnings.Log(slog.LevelWarn, "set aside", "the backend keeps rejecting a committed event; it is set aside", "id", e.ID, "for", d.turn.Delay)
}
