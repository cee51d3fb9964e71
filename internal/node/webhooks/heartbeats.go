package webhooks

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// A node exchanges heartbeats every three seconds: it appends its own, and reads those of the
// others. It does so earlier when there is news, or when a silent node's time is up. Only a
// heartbeat with news is announced to the other nodes, because an announcement costs PostgreSQL a
// transaction for each of them.
const (
	heartbeatInterval = 3 * time.Second
	// unsteadyInterval applies after a failure, and to a single node, which writes no heartbeats.
	unsteadyInterval = time.Second
	// leastInterval bounds how often news cause an exchange.
	leastInterval = 250 * time.Millisecond
	// heartbeatsKept bounds the log of nodes, and the inbox.
	heartbeatsKept = 4096
)

// arrival is an entry of the log of nodes.
type arrival struct {
	epoch string
	stream.Entry
}

// exchange sends a heartbeat and reads those of the others. A single node needs no log for it.
func (m *members) exchange(ctx context.Context) error {
	previous := m.began
	m.began = time.Now()
	select {
	case <-m.news: // This exchange deals with them.
	default:
	}
	if !m.Clustered {
		m.hear(m.heartbeat(), m.began)
		m.confirm(m.began, false)
		return nil
	}
	known := m.steady && m.began.Sub(previous) < ownerTimeout
	m.steady = false
	if err := m.watch(); err != nil {
		return err
	}
	sent, err := m.sendHeartbeat(ctx, known)
	if err != nil {
		return err
	}
	if m.at.Epoch == "" {
		return m.recall(ctx, m.began)
	}
	m.readInbox(sent)
	return nil
}

// awaitExchange returns when the next exchange is due, or ctx has ended.
func (m *members) awaitExchange(ctx context.Context) {
	backoff.Sleep(ctx, time.Until(m.began.Add(leastInterval)))
	select {
	case <-time.After(time.Until(m.nextExchange())):
	case <-m.news:
	case <-ctx.Done():
	}
}

func (m *members) nextExchange() time.Time {
	if !m.steady {
		return m.began.Add(unsteadyInterval)
	}
	next := m.began.Add(heartbeatInterval)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.nodes {
		deadline := m.evictionLocked(n)
		overdue := m.confirmed.Sub(n.heard) > heartbeatInterval
		if overdue && m.activeLocked(n) {
			deadline = n.heard.Add(ownerTimeout)
		}
		if deadline.After(m.confirmed) && deadline.Before(next) {
			next = deadline
		}
	}
	return next
}

// hurry brings the next exchange forward.
func (m *members) hurry() {
	select {
	case m.news <- struct{}{}:
	default:
	}
}

func (m *members) watch() (err error) {
	if m.stopWatch == nil {
		m.stopWatch, err = m.Store.Watch(nodesLog, m.arrive)
	}
	return err
}

func (m *members) stopWatching() {
	if m.stopWatch != nil {
		m.stopWatch()
	}
}

// arrive keeps an entry for the next exchange. A full inbox loses its older half, which the
// exchange takes for a gap.
func (m *members) arrive(epoch string, e stream.Entry) {
	var h heartbeat
	readable := json.Unmarshal(e.Data, &h) == nil
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.inbox) == heartbeatsKept {
		m.inbox = slices.Delete(m.inbox, 0, heartbeatsKept/2)
	}
	m.inbox = append(m.inbox, arrival{epoch, e})
	if !readable || h.Node == m.self {
		return
	}
	if h.Leaving || len(h.Missing[m.self]) > 0 || !m.activeLocked(m.nodes[h.Node]) {
		m.hurry()
	}
}

// sendHeartbeat appends this node's heartbeat. known says that the others count it as active.
func (m *members) sendHeartbeat(ctx context.Context, known bool) (stream.Position, error) {
	h := m.heartbeat()
	store, canBeQuiet := m.Store.(stream.QuietAppender)
	if !canBeQuiet || !known || len(h.Missing) > 0 {
		m.setHeads(nil)
		sent, err := m.send(ctx, h)
		return sent.Position, err
	}
	data, err := json.Marshal(h)
	if err != nil {
		return stream.Position{}, err
	}
	logs := make([]string, partitions)
	for partition := range logs {
		logs[partition] = changesLog(partition)
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	sent, heads, err := store.AppendQuietly(ctx, nodesLog, data, m.retention(), logs)
	m.setHeads(heads)
	return sent, err
}

func (m *members) send(ctx context.Context, h heartbeat) (stream.Appended, error) {
	return m.append(ctx, nodesLog, h, stream.AppendOptions{Retain: m.retention()})
}

func (m *members) retention() stream.Retention {
	return stream.Retention{Count: heartbeatsKept, Age: time.Minute + max(m.Grace, 0)}
}

func (m *members) setHeads(heads []stream.Head) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heads = heads
}

// vouchesFor reports whether the last exchange has shown that a partition's log of changes
// continues a position. Its owner then need not ask the store.
func (m *members) vouchesFor(partition int, at stream.Position) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return partition < len(m.heads) && m.heads[partition].Continues(at)
}

// readInbox reads the heartbeats that have arrived, which include the one that was just sent. They
// may have waited for seconds, so each is dated by its distance from the newest, on the store's
// clock. That clock may jump, but a heartbeat that follows the last exchange is no older than it.
func (m *members) readInbox(sent stream.Position) {
	m.mu.Lock()
	inbox, earliest := m.inbox, m.confirmed
	m.inbox = nil
	m.mu.Unlock()
	now, gap := time.Now(), false
	for _, a := range inbox {
		if a.epoch == m.at.Epoch && a.Offset <= m.at.Offset {
			continue // The recall has read it.
		}
		if a.epoch != m.at.Epoch || a.Offset > m.at.Offset+1 {
			gap = true
			earliest = time.Time{} // After a failover, old entries arrive again.
		}
		m.at = stream.Position{Offset: a.Offset, Epoch: a.epoch}
		age := max(inbox[len(inbox)-1].Time.Sub(a.Time), 0)
		m.read(a.Entry, later(now.Add(-age), earliest))
	}
	gap = gap || !m.at.Reached(sent)
	m.steady = !gap
	m.confirm(m.began, gap)
}

// recall reads the heartbeats from before this node's start, dated by the store's clock. Otherwise
// a node that takes over a partition would count the silence of a dead one from zero. A pause in
// the log counts as an interruption.
func (m *members) recall(ctx context.Context, began time.Time) error {
	reading, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	page, err := stream.Last(reading, m.Store, nodesLog, heartbeatsKept)
	if err != nil || len(page.Entries) == 0 {
		return err
	}
	newest, now := page.Entries[len(page.Entries)-1], time.Now()
	var since, previous time.Time
	for _, e := range page.Entries {
		at := now.Add(min(e.Time.Sub(newest.Time), 0))
		if at.Sub(previous).Abs() > ownerTimeout {
			since = at
		}
		previous = at
		m.read(e, at)
	}
	m.at = stream.Position{Offset: newest.Offset, Epoch: page.Head.Epoch}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.since = since
	m.confirmed = began
	return nil
}

func (m *members) read(e stream.Entry, at time.Time) {
	var h heartbeat
	if json.Unmarshal(e.Data, &h) == nil {
		m.hear(h, at)
	}
}

// leave lets the others take over this node's partitions, and begins the grace of its clients.
func (m *members) leave(ctx context.Context) {
	if m.Clustered {
		// Without this entry, the others notice the silence.
		_, _ = m.send(ctx, heartbeat{Node: m.self, Leaving: true})
	}
}
