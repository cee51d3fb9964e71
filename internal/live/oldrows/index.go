package oldrows

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
)

// state says which rows an index has. The transitions are:
//
//	idle     first need, or a change without its old row → queued
//	queued   Run begins the load → loading
//	loading  it ends → complete, or partial if the table is too large
//	         it fails, or the table seems to send its old rows → idle
//	complete it outgrows its bound or the common budget → partial
//	any      changes are lost, or more columns are needed → queued, unless it is idle
//	any      a change has its old row, or the table is altered → idle
type state uint8

const (
	idle     state = iota // it has no rows, and ignores changes
	queued                // likewise, until its load begins
	loading               // it has the rows that were changed or deleted since the load began
	complete              // it has all rows
	partial               // it has as many as its bound allows
)

// index holds the rows of one table. The store's mu guards it.
type index struct {
	table    *row.Table
	rank     rank
	maxBytes int
	wake     chan<- struct{}

	users  int
	unused bool // it has had no user since the last sweep

	codec   codec
	state   state
	rows    *records      // nil while it is idle or queued; a load belongs to one value of this field
	settled chan struct{} // set while it is queued or loading, and closed afterwards
	wanted  bool          // a change has come without its old row
	retryAt time.Time     // before which it stays idle, after a failed load

	fix    string // SQL that makes the table send its old rows, or empty
	warned time.Time
}

// enter changes the state. Only an index that has finished or outgrown its load keeps its rows.
func (x *index) enter(next state) {
	x.state = next
	switch next {
	case idle, queued:
		x.rows = nil
	case loading:
		x.rows = newRecords()
	}
	pending := next == queued || next == loading
	switch {
	case pending && x.settled == nil:
		x.settled = make(chan struct{})
	case !pending && x.settled != nil:
		close(x.settled)
		x.settled = nil
	}
	if next == queued {
		select {
		case x.wake <- struct{}{}:
		default:
		}
	}
}

// discard forgets the rows, and has them loaded again.
func (x *index) discard() {
	if x.state != idle {
		x.enter(queued)
	}
}

// widen adds columns to those that the index keeps.
func (x *index) widen(columns []int) {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(x.codec.columns, columns))))
	if len(all) == len(x.codec.columns) {
		return
	}
	first := x.codec.table == nil
	x.codec = codec{table: x.table, columns: all}
	if first || x.state != idle {
		x.enter(queued)
	}
}

// apply follows a change. known is its old row, perhaps with cells from another index. apply
// returns a copy of it with the cells of this index, or nil. missed means that it lacks the row.
func (x *index) apply(ch feed.Change, known row.Row) (old row.Row, missed bool) {
	order, fits := layout.Of(x.table, ch.Table)
	sent := hasOldRow(ch)
	isPartition := ch.Table.Root != row.Name{} // Each partition has its own identity.
	switch {
	case !fits, sent && !isPartition:
		x.wanted = false
		x.enter(idle)
		return nil, false
	case ch.Old == nil && ch.New == nil:
		x.discard()
		return nil, false
	}
	lacksOld := ch.Old != nil && !sent
	x.wanted = x.wanted || lacksOld
	if x.state == idle && lacksOld && time.Now().After(x.retryAt) {
		x.enter(queued)
	}
	if x.rows == nil {
		return nil, lacksOld
	}
	now := order.Apply(ch.New)
	cells := x.replace(order.Apply(ch.Old), now)
	if !lacksOld || cells == "" {
		return nil, lacksOld
	}
	old = slices.Clone(known)
	for i, v := range x.codec.decode(cells, now) {
		at := x.codec.columns[i]
		if order != nil {
			at = order[at]
		}
		if v.Kind() != row.Absent {
			old[at] = v
		}
	}
	return old, false
}

// hasOldRow reports whether the feed has sent more of a change's old row than its key.
func hasOldRow(ch feed.Change) bool {
	for i, v := range ch.Old {
		if v.Kind() != row.Absent && !slices.Contains(ch.Table.Key, i) {
			return true
		}
	}
	return false
}

// replace removes the old version of a row and adds the new one; either may be nil. It returns the
// cells of the old version, which are empty if it was unknown.
func (x *index) replace(old, now row.Row) (cells string) {
	if old != nil {
		key := x.codec.key(old)
		cells = x.rows.take(key)
		if x.state == loading { // The mark removes the row from the snapshot.
			x.rows.add(key, "")
		}
	}
	if now != nil {
		key := x.codec.key(now)
		x.rows.take(key)
		x.rows.add(key, x.codec.encode(now, cells))
	}
	x.enforceBound(x.maxBytes)
	return cells
}

// enforceBound evicts rows. During a load that ends the load, whose rows could otherwise take the
// place of the newer ones that were evicted.
func (x *index) enforceBound(maxBytes int) {
	if x.rows.bytes > maxBytes {
		x.enter(partial)
		x.rows.shrink(maxBytes)
	}
}
