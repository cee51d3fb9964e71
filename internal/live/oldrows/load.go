package oldrows

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const (
	sweepEvery = time.Minute
	// retryAfter is the least time between a failed load and the next.
	retryAfter = time.Minute
	// textPerByte bounds the text that an optional index reads for each byte of its room. Long
	// values take little room as hashes, but the database has to send them whole.
	textPerByte = 4
)

// Run loads indexes, one at a time, and drops those that are unused, until ctx ends.
func (s *Store) Run(ctx context.Context) {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		if l := s.nextLoad(); l != nil {
			s.load(ctx, l)
			continue
		}
		select {
		case <-s.wake:
		case <-tick.C:
			s.sweep()
		case <-ctx.Done():
		}
	}
}

// load is one attempt to fill an index.
//
// It joins a snapshot to the feed in three steps. The index begins to record changes, then the
// snapshot is read, and then the load waits until the feed has passed the snapshot. A row that has
// changed in that time has its latest version among the recorded changes, and any other row has it
// in the snapshot.
type load struct {
	index   *index
	codec   codec
	changed *records // the index's rows; the load is void once it has others
	wanted  bool
	room    int // in bytes

	fix       string
	rows      *records // of the snapshot
	textBytes int      // of the values that were read
}

// nextLoad begins the load of a queued index of the best rank. It returns nil if there is none.
func (s *Store) nextLoad() *load {
	s.mu.Lock()
	defer s.mu.Unlock()
	var x *index
	for other := range s.allLocked() {
		if other.state == queued && (x == nil || other.rank < x.rank) {
			x = other
		}
	}
	if x == nil {
		return nil
	}
	x.enter(loading)
	return &load{
		index: x, codec: x.codec, changed: x.rows, wanted: x.wanted,
		room: s.roomLocked(x.rank), rows: newRecords(),
	}
}

// isFull reports whether the load must not keep further rows.
func (l *load) isFull() bool {
	return l.rows.bytes > l.room || l.index.rank == optional && l.textBytes/textPerByte > l.room
}

func (s *Store) load(ctx context.Context, l *load) {
	limited, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	next, err := s.read(limited, l)
	if err != nil && ctx.Err() == nil && !errors.Is(err, feed.ErrAltered) {
		s.opts.Logger.Warn("indexing a table failed, so its updates and deletes reread unrelated live queries", "table", l.codec.table.Identity(), "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x := l.index
	x.fix = l.fix
	switch {
	case x.state != loading || x.rows != l.changed:
	case err != nil:
		x.retryAt = time.Now().Add(retryAfter)
		x.enter(idle)
	case next == idle:
		x.enter(idle)
	default:
		l.rows.overlay(l.changed)
		x.rows = l.rows
		x.enter(next)
		x.enforceBound(x.maxBytes)
		s.enforceBudgetLocked()
	}
}

// read fills the rows of a load, and returns the next state of its index.
func (s *Store) read(ctx context.Context, l *load) (next state, err error) {
	profile := &sqlinfo.Profile{}
	if profiler, ok := feed.As[sqlinfo.Profiler](s.opts.Database); ok {
		profile, err = profiler.ProfileTable(ctx, l.codec.table)
		if err != nil {
			return idle, err
		}
	}
	l.fix = profile.FullIdentity
	maxRows := l.room / l.codec.rowBytes()
	switch {
	case profile.FullIdentity == "" && !l.wanted: // Most likely the identity is FULL already.
		return idle, nil
	case profile.Rows > maxRows, maxRows == 0:
		return partial, nil
	}
	next = complete
	limit, scanned := 2*maxRows, 0 // The rows may be smaller than estimated.
	var waste rowstream.Waste
	err = s.opts.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.NeverButLater}), func(snapshot feed.Snapshot) error {
		return scan(ctx, snapshot, l.codec, limit, func(r row.Row) error {
			scanned++
			if scanned == limit || l.isFull() {
				next = partial
				return waste.Discard(r)
			}
			for _, column := range l.codec.columns {
				l.textBytes += len(r[column].Text())
			}
			l.rows.add(l.codec.key(r), l.codec.encode(r, ""))
			return nil
		})
	})
	if err != nil && !errors.Is(err, rowstream.ErrAbandoned) {
		return idle, err
	}
	return next, s.opts.CatchUp(ctx)
}

// scan calls f with at most limit rows of a table. Only their keys and kept columns are set, and
// they are valid until f returns.
func scan(ctx context.Context, snapshot feed.Snapshot, c codec, limit int, f func(row.Row) error) error {
	// Unlike Select, SelectMany does not collect the rows in memory.
	streaming, ok := snapshot.(feed.BatchSnapshot)
	if !ok {
		return errors.New("oldrows: the database cannot stream rows")
	}
	name := c.table.Identity()
	columns := slices.Concat(c.table.Key, c.columns)
	selected := &row.Table{Name: name}
	var list []string
	for _, column := range columns {
		selected.Columns = append(selected.Columns, c.table.Columns[column])
		list = append(list, sqltext.Quote(c.table.Columns[column].Name))
	}
	sql := fmt.Sprintf("SELECT 1, %s FROM %s.%s LIMIT %d", strings.Join(list, ", "), sqltext.Quote(name.Schema), sqltext.Quote(name.Table), limit)
	whole := make(row.Row, len(c.table.Columns))
	take := func(_ int, r row.Row) error {
		for i, column := range columns {
			whole[column] = r[i]
		}
		return f(whole)
	}
	return rowstream.SelectMany(ctx, streaming, feed.Batch{Table: selected, SQL: sql, Args: [][]any{nil}}, rowstream.Sink{Take: take})
}
