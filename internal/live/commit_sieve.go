package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/route"
)

// This file keeps a very large transaction from making every open result read its rows again.
//
// A feed holds only so many bytes of one transaction. Beyond that, it drops the changes and reports
// that the whole table has changed. Before it does, it passes them through a sieve, which keeps the
// few that matter. For example,
//
//	UPDATE tasks SET archived = true WHERE created < '2020-01-01'
//
// changes a million rows, of which 40 are on somebody's screen. The sieve keeps those 40 changes,
// and the engine applies them like a small transaction.
//
// Terms:
//
//   - An entry is the result of one query for one input. Each table has an index, which leads from
//     a changed row to the entries that may contain it.
//   - A watch follows the rows that a subquery reads, and a cell holds the included rows of one
//     parent. Both have indexes of the same kind.
//   - The old rows are earlier values that the engine remembers, for a feed that logs only keys. To
//     complete a change is to add those values to it.
//   - A cut collects the transactions that arrive during a read, so that the read can catch up.

// sieve has the changes that open results need from one large transaction. [dependents.mu] guards
// it.
//
// A change is dropped if no index leads from it to an entry, a watch or a cell of an include. The
// indexes can gain rows before the transaction is applied, in three ways:
//
//   - A read that begins later includes the transaction, and needs none of its changes.
//   - A read in progress may lack it, and is repeated.
//   - A kept change can bring its row into a result. So all later changes of that row are kept, and
//     the includes of a new row are read, instead of being presumed empty.
//
// The other parts of the engine have no such index. They get the transaction as the feed commits
// it, with one [feed.Invalidate] for each table: see [views]. The old rows get every change.
type sieve struct {
	tx *feed.Tx
	// abandoned means that the sieve keeps nothing, and everything gets the feed's transaction.
	abandoned bool

	kept      []feed.Change
	completed []feed.Change // the same changes, with the old rows that memory has
	keptRows  map[tableRow]bool
	bytes     int
	dropped   uint64
	// reading has the entries that were being read at the first change of each table.
	reading map[*table][]*Entry
}

// siftStep is the number of changes that are sifted under one hold of the lock.
const siftStep = 256

// Sift implements [sqlinfo.Sifter].
func (s sink) Sift(tx *feed.Tx, changes []feed.Change, maxBytes int) bool {
	for step := range slices.Chunk(changes, siftStep) {
		if !s.e.sift(tx, step, maxBytes) {
			return false
		}
	}
	return true
}

// sift keeps or drops each change. It abandons the sieve if a change has no rows, as a TRUNCATE
// does, or if the kept changes exceed maxBytes.
func (e *Engine) sift(tx *feed.Tx, changes []feed.Change, maxBytes int) (wantsMore bool) {
	d := &e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sieveOfLocked(tx)
	if s == nil {
		s = d.openSieveLocked(tx)
	}
	completed := d.router.OldRows.Complete(&feed.Tx{Changes: changes}).Changes
	for i, ch := range changes {
		if ch.Old == nil && ch.New == nil || s.bytes > maxBytes {
			*s = sieve{tx: tx, abandoned: true}
			return false
		}
		changed := changedRow(ch)
		isNeeded := s.reachesEntry(e, ch) || // It concerns a result of its own table,
			s.keptRows[changed] || // follows a kept change of its row,
			d.router.Routes(completed[i]) || // concerns a watch,
			d.includes.Needs(&completed[i]) // or concerns a cell.
		if isNeeded {
			s.kept = append(s.kept, ch)
			s.completed = append(s.completed, completed[i])
			s.keptRows[changed] = true
			s.bytes += changeBytes(completed[i].Old, ch.New)
		} else {
			s.dropped++
		}
	}
	return true
}

// changedRow identifies the row of a change.
func changedRow(ch feed.Change) tableRow {
	if ch.New != nil {
		return tableRow{ch.Table.Identity(), ch.Table.KeyOf(ch.New)}
	}
	return tableRow{ch.Table.Identity(), ch.Table.KeyOf(ch.Old)}
}

// sieveOfLocked returns the sieve of a transaction, or nil. A sieve of another transaction means
// that the feed lost its connection in the middle of that one. The old rows then have changes that
// the feed has not committed, so they are discarded.
func (d *dependents) sieveOfLocked(tx *feed.Tx) *sieve {
	if d.sieve != nil && d.sieve.tx != tx {
		d.sieve = nil
		d.router.OldRows.Reset()
	}
	return d.sieve
}

// openSieveLocked begins the sieve of a transaction. The reads in progress cannot catch up without
// the dropped changes, so they will be repeated.
func (d *dependents) openSieveLocked(tx *feed.Tx) *sieve {
	for _, c := range d.cuts {
		c.lost = true
	}
	d.sieve = &sieve{tx: tx, keptRows: map[tableRow]bool{}, reading: map[*table][]*Entry{}}
	return d.sieve
}

// reachesEntry reports whether [table.match] would consider an entry for a change, apart from the
// entries that are being read.
func (s *sieve) reachesEntry(e *Engine, ch feed.Change) (reaches bool) {
	t := e.tableOf(ch.Table)
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, noted := s.reading[t]; !noted {
		s.reading[t] = t.holders.readers()
	}
	if t.broken.Load() { // All its entries wait for new reads.
		return false
	}
	old, now, fits := t.rowsOf(&ch)
	if !fits || now != nil && !t.index.Decides(now) {
		return true
	}
	if old != nil && !t.index.Decides(old) { // The old row lacks indexed columns, so look up its key.
		reaches = t.holders.has(t.def.KeyOf(old))
		old = nil
	}
	t.index.Candidates(old, now, func(*Entry, route.Verdict) { reaches = true })
	return reaches
}

// views are the forms in which the parts of the engine get one transaction.
type views struct {
	// changes are matched with the entries of their tables.
	changes []feed.Change
	// indexed is for watches and includes. Its changes also have the old rows that memory has.
	indexed *feed.Tx
	// whole is for the parts without an index, such as cuts, choosers and counters. It equals
	// indexed, unless a sieve has picked the changes.
	whole *feed.Tx
	sieve *sieve
}

// viewsLocked returns the views of the next transaction, and ends its sieve if it has one.
func (d *dependents) viewsLocked(tx *feed.Tx) views {
	s := d.sieveOfLocked(tx)
	d.sieve = nil
	if s == nil || s.abandoned {
		completed := d.router.OldRows.Complete(tx)
		return views{changes: tx.Changes, indexed: completed, whole: completed}
	}
	indexed := &feed.Tx{Position: tx.Position, ID: tx.ID, Changes: s.completed}
	return views{changes: s.kept, indexed: indexed, whole: tx, sieve: s}
}

// beginMatching forgets the recent changes of the tables that were written. It appends the entries
// whose reads the sieve has met, which have to be read again.
func (s *sieve) beginMatching(e *Engine, touched []*Entry) []*Entry {
	e.stats.changes.Add(s.dropped)
	e.log.Info("large transaction; applying the changes that open results need", "kept", len(s.kept), "dropped", s.dropped)
	m := matcher{touched: touched}
	for _, written := range s.tx.Changes {
		t := e.tableOf(written.Table)
		if t == nil {
			continue
		}
		t.mu.Lock()
		t.recent.forget(s.tx)
		for _, en := range s.reading[t] {
			if en.place >= 0 {
				m.touch(en, hit{kind: hitReread})
			}
		}
		t.mu.Unlock()
	}
	return m.touched
}
