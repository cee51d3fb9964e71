package sqlite

import (
	"math/bits"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// defaultMaxBytes is what a file holds if nothing else is said.
const defaultMaxBytes = 4 << 30

// warnFull is how often a full file is logged.
const warnFull = time.Hour

// weight is the class of a log's size: each one is twice as large as the one before. It seldom
// changes, so appends seldom write to its index. A log without entries has the weight 0.
//
// The weight of a row's record is its negated room, so that it is never the largest log.
func (l *log) weight() int64 {
	if l.isRecord {
		return -l.room()
	}
	return int64(bits.Len64(uint64(max(0, l.bytes-l.gone+(l.head+1-l.tail)*entryOverhead))))
}

// room estimates what a record takes of the file, whose pages may be half empty.
func (l *log) room() int64 {
	const (
		logBytes = 300
		// A larger entry gets an overflow page.
		inlineBytes   = 950
		overflowBytes = 4096
	)
	entries, data := l.head+1-l.tail, l.bytes-l.gone
	switch {
	case entries == 0:
		return 0
	case data/entries > inlineBytes:
		return logBytes + data + entries*overflowBytes
	}
	return logBytes + 2*(data+entries*entryOverhead)
}

// countRecord keeps the room of all records current when a log gets another weight.
func (w *writer) countRecord(l *log, weight int64) {
	if w.recordBytes != nil {
		*w.recordBytes += min(l.weighed, 0) - min(weight, 0)
	}
}

// isOverBound reports whether the file is too large without its records.
func (w *writer) isOverBound() (bool, error) {
	used, err := w.used()
	if err != nil || used <= w.maxBytes {
		return false, err
	}
	if w.recordBytes == nil {
		if _, err := w.records.row(); err != nil {
			return false, err
		}
		w.recordBytes = new(w.records.ColumnInt64(0))
		w.records.done()
	}
	return used-*w.recordBytes > w.maxBytes, nil
}

// used returns how many bytes of the file are in use.
func (w *writer) used() (int64, error) {
	var n [2]int64
	for i, s := range []*statement{w.allPages, w.freedPages} {
		if _, err := s.row(); err != nil {
			return 0, err
		}
		n[i] = s.ColumnInt64(0)
		s.done()
	}
	return (n[0] - n[1]) * w.pageSize, nil
}

// makeRoom deletes until the file is within its bound, at most about limit rows. First it forgets
// logs without entries. Then the largest log loses the older half of its entries, and so on.
func (w *writer) makeRoom(limit, now int64) error {
	for limit > 0 {
		isOver, err := w.isOverBound()
		if err != nil || !isOver {
			return err
		}
		n, err := w.forgetEmpty()
		if err == nil && n == 0 {
			n, err = w.halveLargest(now)
		}
		if err != nil || n == 0 {
			return err
		}
		limit -= n
	}
	return nil
}

func (w *writer) forgetEmpty() (n int64, err error) {
	found, err := w.empty.row()
	if err != nil || !found {
		return 0, err
	}
	id, name := w.empty.ColumnInt64(0), w.empty.ColumnText(1)
	w.empty.done()
	delete(w.logs, name)
	if err := w.remove.ints(1, id).exec(); err != nil || name == "" { // it was reset before
		return 1, err
	}
	return 1, w.regenerate.ints(1, bucket(name)).text(2, stream.NewEpoch()).exec()
}

func (w *writer) halveLargest(now int64) (n int64, err error) {
	found, err := w.largest.row()
	if err != nil || !found {
		return 0, err
	}
	name := w.largest.ColumnText(0)
	l := scanLog(name, w.largest, 1)
	w.largest.done()
	if known := w.logs[name]; known != nil {
		l = known
	}
	if l.isRecord { // An earlier version has weighed it as data.
		return 1, w.saveLog(l)
	}
	if l.first == l.tail { // otherwise there are trimmed entries to delete
		l.first += (l.head + 2 - l.first) / 2
		w.lost = true
	}
	if n, err = w.deleteDead(l); err != nil {
		return 0, err
	}
	if l.tail < l.first {
		l.due = now
	}
	return n, w.saveLog(l)
}
