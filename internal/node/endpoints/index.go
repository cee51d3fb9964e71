package endpoints

import (
	"cmp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// path is a path that subscriptions watch. It outlives them by [ringTime], because the next ticket
// of the same endpoint will need its hits.
type path struct {
	id    pathID
	steps analysis.Path
	// waiting has the first posting for each hash.
	waiting map[uint32]*posting
	usedAt  instant

	// hits has the ring's changes from the stamp tracedFrom on, by their hashes on this path.
	// untraced has those that may have any hash. Each list is in the order of the stamps.
	tracedFrom instant
	hits       map[uint32][]*change
	untraced   []*change
}

func (p *path) table() row.Name { return p.steps[0].Table }

// ignores reports whether a change of the first table cannot affect the subscribers of the path.
func (p *path) ignores(c *change) bool {
	if c.Op == feed.Insert {
		return p.id.skipsInserts
	}
	if c.Op != feed.Update || c.Old == nil || p.id.columns == analysis.AllColumns {
		return false
	}
	for i, column := range c.Table.Columns {
		if c.mayAlter(i) && p.id.columns.Has(column.Name) {
			return false
		}
	}
	return true
}

// posting says that a subscription waits for a hash on a path. It is part of a list for that hash.
type posting struct {
	sub            *subscription
	path           *path
	hash           uint32
	previous, next *posting
}

func (p *posting) link() {
	p.next = p.path.waiting[p.hash]
	if p.next != nil {
		p.next.previous = p
	}
	p.path.waiting[p.hash] = p
}

func (p *posting) unlink() {
	if p.next != nil {
		p.next.previous = p.previous
	}
	switch {
	case p.previous != nil:
		p.previous.next = p.next
	case p.next != nil:
		p.path.waiting[p.hash] = p.next
	default:
		delete(p.path.waiting, p.hash)
	}
}

// subscribers returns the subscriptions that wait for a hash.
func (p *path) subscribers(hash uint32) (all []*subscription) {
	for at := p.waiting[hash]; at != nil; at = at.next {
		all = append(all, at.sub)
	}
	return all
}

// from returns the end of a list of changes, from a stamp on.
func from(changes []*change, stamp instant) []*change {
	first, _ := slices.BinarySearchFunc(changes, stamp, func(c *change, stamp instant) int {
		return cmp.Compare(c.batch.stamp, stamp)
	})
	return changes[first:]
}

// forgetBefore drops the changes that have left the ring.
func (p *path) forgetBefore(stamp instant) {
	p.untraced = slices.Clone(from(p.untraced, stamp))
	kept := map[uint32][]*change{}
	for hash, changes := range p.hits {
		if recent := from(changes, stamp); len(recent) > 0 {
			kept[hash] = slices.Clone(recent)
		}
	}
	p.hits = kept
}

// index has the paths by their first table.
type index struct {
	byID    map[pathID]*path
	byTable map[row.Name][]*path
}

// pathOf returns the path with an id from a valid ticket. A new one has no hits up to now.
func (x *index) pathOf(id pathID, now instant) *path {
	p := x.byID[id]
	if p == nil {
		p = &path{id: id, waiting: map[uint32]*posting{}, hits: map[uint32][]*change{}, tracedFrom: now}
		p.steps, _ = analysis.DecodePath(id.encoded)
		x.byID[id] = p
		x.byTable[p.table()] = append(x.byTable[p.table()], p)
	}
	p.usedAt = now
	return p
}

// dropUnused drops the paths that nobody has watched for [ringTime].
func (x *index) dropUnused(now instant) {
	for id, p := range x.byID {
		if len(p.waiting) > 0 {
			p.usedAt = now
		}
		if p.usedAt.add(ringTime) >= now {
			continue
		}
		delete(x.byID, id)
		others := slices.DeleteFunc(x.byTable[p.table()], func(other *path) bool { return other == p })
		x.byTable[p.table()] = others
		if len(others) == 0 {
			delete(x.byTable, p.table())
		}
	}
}
