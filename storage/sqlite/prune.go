package sqlite

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// pruneRows is how many rows of the log one transaction deletes.
const pruneRows = 500

// markEvery is the time between two marks in the log. The age of entries is known with this
// precision.
func (o *DatabaseOptions) markEvery() time.Duration {
	return min(max(o.KeepAge/64, time.Second), time.Minute)
}

// markBytes is about the size of the entries between two marks. The log is cut only at a mark, so
// its size is kept with this precision.
func (o *DatabaseOptions) markBytes() int64 { return o.KeepBytes / 16 }

// logMark is a row of _tidewire_marks.
type logMark struct{ id, at, bytes int64 }

func (f *follower) due() bool {
	return time.Since(f.marked) >= f.d.opts.markEvery() || f.unmarked > f.d.opts.markBytes() ||
		f.postponed && time.Since(f.committed) >= quietPeriod
}

// maintain marks the end of the log in memory. It writes to the file rarely, and during a pause if
// there is one: see quietPeriod.
func (f *follower) maintain(ctx context.Context) error {
	marks, err := f.measure(ctx)
	if err != nil {
		return err
	}
	f.marked, f.unmarked = time.Now(), 0
	o := f.d.opts
	var cut, newer int64 // the last entry to delete; the bytes after a mark
	var large, overdue bool
	for _, m := range slices.Backward(marks) {
		age := time.Since(time.Unix(m.at+1, 0))
		if large = newer > o.KeepBytes; large || age > o.KeepAge {
			cut = max(cut, m.id)
		}
		newer += m.bytes
		overdue = cut > 0 && (newer/2 > o.KeepBytes || age/2 > o.KeepAge)
	}
	periodic := time.Since(f.pruned) >= o.KeepAge/24 && (cut > 0 || len(f.unsaved) > 0)
	f.postponed = large || periodic
	if overdue || f.postponed && time.Since(f.committed) >= quietPeriod && !f.watch.changed() {
		return f.prune(ctx, min(cut, f.at)) // a mark of another process may be ahead of this feed
	}
	return nil
}

// prune saves the marks, and deletes the entries up to cut in small transactions.
func (f *follower) prune(ctx context.Context, cut int64) error {
	for more := true; more; f.unsaved = nil {
		err := f.d.write(ctx, func() error {
			c := f.d.writer.conn
			return c.atomically("BEGIN IMMEDIATE", func() error {
				for _, m := range f.unsaved {
					if err := c.run(`INSERT INTO main._tidewire_marks (id, at, bytes) SELECT ?1, ?2, ?3
						WHERE NOT EXISTS (SELECT 1 FROM main._tidewire_marks WHERE id >= ?1)`,
						m.id, m.at, m.bytes); err != nil {
						return err
					}
				}
				// The last entry stays, because numbering continues from it.
				if err := c.run(`DELETE FROM main._tidewire_changes WHERE id IN (SELECT id FROM main._tidewire_changes WHERE id <= ?1
					AND id < (SELECT max(id) FROM main._tidewire_changes) ORDER BY id LIMIT ?2)`, cut, pruneRows); err != nil {
					return err
				}
				if more = c.Changes() == pruneRows; more {
					return nil
				}
				return c.run(`DELETE FROM main._tidewire_marks WHERE id <= ?`, cut)
			})
		})
		if err != nil {
			return fmt.Errorf("sqlite: pruning the log: %w", err)
		}
		f.d.checkpointIdle(ctx)
	}
	f.pruned, f.postponed = time.Now(), false
	return nil
}

// measure marks the end of the log and returns all marks, oldest first.
func (f *follower) measure(ctx context.Context) (marks []logMark, err error) {
	defer f.r.rollback()
	log, err := f.d.begin(ctx, f.r, false, func(state) {})
	if err != nil {
		return nil, err
	}
	saved, err := f.r.all(`SELECT id, at, bytes FROM main._tidewire_marks ORDER BY id`)
	if err != nil {
		return nil, err
	}
	last := log.first - 1
	for _, m := range saved {
		last = m[0].Int()
		marks = append(marks, logMark{last, m[1].Int(), m[2].Int()})
	}
	// Another process may have marked, pruned or replaced the log.
	f.unsaved = slices.DeleteFunc(f.unsaved, func(m logMark) bool { return m.id <= last || m.id > f.at })
	if n := len(f.unsaved); n > 0 {
		last = f.unsaved[n-1].id
	}
	if last < f.at {
		added, err := f.marksAfter(last)
		if err != nil {
			return nil, err
		}
		f.unsaved = append(f.unsaved, added...)
	}
	return append(marks, f.unsaved...), nil
}

// marksAfter returns marks for the delivered entries that follow one. A backlog gets several.
func (f *follower) marksAfter(after int64) (marks []logMark, _ error) {
	cells, err := f.r.numbers(`SELECT count(*) FROM pragma_table_info('_tidewire_changes', 'main') WHERE name GLOB 'v[0-9]*'`)
	if err != nil {
		return nil, err
	}
	sum := "(16"
	for i := range cells[0] {
		if i%100 == 99 { // SQLite refuses deep expressions
			sum += ") + (0"
		}
		sum += fmt.Sprintf(" + coalesce(octet_length(v%d), 0)", i)
	}
	sum += ")"
	s, err := f.r.statement("SELECT id, " + sum +
		" FROM main._tidewire_changes WHERE id > ? AND id <= ? ORDER BY id")
	if err != nil {
		return nil, err
	}
	s.ints(1, after, f.at)
	defer s.done()
	now := time.Now().Unix()
	var bytes int64
	for {
		more, err := s.row()
		if err != nil || !more {
			return marks, err
		}
		id := s.ColumnInt64(0)
		bytes += s.ColumnInt64(1)
		if bytes > f.d.opts.markBytes() || id == f.at {
			marks = append(marks, logMark{id, now, bytes})
			bytes = 0
		}
	}
}

// checkpointIdle is checkpoint for a caller that does not have the turn.
func (d *Database) checkpointIdle(ctx context.Context) {
	_ = d.write(ctx, func() error { d.checkpoint(); return nil }) // if it fails, the next checkpoint will do
}
