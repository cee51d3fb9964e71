package sqlite

import (
	"errors"
	"fmt"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

const (
	// walPages is the size in pages at which the write-ahead log is moved into the database.
	walPages = 4096

	// slackEntries is how many trimmed entries of a log may wait for their deletion.
	slackEntries = 32
	slackBytes   = 64 << 10

	// entryOverhead is about what an entry takes besides its data.
	entryOverhead = 32

	// deleteRows bounds what one transaction deletes: entries of one log, and keys. In Sweep it
	// bounds the sum.
	deleteRows  = 1024
	deleteBytes = 16 << 20
	// Sweep gives freePages pages back at once, if more than that and more than half of the file
	// are free.
	freePages = 1024
)

// log is the row of a log during one transaction.
type log struct {
	id                int64
	epoch             string
	head, first, tail int64
	bytes             int64
	age               int64
	keyed             int64
	due               int64 // 0 means never
	gone              int64 // the data of the entries before tail
	weighed           int64 // the weight in the log's row
	isRecord          bool  // see logs.IsRecord

	retain stream.Retention // of the newest append of this transaction
	grown  bool             // retain has to be applied
	aged   int64            // the age bound that was applied in this transaction
}

// writer is the connection that writes.
type writer struct {
	*conn
	logs  map[string]*log // the logs of this transaction
	batch []*pending      // scratch

	// Pages of the write-ahead log: in it now, in it at the next checkpoint, and between two
	// checkpoints.
	pages, next, limit int

	begin, commit                                        *statement
	state, find, add, save, retire, remove, regenerate   *statement
	look, insert, deleteUpTo                             *statement
	key, remember, forget, oldestKeys                    *statement
	dueLogs                                              *statement
	weigh, empty, largest, records, allPages, freedPages *statement

	maxBytes, pageSize int64
	recordBytes        *int64 // the room of all records; nil until the file is full
	lost               bool   // entries were lost because the file is full
}

const logColumns = `id, epoch, head, first, tail, bytes, age, keyed, coalesce(due, 0), gone, weight`

// newWriter returns a writer that must be closed even if there is an error.
func newWriter(c *conn) (*writer, error) {
	w := &writer{
		conn: c, logs: map[string]*log{}, next: walPages, limit: walPages,
		begin:  c.prepare(`BEGIN IMMEDIATE`),
		commit: c.prepare(`COMMIT`),

		state:      c.prepare(`SELECT generation FROM stream_state WHERE rowid = ?`),
		find:       c.prepare(`SELECT ` + logColumns + ` FROM stream_logs WHERE name = ?`),
		add:        c.prepare(`INSERT INTO stream_logs VALUES (NULL, ?, ?, 0, 1, 1, 0, 0, 0, NULL, 0, 0)`),
		save:       c.prepare(`UPDATE stream_logs SET head = ?2, first = ?3, tail = ?4, bytes = ?5, age = ?6, keyed = ?7, due = nullif(?8, 0), gone = ?9 WHERE id = ?1`),
		retire:     c.prepare(`UPDATE stream_logs SET name = NULL WHERE id = ?`),
		remove:     c.prepare(`DELETE FROM stream_logs WHERE id = ?`),
		regenerate: c.prepare(`UPDATE stream_state SET generation = ?2 WHERE rowid = ?1`),
		dueLogs:    c.prepare(`SELECT name, ` + logColumns + ` FROM stream_logs WHERE due <= ? ORDER BY due LIMIT 1`),

		weigh:      c.prepare(`UPDATE stream_logs SET weight = ?2 WHERE id = ?1`),
		records:    c.prepare(`SELECT -coalesce(sum(weight), 0) FROM stream_logs WHERE weight < 0`),
		empty:      c.prepare(`SELECT id, name FROM stream_logs WHERE weight = 0 LIMIT 1`),
		largest:    c.prepare(`SELECT name, ` + logColumns + ` FROM stream_logs WHERE weight > 0 ORDER BY weight DESC, id LIMIT 1`),
		allPages:   c.prepare(`PRAGMA page_count`),
		freedPages: c.prepare(`PRAGMA freelist_count`),

		look:       c.prepare(lookSQL),
		insert:     c.prepare(`INSERT INTO stream_entries VALUES (?, ?, ?, ?, ?)`),
		deleteUpTo: c.prepare(`DELETE FROM stream_entries WHERE log = ? AND "offset" < ?`),

		key:        c.prepare(`SELECT "offset", number, at FROM stream_keys WHERE log = ? AND key = ?`),
		remember:   c.prepare(`INSERT OR REPLACE INTO stream_keys VALUES (NULL, ?, ?5, ?2, ?3, ?4)`),
		forget:     c.prepare(`DELETE FROM stream_keys WHERE id <= ?`),
		oldestKeys: c.prepare(`SELECT id, at FROM stream_keys ORDER BY id LIMIT ?`),
	}
	if c.err != nil {
		return w, c.err
	}
	w.WALHook(func(_ *sqlite3.Conn, _ string, pages int) error { // replaces automatic checkpoints
		w.pages = pages
		return nil
	})
	return w, w.transaction(w.init)
}

// init adds missing rows of buckets: all in a new file, some in a file of an earlier version.
// Such a file may also have kept empty transient logs, which the next sweep then finds.
func (w *writer) init() error {
	found, err := w.state.ints(1, transientBucket).row()
	if err != nil || found {
		w.state.done()
		return err
	}
	return w.Exec(fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT OR IGNORE INTO stream_state (rowid, generation)
		SELECT i, coalesce((SELECT generation FROM stream_state), '%s') FROM n;
		UPDATE stream_logs SET due = 1 WHERE weight = 0 AND due IS NULL`, transientBucket, stream.NewEpoch()))
}

// transaction runs f in a transaction, which commits if f returns nil.
func (w *writer) transaction(f func() error) (err error) {
	clear(w.logs)
	defer func() {
		if err != nil {
			w.recordBytes = nil
		}
		if !w.GetAutocommit() { // SQLite may have rolled back itself
			err = errors.Join(err, w.Exec("ROLLBACK"))
		}
	}()
	if err := w.begin.exec(); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return w.commit.exec()
}

// full reports whether it is time for a checkpoint.
func (w *writer) full() bool { return w.pages >= w.next }

// starved reports whether the log has grown far beyond its limit because readers were always in it.
func (w *writer) starved() bool { return w.pages >= 8*w.limit }

func (w *writer) checkpoint() error {
	all, done, err := w.WALCheckpoint("main", sqlite3.CHECKPOINT_PASSIVE)
	w.next = w.limit
	if err != nil || done < all { // readers still need the rest: do not try again at each commit
		w.next = w.pages + w.limit
	}
	return err
}

// findLog returns the log of a name, or nil.
func (w *writer) findLog(name string) (*log, error) {
	if l := w.logs[name]; l != nil {
		return l, nil
	}
	found, err := w.find.text(1, name).row()
	if err != nil || !found {
		return nil, err
	}
	defer w.find.done()
	l := scanLog(name, w.find, 0)
	w.logs[name] = l
	return l, nil
}

func scanLog(name string, s *statement, first int) *log {
	n := func(i int) int64 { return s.ColumnInt64(first + i) }
	return &log{
		id: n(0), epoch: s.ColumnText(first + 1), head: n(2), first: n(3), tail: n(4), bytes: n(5), age: n(6),
		keyed: n(7), due: n(8), gone: n(9), weighed: n(10), isRecord: logs.IsRecord(name),
	}
}

func (w *writer) saveLog(l *log) error {
	if err := w.save.ints(1, l.id, l.head, l.first, l.tail, l.bytes, l.age, l.keyed, l.due, l.gone).exec(); err != nil {
		return err
	}
	weight := l.weight()
	if weight == l.weighed {
		return nil
	}
	w.countRecord(l, weight)
	l.weighed = weight
	return w.weigh.ints(1, l.id, weight).exec()
}

// makeLog creates the log of a name.
func (w *writer) makeLog(name string) (*log, error) {
	found, err := w.state.ints(1, bucket(name)).row()
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, errors.New("the generation is missing")
	}
	epoch := w.state.ColumnText(0)
	w.state.done()
	if err := w.add.text(1, name).text(2, epoch).exec(); err != nil {
		return nil, err
	}
	l := &log{id: w.LastInsertRowID(), epoch: epoch, first: 1, tail: 1, isRecord: logs.IsRecord(name)}
	w.logs[name] = l
	return l, nil
}

func (w *writer) appendAll(batch []*pending, now int64) error {
	for _, p := range batch {
		if err := w.append(p, now); err != nil {
			return err
		}
	}
	for _, l := range w.logs {
		if err := w.finish(l, now); err != nil {
			return err
		}
	}
	if _, err := w.forgetKeys(2*len(batch), now); err != nil { // more than were added
		return err
	}
	return w.makeRoom(int64(max(deleteRows, 2*len(batch))), now)
}

func (w *writer) append(p *pending, now int64) error {
	l, err := w.findLog(p.name)
	if err == nil && l == nil {
		l, err = w.makeLog(p.name)
	}
	if err != nil {
		return err
	}
	if key := p.opts.Key; key != "" {
		offset, err := w.remembered(l, key, now)
		if err != nil {
			return err
		}
		if offset > 0 {
			p.result = stream.Appended{Position: stream.Position{Offset: uint64(offset), Epoch: l.epoch}, Duplicate: true}
			return nil
		}
	}
	if at := (stream.Position{Offset: uint64(l.head), Epoch: l.epoch}); !p.opts.Expects(at) {
		p.result, p.err = stream.Appended{Position: at}, stream.ErrMoved
		return nil
	}
	if logs.IsTransient(p.name) && now < l.due && l.age == int64(p.opts.Retain.Age) {
		// A durable stream keeps its age bound, so none of its entries expires before its sweep is
		// due. That saves each append a search for the oldest.
		l.aged = l.age
	}
	switch {
	case !l.grown: // expired entries must not come back when the age bound grows
		err = w.trim(l, stream.Retention{Age: time.Duration(l.age)}, now)
	case l.retain != p.opts.Retain: // equal retentions are applied once
		err = w.trim(l, l.retain, now)
	}
	if err != nil {
		return err
	}
	l.head++
	if err := w.insert.ints(1, l.id, l.head, now, l.bytes).blob(5, p.data).exec(); err != nil {
		return err
	}
	l.bytes += int64(len(p.data))
	l.retain, l.grown, l.age = p.opts.Retain, true, max(int64(p.opts.Retain.Age), 0)
	if l.age > 0 {
		l.dueAt(now + l.age + 1)
	}
	if p.opts.Key != "" {
		l.keyed++
		if err := w.remember.ints(1, l.id, l.head, l.keyed, now).text(5, p.opts.Key).exec(); err != nil {
			return err
		}
	}
	p.result = stream.Appended{Position: stream.Position{Offset: uint64(l.head), Epoch: l.epoch}}
	return nil
}

// dueAt brings the next sweep of the log forward to t. An earlier time stays, so that appends
// seldom change the index.
func (l *log) dueAt(t int64) {
	if l.due == 0 || t < l.due {
		l.due = t
	}
}

// remembered returns the offset of the entry that was appended with a key, or 0.
func (w *writer) remembered(l *log, key string, now int64) (int64, error) {
	found, err := w.key.ints(1, l.id).text(2, key).row()
	if err != nil || !found {
		return 0, err
	}
	defer w.key.done()
	offset, number, at := w.key.ColumnInt64(0), w.key.ColumnInt64(1), w.key.ColumnInt64(2)
	if number <= l.keyed-stream.MaxKeys || oldKey(at, now) {
		return 0, nil
	}
	return offset, nil
}

// oldKey reports whether a key has to be forgotten. This includes keys of the far future, which
// come from a wrong clock.
func oldKey(at, now int64) bool { return max(now-at, at-now) > int64(stream.KeyWindow) }

// forgetKeys deletes at most limit of the oldest keys that have to be forgotten, and returns their
// number.
func (w *writer) forgetKeys(limit int, now int64) (n int, err error) {
	w.oldestKeys.ints(1, int64(limit))
	var last int64
	for {
		found, err := w.oldestKeys.row()
		if err != nil {
			return 0, err
		}
		if !found {
			break
		}
		if !oldKey(w.oldestKeys.ColumnInt64(1), now) {
			w.oldestKeys.done()
			break
		}
		last = w.oldestKeys.ColumnInt64(0)
		n++
	}
	if n == 0 {
		return 0, nil
	}
	return n, w.forget.ints(1, last).exec()
}

// finish applies the retention of a log after the appends of a transaction, and writes the log's
// row.
func (w *writer) finish(l *log, now int64) error {
	if !l.grown {
		return nil
	}
	if err := w.trim(l, l.retain, now); err != nil {
		return err
	}
	if dead := l.first - l.tail; dead >= slackEntries || dead*l.entrySize() >= slackBytes || dead > 0 && l.isRecord {
		if _, err := w.deleteDead(l); err != nil {
			return err
		}
		if l.tail < l.first {
			l.due = now
		}
	}
	return w.saveLog(l)
}

// entrySize estimates the size of an entry.
func (l *log) entrySize() int64 { return l.bytes/max(l.head, 1) + entryOverhead }

// trim moves first to the oldest entry that a retention allows.
func (w *writer) trim(l *log, r stream.Retention, now int64) (err error) {
	if r.Count > 0 {
		l.first = max(l.first, l.head-int64(r.Count)+1)
	}
	if r.Bytes > 0 {
		l.first, err = seek(w.look, l.id, l.first, l.head-1, func(_, before int64) bool { return l.bytes-before <= r.Bytes })
		if err != nil {
			return err
		}
	}
	if age := int64(r.Age); age > 0 && (l.aged == 0 || age < l.aged) {
		l.aged = age
		l.first, err = seek(w.look, l.id, l.first, l.head, func(at, _ int64) bool { return now-at <= age })
	}
	return err
}

// deleteDead deletes a bounded number of trimmed entries.
func (w *writer) deleteDead(l *log) (n int64, err error) {
	n = min(l.first-l.tail, max(1, min(deleteRows, deleteBytes/l.entrySize())))
	if n <= 0 {
		return 0, nil
	}
	l.tail += n
	l.gone = l.bytes
	if l.tail <= l.head {
		found, err := w.look.ints(1, l.id, l.tail).row()
		if err != nil {
			return 0, err
		}
		if found {
			l.gone = w.look.ColumnInt64(1)
			w.look.done()
		}
	}
	return n, w.deleteUpTo.ints(1, l.id, l.tail).exec()
}

func (w *writer) trimLog(name string, r stream.Retention, now int64) error {
	l, err := w.findLog(name)
	if err != nil || l == nil {
		return err
	}
	if err := w.trim(l, r, now); err != nil {
		return err
	}
	return w.saveTrimmed(l, now)
}

func (w *writer) trimThrough(name string, through stream.Position, now int64) error {
	l, err := w.findLog(name)
	if err != nil || l == nil || !(stream.Position{Offset: uint64(l.head), Epoch: l.epoch}).Reached(through) {
		return err
	}
	l.first = max(l.first, int64(through.Offset)+1)
	return w.saveTrimmed(l, now)
}

// saveTrimmed saves a log and deletes some of its trimmed entries. A sweep deletes the rest.
func (w *writer) saveTrimmed(l *log, now int64) error {
	if _, err := w.deleteDead(l); err != nil {
		return err
	}
	if l.tail < l.first {
		l.due = now
	}
	return w.saveLog(l)
}

func (w *writer) resetLog(name string, now int64) error {
	l, err := w.findLog(name)
	if err != nil || l == nil {
		return err
	}
	l.first, l.due = l.head+1, now
	return errors.Join(w.saveLog(l), w.retire.ints(1, l.id).exec(), w.regenerate.ints(1, bucket(name)).text(2, stream.NewEpoch()).exec())
}

// sweep deletes at most about deleteRows keys and entries that are due.
func (w *writer) sweep(now int64) (more bool, err error) {
	n, err := w.forgetKeys(deleteRows, now)
	if err != nil {
		return false, err
	}
	for budget := deleteRows - int64(n); budget > 0; {
		found, err := w.dueLogs.ints(1, now).row()
		if err != nil {
			return false, err
		}
		if !found {
			return w.shrink()
		}
		name := w.dueLogs.ColumnText(0)
		l := scanLog(name, w.dueLogs, 1)
		w.dueLogs.done()
		n, err := w.sweepLog(l, name, now)
		if err != nil {
			return false, err
		}
		budget -= n + 8 // counts the work on the log's row
	}
	return true, nil
}

// sweepLog deletes trimmed entries of a log, and sets when it is due next. The name of a log that
// was reset is empty.
func (w *writer) sweepLog(l *log, name string, now int64) (n int64, err error) {
	if err := w.trim(l, stream.Retention{Age: time.Duration(l.age)}, now); err != nil {
		return 0, err
	}
	if n, err = w.deleteDead(l); err != nil {
		return 0, err
	}
	l.due = 0
	switch {
	case l.tail < l.first:
		l.due = now
	case name == "":
		return n, w.remove.ints(1, l.id).exec()
	case l.first > l.head && logs.IsTransient(name):
		w.countRecord(l, 0)
		return n, errors.Join(w.remove.ints(1, l.id).exec(), w.regenerate.ints(1, transientBucket).text(2, stream.NewEpoch()).exec())
	case l.age > 0 && l.first <= l.head:
		found, err := w.look.ints(1, l.id, l.first).row()
		if err != nil {
			return 0, err
		}
		if found {
			l.due = w.look.ColumnInt64(0) + l.age + 1
			w.look.done()
		}
	}
	return n, w.saveLog(l)
}

// shrink gives some pages back to the file system if most are free.
func (w *writer) shrink() (more bool, err error) {
	free, err := w.number("PRAGMA freelist_count")
	if err != nil {
		return false, err
	}
	all, err := w.number("PRAGMA page_count")
	if err != nil || free <= freePages || free <= all/2 {
		return false, err
	}
	return true, w.Exec("PRAGMA incremental_vacuum(1024)")
}
