// Package oldrows restores the old version of changed rows, which PostgreSQL sends only under
// REPLICA IDENTITY FULL.
//
// With the default identity, an update or a delete names only the key of its old row. A result that
// does not keep the keys of its rows would have to be read again after each of them. So a [Store]
// has one index for each table that such results need, shared by all of them. It maps the key of a
// row to the columns that they read. It is loaded with one statement, and then follows the feed.
//
// # Correctness
//
// An index may lack rows, but never has a wrong one. A change whose row it lacks stays as the feed
// sent it, and its readers treat it as one that may concern any result. Values over 64 bytes are
// kept as 64-bit hashes, which only tell whether an update has left them unchanged.
//
// # Memory
//
// An index takes at most [Options.MaxBytes], and twice that while it loads. The index of a larger
// table keeps the rows that the feed delivers, and evicts others at random. A change that it cannot
// complete then causes a warning. An index that nobody has needed for a minute or two is dropped.
//
// All indexes share [Options.TotalBytes], beyond which the largest evicts rows. The columns of
// [Store.Prefer] are in a second, optional index of their table. Such indexes load last and evict
// first, so they never cost a needed column.
package oldrows

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// warnEvery is the least time between two warnings about a table.
const warnEvery = 10 * time.Minute

// Options configures a [Store].
type Options struct {
	// Database is read to load an index.
	Database feed.Database
	// CatchUp returns when everything that was committed before the call has been passed to
	// [Store.Complete].
	CatchUp func(context.Context) error
	// Timeout bounds a load.
	Timeout time.Duration
	// MaxBytes bounds the index of one table. Zero means [sqlinfo.MaxOldRowBytes].
	MaxBytes int
	// TotalBytes bounds all indexes together. Zero means no bound.
	TotalBytes int
	Logger     *slog.Logger
}

// Store holds the indexes of all tables. Its methods may be used concurrently.
type Store struct {
	opts Options
	wake chan struct{} // tells Run that an index is queued; closed by nobody

	mu sync.Mutex // guards below, and the indexes
	// A table has a needed and an optional index. It has more only while results of before and
	// after an ALTER TABLE exist.
	indexes map[row.Name][]*index
}

// New returns an empty store. It starts nothing: [Store.Run] loads the indexes.
func New(o Options) *Store {
	o.MaxBytes = cmp.Or(o.MaxBytes, sqlinfo.MaxOldRowBytes)
	o.TotalBytes = cmp.Or(o.TotalBytes, math.MaxInt)
	return &Store{opts: o, wake: make(chan struct{}, 1), indexes: map[row.Name][]*index{}}
}

// Need makes the store restore some columns of a table's old rows, until release is called. It does
// not wait for the index to load. release must be called once.
func (s *Store) Need(t *row.Table, columns row.Mask) (release func()) {
	return s.keep(t, columns, needed)
}

// Prefer is like [Store.Need], for columns that are restored only as far as memory is left.
func (s *Store) Prefer(t *row.Table, columns row.Mask) (release func()) {
	return s.keep(t, columns, optional)
}

func (s *Store) keep(t *row.Table, columns row.Mask, r rank) (release func()) {
	kept := nonKeyColumns(t, columns)
	if !sqldialect.Of(t.Engine).PartialOldRows || len(kept) == 0 {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.findLocked(t, r)
	if x == nil {
		x = &index{table: t, rank: r, maxBytes: s.opts.MaxBytes, wake: s.wake}
		s.indexes[t.Identity()] = append(s.indexes[t.Identity()], x)
	}
	x.widen(kept)
	x.users++
	x.unused = false
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		x.users--
	}
}

// Covers reports whether the old rows of a table are expected to have some columns from now on,
// because the feed sends them or because an index has all rows.
func (s *Store) Covers(t *row.Table, columns row.Mask) bool {
	kept := nonKeyColumns(t, columns)
	if !sqldialect.Of(t.Engine).PartialOldRows || len(kept) == 0 {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.findLocked(t, needed)
	if x == nil {
		return false
	}
	lacks := func(column int) bool { return !slices.Contains(x.codec.columns, column) }
	sent := x.state == idle && !x.wanted && x.retryAt.IsZero()
	return sent || x.state == complete && !slices.ContainsFunc(kept, lacks)
}

// Loads reports whether the load of a table's index is queued or running.
func (s *Store) Loads(t *row.Table) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.findLocked(t, needed)
	return x != nil && x.settled != nil
}

func nonKeyColumns(t *row.Table, mask row.Mask) (columns []int) {
	for i := range t.Columns {
		if mask.Has(i) && !slices.Contains(t.Key, i) {
			columns = append(columns, i)
		}
	}
	return columns
}

func (s *Store) findLocked(t *row.Table, r rank) *index {
	for _, x := range s.indexes[t.Identity()] {
		if x.table == t && x.rank == r {
			return x
		}
	}
	return nil
}

// Await returns when the loads of the tables' indexes that are queued or running have ended, or
// when ctx ends.
func (s *Store) Await(ctx context.Context, tables []*row.Table) {
	var loads []chan struct{}
	s.mu.Lock()
	for _, t := range tables {
		if x := s.findLocked(t, needed); x != nil && x.settled != nil {
			loads = append(loads, x.settled)
		}
	}
	s.mu.Unlock()
	for _, settled := range loads {
		select {
		case <-settled:
		case <-ctx.Done():
		}
	}
}

// Complete applies a transaction to the indexes, and returns it with the old rows that they know.
// It does not change tx. It must be called for each transaction of the feed, in their order.
func (s *Store) Complete(tx *feed.Tx) *feed.Tx {
	completed, tooLarge := s.complete(tx)
	for _, w := range tooLarge {
		s.opts.Logger.Warn("a table has too many rows to index, so its updates and deletes reread unrelated live queries; set REPLICA IDENTITY FULL",
			"table", w.table, "max_bytes", s.opts.MaxBytes, "total_bytes", s.opts.TotalBytes, "fix", w.fix)
	}
	return completed
}

// warning is about a table whose index has missed a row because of its memory bound.
type warning struct {
	table row.Name
	fix   string
}

func (s *Store) complete(tx *feed.Tx) (completed *feed.Tx, warnings []warning) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.indexes) == 0 {
		return tx, nil
	}
	defer s.enforceBudgetLocked()
	completed = tx
	for i, ch := range tx.Changes {
		for _, x := range s.indexes[ch.Table.Identity()] {
			old, missed := x.apply(ch, completed.Changes[i].Old)
			if missed && x.rank == needed && x.state == partial && time.Since(x.warned) >= warnEvery {
				x.warned = time.Now()
				warnings = append(warnings, warning{x.table.Identity(), x.fix})
			}
			if old == nil {
				continue
			}
			if completed == tx {
				completed = &feed.Tx{Position: tx.Position, ID: tx.ID, Changes: slices.Clone(tx.Changes)}
			}
			completed.Changes[i].Old = old
		}
	}
	return completed, warnings
}

// Reset discards all rows and loads them again, because the feed has lost changes.
func (s *Store) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, versions := range s.indexes {
		for _, x := range versions {
			x.discard()
		}
	}
}

// sweep drops the indexes that nobody has needed since the last call. They linger, because a result
// releases its index before each read needs it again.
func (s *Store) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, versions := range s.indexes {
		var kept []*index
		for _, x := range versions {
			if x.unused {
				x.enter(idle)
				continue
			}
			x.unused = x.users == 0
			kept = append(kept, x)
		}
		s.indexes[name] = kept
		if kept == nil {
			delete(s.indexes, name)
		}
	}
}
