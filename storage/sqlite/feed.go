package sqlite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
)

const (
	// chunkBytes is about how much of the log is read at once.
	chunkBytes = 4 << 20
	// fileCheck is the time between two checks that the file still exists.
	fileCheck = time.Second
	// busyPolls is how many times as often the feed polls for busyFor after a change.
	busyPolls = 5
	busyFor   = time.Second

	logSQL = `SELECT * FROM main._tidewire_changes WHERE id > ? AND id <= ? ORDER BY id`
)

func position(id int64) feed.Position { return sqlitelog.Position(id) }

// event is one call of the sink: a transaction or a reset.
type event struct {
	tx     *feed.Tx
	at     int64
	reason string
}

// Run implements [feed.Database].
func (d *Database) Run(ctx context.Context, sink feed.Sink) error {
	if d.opts.Inspect {
		return errInspect
	}
	d.mu.Lock()
	if d.running {
		d.mu.Unlock()
		return errors.New("sqlite: Run called twice")
	}
	d.running = true
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.running, d.marks = false, nil
	}()
	r, err := d.newReader()
	if err != nil {
		return fmt.Errorf("sqlite: change feed: %w", err)
	}
	r.SetInterrupt(ctx)
	f := &follower{d: d, r: r, sink: sink, watch: watch{r: r, path: d.path}, pruned: time.Now()}
	err = f.run(ctx)
	return errors.Join(err, f.watch.close(), r.Close())
}

// follower is one call of Run.
type follower struct {
	d     *Database
	r     *feedReader
	sink  feed.Sink
	watch watch

	at       int64 // the last delivered entry; 0 before the first reset
	unmarked int64 // bytes delivered since the log was marked
	marked   time.Time
	checked  time.Time // when the file was last known to exist
	active   time.Time

	unsaved   []logMark // marks that are not in the file yet, oldest first
	pruned    time.Time // when the log was last pruned and the marks were saved
	committed time.Time // when a commit was last seen
	postponed bool      // pruning waits for a pause in writes
}

func (f *follower) run(ctx context.Context) error {
	retry := backoff.Backoff{Initial: 2 * f.d.opts.Poll, Max: 5 * time.Second}
	failures := 0
	for {
		err := f.once(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			failures = 0
		case !transient(err):
			return err
		default:
			f.d.opts.Logger.Warn("sqlite: reading the change log failed; retrying", "error", err)
			failures++
			select {
			case <-time.After(retry.Delay(failures)):
			case <-f.d.closing:
				return ErrClosed
			case <-ctx.Done():
				return ctx.Err()
			}
			continue
		}
		if err := f.wait(ctx); err != nil {
			return err
		}
	}
}

// wait returns when there may be something new.
func (f *follower) wait(ctx context.Context) error {
	f.active = time.Now()
	timer := time.NewTimer(f.d.opts.Poll / busyPolls)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.d.closing:
			return ErrClosed
		case <-f.d.wake:
			return nil
		case now := <-timer.C:
			poll := f.d.opts.Poll
			if now.Sub(f.active) < busyFor {
				poll /= busyPolls
			}
			timer.Reset(poll)
			if now.Sub(f.checked) > fileCheck {
				f.checked = now
				if info, err := os.Stat(f.d.path); errors.Is(err, os.ErrNotExist) || err == nil && !os.SameFile(info, f.d.file) {
					return ErrFileGone
				}
			}
			if f.due() {
				return nil
			}
			if f.watch.changed() {
				return nil
			}
		}
	}
}

// once delivers everything that is committed.
func (f *follower) once(ctx context.Context) error {
	look := f.d.looks.Add(1)
	seen, err := f.watch.look() // comes first, so that a commit after it is seen the next time
	if err != nil {
		return err
	}
	for more := true; more; {
		var events []event
		if events, more, err = f.read(ctx); err != nil {
			return err
		}
		for _, e := range events {
			if err := ctx.Err(); err != nil {
				return err
			}
			if e.tx != nil {
				f.sink.Commit(e.tx)
			} else {
				f.sink.Reset(position(e.at), e.reason)
			}
		}
	}
	if !slices.Equal(f.watch.seen, seen) {
		f.committed = time.Now()
	}
	f.watch.seen = seen
	f.d.looked.Store(look)
	if f.due() {
		if err := f.maintain(ctx); err != nil {
			return err
		}
	}
	return nil
}

