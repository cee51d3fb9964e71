package live

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// recent is the last changes of a table, from which [Entry.Delta] finds an earlier state of a
// window. The table's mu guards it.
type recent struct {
	changes []past
	bytes   int
	tx      *feed.Tx // the last one
	number  uint64   // of tx
	skip    bool     // tx is not recorded, because it cannot be recorded as a whole
}

// past is one change, with the columns in the table's order.
type past struct {
	tx       uint64 // the number of its transaction, which itself would keep the rows of other tables
	old, now row.Row
	bytes    int
}

// forget drops all changes, and those that are still to come of the transaction tx.
func (r *recent) forget(tx *feed.Tx) { *r = recent{tx: tx, number: r.number, skip: true} }

// add records a change. It keeps a transaction as a whole or not at all, within a bound in bytes.
func (r *recent) add(tx *feed.Tx, op feed.Op, old, now row.Row, most int) {
	if tx != r.tx {
		r.tx, r.skip = tx, false
		r.number++
	}
	if op == feed.Truncate || op == feed.Invalidate { // the feed does not say which rows there were
		r.forget(tx)
	}
	if r.skip {
		return
	}
	p := past{r.number, old, now, changeBytes(old, now)}
	r.changes, r.bytes = append(r.changes, p), r.bytes+p.bytes
	for r.bytes > most {
		first := r.changes[0].tx
		if first == r.number {
			r.forget(tx)
			return
		}
		n := slices.IndexFunc(r.changes, func(p past) bool { return p.tx != first })
		for i := range n {
			r.bytes -= r.changes[i].bytes
		}
		r.changes = r.changes[n:] // Delta reads the array without the lock, so nothing in it is overwritten
	}
}

// Delta returns a frame that leads from earlier rows to the entry's current version. The earlier
// rows are given by their checksum, as frames carry it in sum. Any engine over the same database
// may have made them, so a subscriber can come from another node with its rows.
//
// Delta undoes the last changes of the table ([Options.RecentBytes]) until the window has the
// checksum. It does not read the database. To the subscriber, the frame is the one that follows the
// version before, in the entry's epoch.
//
// Delta returns false when no earlier window has the checksum: the rows are too old, belong to
// another query, or are a state that this engine's feed did not show (SQLite may join
// transactions). It also returns false when old rows are not fully known, and when a snapshot is
// less work.
func (en *Entry) Delta(sum string) (f Frame, ok bool) {
	from, err := strconv.ParseUint(sum, 16, 64)
	if err != nil {
		return f, false
	}
	en.mu.Lock()
	t, bound := en.plan.table, en.bound
	reversible := en.strategy().reversible()
	en.mu.Unlock()
	en.snapMu.Lock() // callers with the same sum get the same frame
	defer en.snapMu.Unlock()
	en.logMu.Lock()
	version, win := en.version, en.win
	if win == nil || bound.Query != win.Query || !reversible || !win.Query.OrderShown() {
		en.logMu.Unlock()
		return f, false
	}
	if en.delta != nil && en.deltaAt == version && en.deltaFrom == from {
		defer en.logMu.Unlock()
		return Frame{Version: version, Payload: en.delta}, true
	}
	if _, known := en.sums[from]; en.sums != nil && !known {
		en.logMu.Unlock()
		return f, false
	}
	now, then := win.Clone(), win.Clone()
	en.logMu.Unlock()
	t.mu.Lock()
	// These may include changes that the window has not applied yet. Undoing them changes nothing.
	changes := t.recent.changes
	t.mu.Unlock()
	reached := map[uint64]struct{}{}
	if !en.leadBack(&then, bound, changes, from, reached) {
		en.logMu.Lock()
		defer en.logMu.Unlock()
		if en.version == version {
			en.sums = reached
		}
		return f, false
	}
	payload := window.AppendPatch(nil, en.id, version, now.Query.Table, then.Succeed(&now), now.Sum)
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if en.version == version && !en.dead.Load() && en.e.retained.Load()+int64(len(payload)) <= int64(en.e.opts.RetainBytes) {
		en.dropSnapLocked()
		en.delta, en.deltaAt, en.deltaFrom = payload, version, from
		en.chargeLocked(len(payload))
	}
	return Frame{Version: version, Payload: payload}, true
}

// UnchangedRows returns the short checksums of the result's rows, in their order, if the rows have
// the checksum sum. Otherwise it returns nil. Unlike [Entry.Delta], it serves every strategy, since
// a row's checksum covers its includes and totals.
func (en *Entry) UnchangedRows(sum string) (sums []uint32) {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	win := en.win
	if win == nil || string(window.AppendSum(nil, win.Sum)) != sum || !win.Query.OrderShown() {
		return nil
	}
	for _, s := range win.Slots[:win.Shown()] {
		sums = append(sums, uint32(s.Image.Checksum()))
	}
	return sums
}

// maxSums bounds the checksums that an entry remembers. With more it finds them out again.
const maxSums = 4096

// knowSumLocked notes the checksum of a new version. The caller holds logMu.
func (en *Entry) knowSumLocked(sum uint64) {
	if en.sums == nil {
		return
	}
	if en.sums[sum] = struct{}{}; len(en.sums) > maxSums {
		en.sums = nil
	}
}

// leadBack undoes transactions in a window until its rows have the checksum. It gives up when a
// snapshot is less work. It notes the checksums on the way.
func (en *Entry) leadBack(w *window.Window, bound *query.Bound, changes []past, sum uint64, reached map[uint64]struct{}) bool {
	reads, budget := en.ident.t.reads(w.Query), 16+2*w.Shown()
	for w.Sum != sum {
		reached[w.Sum] = struct{}{}
		if len(changes) == 0 || budget < 0 {
			return false
		}
		tx := changes[len(changes)-1].tx
		undone := map[row.Value]*window.Image{}
		for len(changes) > 0 && changes[len(changes)-1].tx == tx {
			c := changes[len(changes)-1]
			changes = changes[:len(changes)-1]
			if c.now != nil {
				undone[w.Query.Table.KeyOf(c.now)] = nil
			}
			if c.old == nil {
				continue
			}
			img := window.NewImage(w.Query, c.old)
			undone[img.Key] = nil
			if !c.old.Complete(w.Query.Filter) {
				return false
			}
			if bound.Match(c.old) != query.True {
				continue
			}
			if !c.old.Complete(reads) {
				return false
			}
			visible, err := en.allows(w.Query.Table, c.old)
			if err != nil {
				return false
			}
			if visible {
				undone[img.Key] = img
			}
		}
		var touches []window.Touch
		for key, img := range undone {
			if img != nil || w.Get(key) != nil {
				touches = append(touches, window.Touch{Key: key, Image: img})
			}
		}
		budget -= len(touches)
		if w.Apply(touches, nil); w.Short() {
			return false
		}
	}
	return true
}

// changeBytes estimates the memory of both versions of a row.
func changeBytes(old, now row.Row) int {
	total := 2 * window.CellSize
	for _, version := range [...]row.Row{old, now} {
		for i := range version {
			total += window.CellSize + len(version[i].Text())
		}
	}
	return total
}
