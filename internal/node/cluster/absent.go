package cluster

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// absence is how long a node that fell silent is remembered. It may be cut off and still have
// clients, or it may be dead, and nobody can tell which.
const absence = 5 * time.Minute

// Absent returns the nodes that fell silent in the last five minutes, without saying that they
// stop, and that have not come back. They are not among [Cluster.Nodes].
func (c *Cluster) Absent() []Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clockLocked()
	var absent []Node
	for _, n := range c.absent {
		if now.Sub(n.Seen) < absence {
			absent = append(absent, n)
		}
	}
	slices.SortFunc(absent, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return absent
}

// noteAbsenceLocked updates the absent nodes for an entry that the list of nodes does not reflect
// yet. A node comes back under a new name: it says that the old one is gone, or has its address.
func (c *Cluster) noteAbsenceLocked(said entry, at time.Time) {
	before := len(c.absent)
	maps.DeleteFunc(c.absent, func(name string, n Node) bool {
		returned := name == said.Node && said.Type != "out"
		replaced := said.Type == "here" && said.Address != "" && said.Address == n.Address
		return returned || replaced || at.Sub(n.Seen) >= absence
	})
	if len(c.absent) < before {
		c.unread = c.Barrier.Request() // It may have given an order, and is no longer asked.
	}
	silent := c.nodes[said.Node]
	if said.Type != "out" || silent == nil || silent.Name == c.name {
		return
	}
	for _, n := range c.nodes {
		if n != silent && n.Address != "" && n.Address == silent.Address {
			return // It was restarted before anybody missed it.
		}
	}
	c.absent[silent.Name] = *silent
}