// read reads the next events. more is true if others follow.
func (f *follower) read(ctx context.Context) (events []event, more bool, err error) {
	defer f.r.rollback()
	var marks []int64
	s, err := f.d.begin(ctx, f.r, true, func(s state) {
		passed, _ := slices.BinarySearch(f.d.marks, f.at+1)
		f.d.marks = slices.Delete(f.d.marks, 0, passed)
		marks = slices.Clone(f.d.marks)
	})
	switch {
	case err != nil:
		return nil, false, err
	case f.at == 0:
		events, f.at = []event{{at: s.last, reason: "start"}}, s.last
		return events, false, nil
	case s.last < f.at:
		events, f.at = []event{{at: s.last, reason: "the log is another one"}}, s.last
		return events, false, nil
	case s.first > f.at+1:
		events, f.at = []event{{at: s.last, reason: "the log was pruned by another process"}}, s.last
		return events, false, nil
	}
	l := logReader{d: f.d, r: f.r, last: s.last, marks: marks}
	_, l.invalidates = f.sink.(feed.InvalidatingSink)
	l.sifter, _ = f.sink.(sqlinfo.Sifter)
	end, err := l.read(f.at)
	if errors.Is(err, errNullKey) {
		f.r.rollback()
		if err := f.d.drop(ctx, l.bad); err != nil {
			return nil, false, err
		}
		return nil, true, nil // the log has a cut now, which is read next
	}
	if err != nil {
		return nil, false, err
	}
	f.at = end
	f.unmarked += l.total
	return l.events, end < s.last, nil
}

var errNullKey = errors.New("a row has NULL in its primary key")

// Probe implements [feed.Database]. It writes nothing.
func (d *Database) Probe(ctx context.Context) error {
	look := d.looks.Load() + 1
	d.notify()
	wait := backoff.Backoff{Initial: time.Millisecond, Max: 5 * time.Millisecond}
	for attempt := 1; d.looked.Load() < look; attempt++ {
		select {
		case <-time.After(wait.Delay(attempt)):
		case <-d.closing:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("sqlite: probe: the feed does not respond: %w", ctx.Err())
		}
	}
	return nil
}

// drop stops following a table that can no longer be followed.
func (d *Database) drop(ctx context.Context, def int64) error {
	return d.write(ctx, func() error {
		c := d.writer.conn
		return c.atomically("BEGIN IMMEDIATE", func() error {
			defs, err := c.followed()
			if err != nil || defs[def] == "" {
				return err
			}
			if err := c.unfollow(def, defs[def]+" has a row with NULL in its primary key"); err != nil {
				return err
			}
			_, err = c.mend() // removes the triggers
			return err
		})
	})
}

// logReader turns entries of the log into events.
type logReader struct {
	d     *Database
	r     *feedReader
	last  int64   // the last entry to read
	marks []int64 // the last entries of transactions

	invalidates bool                // the sink understands [feed.Invalidate]
	invalid     map[*row.Table]bool // the tables that tx invalidates
	// sifter is the sink, until it wants no more changes of a transaction that is too large.
	sifter sqlinfo.Sifter

	events   []event
	total    int64 // bytes
	tx       *feed.Tx
	bytes    int64 // of tx
	replaced []int // the deletes in tx that the next insert may have caused
	bad      int64 // the number of a table with a NULL in a key
}

