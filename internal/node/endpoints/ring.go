package endpoints

import (
	"cmp"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	ringTime      = time.Minute
	maxRingBytes  = 32 << 20
	maxBatchBytes = maxRingBytes / 4
	// These estimate the memory of a change without its rows, of a cell, and of a hit on a path.
	changeBytes, cellBytes, hitBytes = 128, 32, 64
)

// batch has the changes that have arrived together.
type batch struct {
	// stamp is a time at which they were visible, so that each read that begins later sees them.
	stamp   instant
	begun   time.Time // when its first change arrived
	byTable map[row.Name][]*change
	bytes   int
}

// change is a change in a batch.
type change struct {
	feed.Change
	batch *batch
	// causes has its first hash on each path. A row can have a hash for each of many subscribers,
	// such as the members of its team. They are still one crowd, so they all get that cause.
	causes []cause
}

// mayAlter reports whether an update with both rows may have changed a column. The feed leaves out
// a new cell if it is long and unchanged, or generated from others. An absent old cell is unknown.
func (c *change) mayAlter(column int) bool {
	return c.New[column] != c.Old[column] && c.New[column].Kind() != row.Absent
}

// causeOn returns the cause of the subscriptions that the change makes due on a path.
func (c *change) causeOn(p *path) (_ cause, hasHit bool) {
	for _, known := range c.causes {
		if known.path == p {
			return known, true
		}
	}
	return cause{path: p}, false
}

// add keeps a change. In a full batch, one change of the whole table takes its place.
func (b *batch) add(c feed.Change) {
	name := c.Table.Identity()
	known := b.byTable[name]
	if len(known) > 0 && known[len(known)-1].Op == feed.Invalidate {
		return
	}
	bytes := changeBytes + rowBytes(c.Old) + rowBytes(c.New)
	if b.bytes+bytes > maxBatchBytes {
		c, bytes = feed.Change{Op: feed.Invalidate, Table: c.Table}, changeBytes
	}
	b.byTable[name] = append(known, &change{Change: c, batch: b})
	b.bytes += bytes
}

func rowBytes(r row.Row) int {
	bytes := cellBytes * len(r)
	for _, cell := range r {
		bytes += len(cell.Text())
	}
	return bytes
}

// ring has the recent batches, in the order of their stamps.
type ring struct {
	batches []*batch
	bytes   int
	// floor is the latest stamp that a change outside the ring may have.
	floor instant
}

func (r *ring) add(b *batch) {
	r.batches = append(r.batches, b)
	r.bytes += b.bytes
}

// charge counts further memory that is freed with a batch.
func (r *ring) charge(b *batch, bytes int) {
	b.bytes += bytes
	r.bytes += bytes
}

// evict drops old batches, and reports whether it has. It drops many at a time, because the caller
// then goes through all paths.
func (r *ring) evict(now instant) bool {
	isOld := func(age time.Duration) bool { return len(r.batches) > 0 && r.batches[0].stamp.add(age) < now }
	if r.bytes <= maxRingBytes && !isOld(ringTime+ringTime/6) {
		return false
	}
	for r.bytes > maxRingBytes*3/4 || isOld(ringTime) {
		r.floor = r.batches[0].stamp
		r.bytes -= r.batches[0].bytes
		r.batches[0] = nil
		r.batches = r.batches[1:]
	}
	return true
}

// since returns the changes of a table with a stamp from a time on.
func (r *ring) since(from instant, table row.Name) (changes []*change) {
	first, _ := slices.BinarySearchFunc(r.batches, from, func(b *batch, from instant) int {
		return cmp.Compare(b.stamp, from)
	})
	for _, b := range r.batches[first:] {
		changes = append(changes, b.byTable[table]...)
	}
	return changes
}
