package documents

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// This file decides when the changed webhook is sent. Its queue is the table: see queue.go.

const (
	notifyInterval = time.Second
	// A document is due when two scans have found no new row, or after nine scans.
	notifyQuiet  = notifyInterval * 3 / 2
	notifyLatest = notifyInterval * 17 / 2
	// idleScanInterval bounds the time between two scans when the feed reports no insert.
	idleScanInterval = 30 * time.Second
	eventsPerRequest = 100
	// changedPartition is none of the ordered partitions. Its events have no order.
	changedPartition = -2
)

var (
	// requestDelays follow requests that achieved nothing, and documentDelays the failures of one
	// document's event. So a backend that is down is spared, and one bad document delays no other.
	requestDelays  = backoff.Backoff{Initial: notifyInterval / 2, Max: 5 * time.Second}
	documentDelays = backoff.Backoff{Initial: notifyInterval / 2, Max: time.Minute}
)

// notifier is owned by its goroutine.
type notifier struct {
	service   *Service
	epoch     string
	seq       uint64
	waiting   map[string]*changedDocument // by name
	scannedAt time.Time

	batchSize int
	failures  int // requests in a row that failed
	retryAt   time.Time
}

// changedDocument is a document that has rows of which the application has not been told.
type changedDocument struct {
	decl   *declaration
	layout *layout
	name   string
	key    []row.Value

	rows      int64 // as last counted
	since     time.Time
	changedAt time.Time
	failures  int
	retryAt   time.Time
	claim     string // the last one that this node has won
}

func (c *changedDocument) isDue(now time.Time) bool {
	return !now.Before(c.retryAt) && (now.Sub(c.changedAt) >= notifyQuiet || now.Sub(c.since) >= notifyLatest)
}

func (s *Service) runNotifications() {
	n := &notifier{service: s, epoch: rand.Text(), batchSize: eventsPerRequest}
	for backoff.Sleep(s.ctx, notifyInterval) {
		inserted := s.inserted.Swap(false)
		if inserted || len(n.waiting) > 0 || s.Rows.Guards.WithoutFeed() || time.Since(n.scannedAt) >= idleScanInterval {
			n.scan()
			n.sendDue()
			n.reportBacklog()
		}
	}
}

// scan replaces the waiting documents by those that the tables have now.
func (n *notifier) scan() {
	s := n.service
	ctx, cancel := context.WithTimeout(s.ctx, loadTimeout)
	defer cancel()
	now := time.Now()
	found := map[string]*changedDocument{}
	var queues []row.Name
	for _, decl := range s.declarations() {
		if !decl.Notifies() {
			continue
		}
		l, err := s.layoutOf(ctx, decl)
		var counts []row.Row
		if err == nil {
			queues = append(queues, l.Updates.Name)
			counts, err = s.read(ctx, l.selectUnnotifiedCounts())
		}
		if err != nil && s.ctx.Err() == nil {
			s.inserted.Store(true)
			s.log.Warn("changed documents could not be found; their webhooks wait", fmt.Sprintf("%q: %v", decl.pattern, err))
		}
		for _, r := range counts {
			key, rows := r[:len(r)-1], r[len(r)-1].Int()
			name := fill(decl.pattern, decl.paramsOf(l, key))
			c := cmp.Or(n.waiting[name], &changedDocument{name: name, key: key, since: now})
			c.decl = decl
			c.layout = l
			if c.rows != rows {
				c.rows = rows
				c.changedAt = now
			}
			found[name] = c
		}
	}
	s.queues.Store(&queues)
	n.waiting = found
	n.scannedAt = now
}

func (n *notifier) sendDue() {
	now := time.Now()
	due := slices.DeleteFunc(slices.Collect(maps.Values(n.waiting)), func(c *changedDocument) bool { return !c.isDue(now) })
	slices.SortFunc(due, func(a, b *changedDocument) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), a.since.Compare(b.since))
	})
	for len(due) > 0 && !time.Now().Before(n.retryAt) && n.service.ctx.Err() == nil {
		size := min(n.batchSize, len(due))
		n.send(n.prepare(due[:size]))
		due = due[size:]
	}
}

// prepare reads the rows of some documents. It leaves out those that another node sends.
func (n *notifier) prepare(due []*changedDocument) (ready []*notification) {
	s := n.service
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	for _, c := range due {
		one, err := s.readNotification(ctx, c)
		switch {
		case err != nil:
			n.postpone(c, err)
		case len(one.rows) > 0 && s.claim(ctx, one):
			ready = append(ready, one)
		default:
			delete(n.waiting, c.name)
		}
	}
	return ready
}

func (n *notifier) send(ready []*notification) {
	s := n.service
	if len(ready) == 0 {
		return
	}
	batch := webhooks.Batch{Partition: changedPartition, Epoch: n.epoch}
	for _, one := range ready {
		// The clock keeps the numbers rising across restarts, and close together across nodes.
		n.seq = max(n.seq+1, uint64(time.Now().UnixMicro()))
		batch.Events = append(batch.Events, webhooks.Event{
			Seq: n.seq, Type: webhooks.Changed, Time: time.Now().UTC().Truncate(time.Millisecond),
			Document: one.of.name, Params: one.of.decl.paramsOf(one.of.layout, one.of.key), Actors: one.actors,
		})
	}
	handled, err := s.cfg.Webhooks.Send(s.ctx, batch)
	for _, one := range ready[:handled] {
		if err := s.markNotified(one); err != nil {
			n.postpone(one.of, err)
		} else {
			delete(n.waiting, one.of.name)
		}
	}
	if handled > 0 {
		n.failures = 0
		n.batchSize = min(2*n.batchSize, eventsPerRequest)
	}
	if err == nil || handled == len(ready) {
		return
	}
	// A backend handles events in order, so the first that is left may be the cause.
	ready[handled].of.fail()
	pause := webhooks.RetryAfter(err)
	if handled == 0 {
		n.failures++
		pause = max(pause, requestDelays.Delay(n.failures))
		n.batchSize = 1
	}
	n.retryAt = time.Now().Add(pause)
}

func (c *changedDocument) fail() {
	c.failures++
	c.retryAt = time.Now().Add(documentDelays.Delay(c.failures))
}

func (n *notifier) postpone(c *changedDocument, err error) {
	c.fail()
	if n.service.ctx.Err() == nil {
		n.service.log.Warn("the rows of a changed document could not be read or marked; its webhook is sent again", fmt.Sprintf("%q: %v", c.name, err))
	}
}

func (n *notifier) reportBacklog() {
	var oldest time.Time
	failures := n.failures
	for _, c := range n.waiting {
		failures = max(failures, c.failures)
		if oldest.IsZero() || c.since.Before(oldest) {
			oldest = c.since
		}
	}
	n.service.cfg.Webhooks.ReportBacklog(changedPartition, len(n.waiting), oldest, failures)
}