// read reads the entries behind after, up to the last one or to an earlier end of a transaction. It
// returns the last entry that was read.
func (l *logReader) read(after int64) (end int64, err error) {
	s, err := l.r.statement(logSQL)
	if err != nil {
		return 0, err
	}
	s.ints(1, after, l.last)
	defer s.done()
	for {
		more, err := s.row()
		if err != nil {
			return 0, err
		}
		if !more {
			l.finish()
			return l.last, nil
		}
		id := s.ColumnInt64(0)
		if l.tx != nil && uint64(id) > l.tx.ID {
			end, wasLarge := int64(l.tx.ID), l.invalid != nil
			l.finish()
			if l.total > chunkBytes || wasLarge {
				return end, nil
			}
			after = end
		}
		if l.tx == nil {
			i, _ := slices.BinarySearch(l.marks, id)
			end := l.last
			if i < len(l.marks) {
				end = min(end, l.marks[i])
			}
			l.tx, l.bytes = &feed.Tx{Position: position(end), ID: uint64(end)}, 0
		}
		before := l.bytes
		if err := l.add(s, id); err != nil {
			return 0, err
		}
		l.total += l.bytes - before
		switch {
		case l.bytes <= l.d.opts.MaxBytes:
		case l.sifter != nil && len(l.events) > 0: // The sifter needs the earlier transactions first.
			return after, nil
		case l.invalidates:
			l.invalidate()
		default:
			end := int64(l.tx.ID)
			l.events = []event{{at: end, reason: fmt.Sprintf("a transaction has more than %d bytes", l.d.opts.MaxBytes)}}
			l.tx = nil
			return end, nil
		}
	}
}

// invalidate replaces the changes read so far by one [feed.Invalidate] for each of their tables.
func (l *logReader) invalidate() {
	changes := l.tx.Changes
	l.sift(changes[len(l.invalid):])
	l.tx.Changes, l.replaced, l.bytes, l.invalid = nil, nil, 0, map[*row.Table]bool{}
	for _, c := range changes {
		if !l.invalid[c.Table] {
			l.invalid[c.Table] = true
			l.tx.Changes = append(l.tx.Changes, feed.Change{Op: feed.Invalidate, Table: c.Table})
		}
	}
}

// sift lets the sink pick what it needs from changes that it will not get, until it gives up.
func (l *logReader) sift(changes []feed.Change) {
	if l.sifter != nil && !l.sifter.Sift(l.tx, changes, int(l.d.opts.MaxBytes)) {
		l.sifter = nil
	}
}

func (l *logReader) isSifting() bool { return l.invalid != nil && l.sifter != nil }

func (l *logReader) finish() {
	if l.isSifting() {
		l.invalidate()
	}
	if l.tx != nil && len(l.tx.Changes) > 0 {
		l.events = append(l.events, event{tx: l.tx})
	}
	l.tx, l.replaced, l.invalid = nil, nil, nil
}

func (l *logReader) add(s *statement, id int64) error {
	def, op := s.ColumnInt64(1), s.ColumnInt64(2)
	if op == opCut {
		l.events = []event{{at: id, reason: s.ColumnText(3)}} // everything before the reset is void
		l.tx.Changes, l.invalid = nil, nil
		l.sifter = nil
		return nil
	}
	t, err := l.d.table(l.r, def)
	if t == nil {
		return err // a cut follows
	}
	if l.invalid[t] && !l.isSifting() {
		return nil
	}
	n := len(t.Columns)
	first := s.cells(3, n)
	l.bytes += size(first)
	var second row.Row
	if op == opUpdate {
		second = s.cells(3+n, n)
		l.bytes += size(second)
	}
	for _, k := range t.Key {
		if first[k].IsNull() || second != nil && second[k].IsNull() {
			l.bad = def
			return errNullKey
		}
	}
	l.change(t, op, first, second)
	return nil
}

