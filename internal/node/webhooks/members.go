package webhooks

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/tidewire/tidewire/stream"
)

const (
	// ownerTimeout is the silence after which other nodes take over a node's partitions.
	ownerTimeout = 5 * time.Second
	// handoffDelay gives the previous owner of a partition the time to notice and stop.
	handoffDelay = 2 * time.Second
	// deadAfter is the silence after which a node's clients count as lost, and their grace begins.
	deadAfter = 10 * time.Second
	// forgetAfter is how long a dead node is remembered.
	forgetAfter = 5 * time.Minute
)

// members knows the nodes that have webhooks. These are not the nodes of package cluster: during a
// deployment, some of those have no webhooks and must own no partition.
//
// Silence counts only while this node reads the log without interruption, so an outage of the store
// makes no node look dead. The clocks of nodes are never compared.
type members struct {
	*Service
	self string
	news chan struct{} // has an element if the next exchange should not wait; never closed

	// Owned by exchange.
	at        stream.Position
	began     time.Time // of the last exchange
	steady    bool      // the last exchange succeeded, and found no gap
	stopWatch func()    // nil until the log is watched

	mu        sync.Mutex // guards below
	nodes     map[string]member
	since     time.Time // the log has been read without interruption from here
	confirmed time.Time // all heartbeats before this have been read
	missing   [partitions][]string
	inbox     []arrival     // the heartbeats that the next exchange reads
	heads     []stream.Head // of the logs of changes, by partition; nil if the last exchange had none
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

func newMembers(s *Service, self string) *members {
	return &members{Service: s, self: self, nodes: map[string]member{}, news: make(chan struct{}, 1)}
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
	m.nodes[h.Node] = member{status, later(at, m.nodes[h.Node].heard)}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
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

// activeLocked reports whether a node may own partitions. None may once this node has not read the
// log for so long that the others take over.
func (m *members) activeLocked(n member) bool {
	return n.status == running && m.confirmed.Sub(n.heard) < ownerTimeout && time.Since(m.confirmed) <= ownerTimeout
}

// owns reports whether this node has the highest hash for a partition among the active nodes.
func (m *members) owns(partition int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	var owner string
	var highest uint64
	for name, n := range m.nodes {
		sum := sha256.Sum256([]byte(name + "/" + strconv.Itoa(partition)))
		if score := binary.BigEndian.Uint64(sum[:]); m.activeLocked(n) && score >= highest {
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
	return node != m.self && !m.confirmed.Before(m.evictionLocked(n))
}

// evictionLocked returns when a node is dead, if it says nothing more.
func (m *members) evictionLocked(n member) time.Time {
	limit := max(m.Grace, 0)
	if m.Clustered && n.status != leaving {
		limit += deadAfter
	}
	return later(n.heard, m.since).Add(limit)
}

// requestReports asks for a full report of each active node that a partition does not know.
func (m *members) requestReports(partition int, known map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.missing[partition] = nil
	for name, n := range m.nodes {
		if m.activeLocked(n) && !known[name] {
			m.missing[partition] = append(m.missing[partition], name)
			m.hurry()
		}
	}
}
