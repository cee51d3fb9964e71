package webhooks

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/tidewire/tidewire/stream"
)

const (
	heartbeatInterval = time.Second
	// ownerTimeout is the silence after which other nodes take over a node's partitions.
	ownerTimeout = 5 * time.Second
	// handoffDelay gives the previous owner of a partition the time to notice and stop.
	handoffDelay = 2 * heartbeatInterval
	// deadAfter is the silence after which a node's clients count as lost, and their grace begins.
	deadAfter = 10 * time.Second
	// forgetAfter is how long a dead node is remembered.
	forgetAfter = 5 * time.Minute
	// heartbeatsKept bounds the log of nodes.
	heartbeatsKept = 4096
)

// members knows the nodes that have webhooks. These are not the nodes of package cluster: during a
// deployment, some of those have no webhooks and must own no partition.
//
// Silence counts only while this node reads the log without interruption, so an outage of the store
// makes no node look dead. The clocks of nodes are never compared.
type members struct {
	*Service
	self string
	at   stream.Position // owned by exchange

	mu        sync.Mutex // guards below
	nodes     map[string]member
	since     time.Time // the log has been read without interruption from here
	confirmed time.Time // all heartbeats before this have been read
	missing   [partitions][]string
}

type memberStatus int

const (
	unheard memberStatus = iota // known only from its reports
	running
	leaving
)

type member struct {
	status memberStatus
	heard  time.Time
}

// exchange sends a heartbeat and reads those of the others. A single node needs no log for it.
func (m *members) exchange(ctx context.Context) error {
	began := time.Now()
	if !m.Clustered {
		m.hear(m.heartbeat(), began)
		m.confirm(began, false)
		return nil
	}
	sent, err := m.send(ctx, m.heartbeat())
	if err != nil {
		return err
	}
	if m.at.Epoch == "" {
		return m.recall(ctx, began)
	}
	err = m.readAll(ctx, nodesLog, &m.at, func(e stream.Entry) { m.read(e, time.Now()) })
	gap := errors.Is(err, stream.ErrGap)
	if gap {
		m.at = stream.Position{Offset: sent.Offset - 1, Epoch: sent.Epoch}
	} else if err != nil {
		return err
	}
	m.confirm(began, gap)
	return nil
}

func (m *members) send(ctx context.Context, h heartbeat) (stream.Appended, error) {
	kept := stream.Retention{Count: heartbeatsKept, Age: time.Minute + max(m.Grace, 0)}
	return m.append(ctx, nodesLog, h, stream.AppendOptions{Retain: kept})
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

// heartbeat takes the owners' requests for full reports, which they repeat while they need them.
func (m *members) heartbeat() heartbeat {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := heartbeat{Node: m.self, Missing: map[string][]int{}}
	for partition, nodes := range m.missing {
		for _, node := range nodes {
			h.Missing[node] = append(h.Missing[node], partition)
		}
	}
	clear(m.missing[:])
	return h
}

func (m *members) hear(h heartbeat, at time.Time) {
	for _, partition := range h.Missing[m.self] {
		if partition >= 0 && partition < partitions {
			m.trackers[partition].requestFull()
		}
	}
	status := running
	if h.Leaving {
		status = leaving
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodes[h.Node] = member{status, at}
}

func (m *members) confirm(began time.Time, gap bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if gap || time.Since(m.confirmed) > ownerTimeout {
		m.since = time.Now()
	}
	m.confirmed = began
	maps.DeleteFunc(m.nodes, func(_ string, n member) bool { return time.Since(n.heard) > m.Grace+forgetAfter })
}

func (n member) active() bool { return n.status == running && time.Since(n.heard) <= ownerTimeout }

// owns reports whether this node has the highest hash for a partition among the active nodes.
func (m *members) owns(partition int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var owner string
	var highest uint64
	for name, n := range m.nodes {
		sum := sha256.Sum256([]byte(name + "/" + strconv.Itoa(partition)))
		if score := binary.BigEndian.Uint64(sum[:]); n.active() && score >= highest {
			owner = name
			highest = score
		}
	}
	return owner == m.self
}

// dead reports whether a node is gone and the grace of its clients is over.
func (m *members) dead(node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, known := m.nodes[node]
	if !known {
		n = member{unheard, time.Now()}
		m.nodes[node] = n
	}
	limit := max(m.Grace, 0)
	if m.Clustered && n.status != leaving {
		limit += deadAfter
	}
	return node != m.self && m.confirmed.Sub(n.heard) >= limit && m.confirmed.Sub(m.since) >= limit
}

// requestReports asks for a full report of each active node that a partition does not know.
func (m *members) requestReports(partition int, known map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.missing[partition] = nil
	for name, n := range m.nodes {
		if n.active() && !known[name] {
			m.missing[partition] = append(m.missing[partition], name)
		}
	}
}
