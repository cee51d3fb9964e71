package documents

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/base/top"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/failing"
)

type counters struct {
	sockets  atomic.Int64
	draining atomic.Bool

	commits, failedCommits, rows, bytes atomic.Uint64
	compactions, failedCompactions      atomic.Uint64
	rejected, denied, invalidRows       atomic.Uint64
	refreshFailures                     atomic.Uint64

	saves, loads failing.Set // by pattern and name
}

// Stats are figures for metrics.
type Stats struct {
	Open, Sockets, Memory               int
	Commits, FailedCommits, Rows, Bytes uint64
	Compactions, FailedCompactions      uint64
	Rejected, Denied, InvalidRows       uint64
	FailedLoads                         uint64
}

// Sockets returns the number of connections.
func (s *Service) Sockets() int { return int(s.stats.sockets.Load()) }

// RefreshFailures counts the grants that could not be decided again.
func (s *Service) RefreshFailures() uint64 { return s.stats.refreshFailures.Load() }

// Stats returns the figures of this moment.
func (s *Service) Stats() Stats {
	c := &s.stats
	return Stats{
		Open: s.tables.count(), Sockets: s.Sockets(), Memory: int(s.memoryInUse()),
		Commits: c.commits.Load(), FailedCommits: c.failedCommits.Load(), Rows: c.rows.Load(), Bytes: c.bytes.Load(),
		Compactions: c.compactions.Load(), FailedCompactions: c.failedCompactions.Load(),
		Rejected: c.rejected.Load(), Denied: c.denied.Load(), InvalidRows: c.invalidRows.Load(),
		FailedLoads: c.loads.Total(),
	}
}

func (ts *tables) count() (n int) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, targets := range ts.byName {
		for _, t := range targets {
			n += len(t.byKey)
		}
	}
	return n
}

// Largest returns the size of the largest open document, as it was last measured.
func (s *Service) Largest() (bytes int) {
	for _, d := range s.tables.documents() {
		d.mu.Lock()
		bytes = max(bytes, d.packed)
		d.mu.Unlock()
	}
	return bytes
}

// Info describes an open document for operators. It has nothing of the content.
type Info struct {
	Name     string   `json:"name"`
	Bytes    int      `json:"bytes"`
	MaxBytes int      `json:"maxBytes"`
	Readers  int      `json:"readers"`
	Writers  int      `json:"writers"`
	Actors   []string `json:"actors"`
}

// listedActors bounds [Info].Actors.
const listedActors = 20

// Open describes the first open documents whose names are wanted, in the order of the names.
func (s *Service) Open(wanted func(name string) bool, limit int) []Info {
	open := slices.DeleteFunc(s.tables.documents(), func(d *document) bool { return !wanted(d.name) })
	slices.SortFunc(open, func(a, b *document) int { return strings.Compare(a.name, b.name) })
	all := []Info{}
	for _, d := range open[:min(limit, len(open))] {
		all = append(all, d.info())
	}
	return all
}

func (d *document) info() Info {
	// Measuring a larger document for each look would hold up its editors.
	const measuredBelow = 256 << 10
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.state != nil && d.size < measuredBelow {
		d.repackLocked()
	}
	info := Info{Name: d.name, Bytes: d.packed, MaxBytes: d.decl.Load().MaxBytes, Actors: []string{}}
	for _, m := range d.members {
		if m.scope == readWrite {
			info.Writers++
		} else {
			info.Readers++
		}
		if m.actor != "" && len(info.Actors) < listedActors && !slices.Contains(info.Actors, m.actor) {
			info.Actors = append(info.Actors, m.actor)
		}
	}
	slices.Sort(info.Actors)
	return info
}

// List implements [clients.Holder].
func (s *Service) List(f clients.Filter) (found []clients.Connection) {
	if f.Channel != "" {
		return nil
	}
	sockets := s.allSockets()
	if f.Actor != "" {
		sockets = s.socketsOf(f.Actor)
	}
	oldest := top.New(f.Limit, func(a, b *socket) int { return cmp.Compare(a.conn.ID(), b.conn.ID()) })
	for _, k := range sockets {
		if f.Covers(k.conn.ID()) && k.conn.Open() {
			oldest.Add(k)
		}
	}
	for _, k := range oldest.Sorted() {
		found = append(found, k.describe(f.Subscriptions))
	}
	return found
}

func (k *socket) describe(subscriptions int) clients.Connection {
	members := k.allMembers()
	slices.SortFunc(members, func(a, b *member) int { return strings.Compare(a.name, b.name) })
	c := clients.Connection{
		Serial: k.conn.ID(), Protocol: "y-websocket", Since: k.since, SubscriptionCount: len(members),
		Close: func() { k.close(closeRestart, "closed by an operator") },
	}
	if k.isHocuspocus() {
		c.Protocol = "hocuspocus"
	}
	_, c.QueuedBytes = k.conn.Buffered()
	k.mu.Lock()
	if k.actor != nil {
		c.Actor = access.Actor{ID: *k.actor}
	}
	k.mu.Unlock()
	if len(members) > 0 { // Each document has its own grant, and the first stands for all.
		c.Actor = members[0].grant().Actor
	}
	for _, m := range members[:min(subscriptions, len(members))] {
		c.Subscriptions = append(c.Subscriptions, clients.Subscription{Document: m.name})
	}
	return c
}