func (l *logReader) change(t *row.Table, op int64, first, second row.Row) {
	changes := &l.tx.Changes
	replaced := l.replaced
	l.replaced = nil
	switch op {
	case opInsert:
		for _, i := range replaced {
			if old := (*changes)[i].Old; t.KeyOf(old) == t.KeyOf(first) {
				*changes = slices.Delete(*changes, i, i+1)
				if !slices.Equal(old, first) {
					*changes = append(*changes, feed.Change{Op: feed.Update, Table: t, Old: old, New: first})
				}
				return
			}
		}
		*changes = append(*changes, feed.Change{Op: feed.Insert, Table: t, New: first})
	case opUpdate:
		switch {
		case slices.Equal(first, second):
		case t.KeyOf(first) != t.KeyOf(second):
			l.moved(t, first, second, len(replaced))
		default:
			*changes = append(*changes, feed.Change{Op: feed.Update, Table: t, Old: first, New: second})
		}
	case opReplaced:
		l.replaced = append(replaced, len(*changes))
		fallthrough
	case opDelete:
		*changes = append(*changes, feed.Change{Op: feed.Delete, Table: t, Old: first})
	}
}

// moved adds a change of the key. The last changes before it are the rows that it replaced. If the
// row refers to itself by a foreign key, SQLite updates it before the triggers fire. The log then
// has this effect before its cause, and moved puts it behind.
func (l *logReader) moved(t *row.Table, from, to row.Row, replaced int) {
	if l.isSifting() { // The sifter may have the effect already, so it has to give up.
		l.sift([]feed.Change{{Op: feed.Invalidate, Table: t}})
	}
	changes := l.tx.Changes
	cause := append(slices.Clone(changes[len(changes)-replaced:]), feed.Change{Op: feed.Delete, Table: t, Old: from}, feed.Change{Op: feed.Insert, Table: t, New: to})
	changes = changes[:len(changes)-replaced]
	at := len(changes)
	for i := at - 1; i >= 0 && changes[i].Op == feed.Update; i-- {
		if changes[i].Table == t && slices.Equal(changes[i].Old, to) {
			at = i
		}
	}
	l.tx.Changes = slices.Insert(changes, at, cause...)
}

// size estimates the memory of a row.
func size(r row.Row) int64 {
	n := 32 * len(r)
	for _, v := range r {
		n += len(v.Text())
	}
	return int64(n)
}

// table returns the table with a number, or nil if it is no longer followed.
func (d *Database) table(r *feedReader, def int64) (*row.Table, error) {
	d.mu.Lock()
	t := d.tables[def]
	d.mu.Unlock()
	if t != nil {
		return t, nil
	}
	defs, err := r.followed()
	if err != nil || defs[def] == "" {
		return nil, err
	}
	s, err := r.describe(defs[def])
	if err != nil {
		return nil, err
	}
	return d.remember(def, s), nil
}

// Since returns the transactions behind a position, for a reader that comes back with it.
// Transactions of other programs may be joined. If the log no longer has all of them, or they have
// more than [DatabaseOptions.MaxBytes], the error is [ErrGap]. The transactions that Run delivers
// with higher positions follow them without a gap.
func (d *Database) Since(ctx context.Context, after feed.Position) (txs []*feed.Tx, err error) {
	if d.opts.Inspect {
		return nil, errInspect
	}
	number, err := strconv.ParseUint(string(after), 16, 63)
	from := int64(number)
	if err != nil || position(from) != after {
		return nil, fmt.Errorf("sqlite: not a position: %q", after)
	}
	err = d.borrow(ctx, func(r *feedReader) error {
		defer r.rollback()
		l := logReader{d: d, r: r}
		s, err := d.begin(ctx, r, false, func(s state) {
			d.markLocked(s.last)
			l.last, l.marks = s.last, slices.Clone(d.marks)
		})
		if err != nil {
			return fmt.Errorf("sqlite: reading the log: %w", err)
		}
		if from < s.first-1 || from > s.last {
			return ErrGap
		}
		for from < s.last {
			if from, err = l.read(from); err != nil {
				return fmt.Errorf("sqlite: reading the log: %w", err)
			}
			for _, e := range l.events {
				if e.tx == nil {
					return fmt.Errorf("%w: %s", ErrGap, e.reason)
				}
				txs = append(txs, e.tx)
			}
			if l.events = nil; l.total > d.opts.MaxBytes {
				return fmt.Errorf("%w: it has more than %d bytes since", ErrGap, d.opts.MaxBytes)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return txs, nil
}
