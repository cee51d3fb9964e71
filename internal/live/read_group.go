package live

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// On a node with PostgreSQL, package lanes bounds the connections of blocked and slow reads. Such a
// read must not keep a reader either, so the reader leaves it behind after stallTime. The groups
// that are left behind still count toward the bound of their own query.

const (
	stallTime = 50 * time.Millisecond
	// maxOpeners bounds the actors, and the inputs, that a slow read names.
	maxOpeners = 16
)

// postponement is what the entries of an interrupted read take to their next one.
type postponement struct {
	setback   lanes.Setback
	deadline  time.Time // of the first attempt
	operation activity.Record
}

// serve reads a group, and returns when that has ended or stalled.
func (r *reads) serve(ctx context.Context, group *readGroup, stalled *sync.WaitGroup) {
	if activity.TrackerFrom(ctx) == nil || sqlinfo.GateOf(r.e.opts.Database) == nil {
		r.readTracked(ctx, group)
		return
	}
	done := make(chan struct{})
	stalled.Go(func() {
		r.readTracked(ctx, group)
		close(done)
		r.rouse()
	})
	if group.postponed() == nil {
		select {
		case <-done:
			return
		case <-time.After(stallTime):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	group.stalled = true
}

// readTracked reads and releases a group, as one operation.
func (r *reads) readTracked(ctx context.Context, group *readGroup) {
	subject := activity.Subject{Kind: activity.Query, Name: group.t.def.Name, Actors: group.openers, Inputs: group.inputs}
	if group.t.verdictOnly {
		subject.Kind = activity.RowGuard
		subject.Name = group.t.entity
	}
	ctx, op := activity.TrackerFrom(ctx).Begin(ctx, subject, activity.Database)
	work := lanes.Work{Repeat: lanes.ByCaller, Access: group.t.verdictOnly}
	if earlier := group.postponed(); earlier != nil {
		work.Setback = earlier.setback
		op.Continue(earlier.operation)
	}
	results, took, err := r.read(lanes.With(ctx, work), group)
	r.release(group, results, took)
	if _, interrupted := errors.AsType[*lanes.Setback](err); interrupted {
		op.Suspend()
	} else {
		op.End(err)
	}
}

// postponed returns the postponement with the latest deadline, or nil for a first attempt.
func (g *readGroup) postponed() (latest *postponement) {
	for _, w := range g.waits {
		if w.postponed != nil && (latest == nil || w.postponed.deadline.After(latest.deadline)) {
			latest = w.postponed
		}
	}
	return latest
}

// deadline returns when the read times out. All its attempts share one timeout.
func (g *readGroup) deadline(timeout time.Duration) time.Time {
	if earlier := g.postponed(); earlier != nil {
		return earlier.deadline
	}
	return time.Now().Add(timeout)
}

// postpone queues the unfinished readings of an interrupted attempt again.
func (r *reads) postpone(ctx context.Context, all []*reading, setback *lanes.Setback) {
	next := &postponement{setback: *setback, operation: activity.From(ctx).State()}
	next.deadline, _ = ctx.Deadline()
	for _, rd := range all {
		if rd.done {
			continue
		}
		rd.en.mu.Lock()
		rd.en.read.postponed = next
		rd.most = rd.en.read.most // No entry has made the statement fail.
		rd.en.mu.Unlock()
		r.finish(rd, errOthers)
	}
}

// noteOpener remembers who waits for the first read of an entry.
func noteOpener(en *Entry, attributes json.RawMessage) {
	var actor struct{ ID string }
	_ = json.Unmarshal(attributes, &actor) // An actor without an id is not named.
	en.mu.Lock()
	defer en.mu.Unlock()
	en.read.opener = actor.ID
}

// openers returns the actors who wait for the group.
func (g *readGroup) openers() (ids []string) {
	if g.kind != kindFirst {
		return nil
	}
	for _, w := range g.waits {
		w.en.mu.Lock()
		id := w.en.read.opener
		w.en.mu.Unlock()
		if id != "" && len(ids) < maxOpeners && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// inputs returns the parameters of the group's entries, which include the claims that they read.
func (g *readGroup) inputs() (texts []string) {
	for _, w := range g.waits[:min(maxOpeners, len(g.waits))] {
		texts = append(texts, w.en.ident.text)
	}
	return slices.Compact(texts)
}
