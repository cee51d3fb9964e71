package sqlite

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/ext/fts5"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var background = context.Background()

var (
	// ErrClosed means that the database was closed.
	ErrClosed = errors.New("sqlite: closed")
	// ErrGap means that the log does not have everything since a position, because it was pruned or
	// a table was altered.
	ErrGap = errors.New("sqlite: the log does not reach back to the position")
	// ErrFileGone means that the file was deleted or replaced. Other programs no longer see the
	// file that is open here.
	ErrFileGone = errors.New("sqlite: the file was deleted or replaced")
)

// DatabaseOptions configures a [Database]. The zero value is ready to use.
type DatabaseOptions struct {
	// Logger receives failures that the database recovers from. Nil means [slog.Default].
	Logger *slog.Logger
	// Poll is the time between two checks for commits of other programs. For a second after a
	// commit, the checks are five times as frequent. Zero means 25 ms.
	Poll time.Duration
	// Readers is how many reads run at once, each on its own connection. Zero means 4.
	Readers int
	// BusyTimeout is how long to wait for another program that writes to the file. Zero means 5 s.
	BusyTimeout time.Duration
	// KeepAge and KeepBytes bound the log that is kept for [Database.Since]. Zero means 24 hours
	// and 64 MiB. Pruning waits for a pause in writes, until the log reaches twice either bound.
	KeepAge   time.Duration
	KeepBytes int64
	// MaxBytes bounds the values of one transaction in memory. A larger transaction resets the
	// feed. Zero means 64 MiB.
	MaxBytes int64
	// Inspect opens an existing file without changing it. Table, Read and CheckSQL work, but no
	// table is followed. Run, Since and all writes return an error.
	Inspect bool
}

// Database is an SQLite file whose tables can be followed. It serves as the Database of a node. Its
// methods may be used concurrently. docs/operations/sqlite.md describes what it adds to the file.
//
// # Capture
//
// Triggers write each change of a followed table, with all cells of the old and the new row, into a
// log in the same transaction. So the log has the writes of all processes and nothing that was
// rolled back, and it survives both the writers and this process. Other programs need only SQLite.
// Changes that fire no triggers are not seen: those of the backup API, of incremental blob I/O, and
// edits of the schema table.
//
// # Transactions
//
// SQLite does not say which transaction an entry of the log belongs to. A transaction of
// [Database.Write] is delivered as one. Transactions of other programs that were committed between
// two reads of the log are delivered together, in their order. A transaction is never divided, and
// a [Database.Read] sees all of a delivery or nothing. Two processes may join transactions
// differently.
//
// # Schema changes
//
// Every read checks the version of the schema. If a followed table was altered, its triggers are
// made anew before anything is read. The log gets an entry that marks the cut, and the feed begins
// anew ([feed.Sink].Reset). After a change by another program, this waits until the schema has been
// unchanged for a second.
//
// # Bounds
//
// Run prunes the log to KeepAge and KeepBytes, in transactions of a few rows. While no Run is
// active, the log grows, and so it does while a sink blocks. One part of the log is in memory:
// about 4 MiB, or one transaction of up to MaxBytes.
//
// # Failures
//
// If the file is locked or full, or I/O fails, Run logs this and tries again, with delays of up to
// 5 s. Nothing is lost meanwhile. Run returns when the file is damaged, deleted or replaced
// ([ErrFileGone]), and after Close ([ErrClosed]).
type Database struct {
	opts    DatabaseOptions
	path    string
	file    os.FileInfo
	turn    chan struct{} // full while a goroutine uses the writer; after Close for ever
	writer  *feedWriter
	readers chan *feedReader // idle readers
	closing chan struct{}
	close   func() error
	wake    chan struct{}

	// verified is the last version of the schema in which all triggers were right.
	verified atomic.Int64
	// schema is the text of that version, guarded by mu.
	schema schemaText
	// undone means that a table was altered although its triggers do not show it.
	undone atomic.Bool
	clock  schemaClock

	// looks counts the feed's reads of the file. looked is the number of the last one after which
	// everything was delivered.
	looks, looked atomic.Int64

	// committing is held during a commit and the note of its end, so that the follower never sees
	// one without the other.
	committing sync.Mutex

	mu      sync.Mutex // guards below; also held while a read or the follower begins its transaction
	running bool
	marks   []int64              // ends of transactions that the follower has not reached, ascending
	tables  map[int64]*row.Table // by the number of their triggers
}

var _ feed.Database = (*Database)(nil)

type feedWriter struct {
	*conn
	pages, next int // of the write-ahead log: its pages, and how many lead to the next checkpoint
}

// OpenDatabase opens a file, or creates it. It turns on write-ahead logging and creates the tables
// of the log, unless [DatabaseOptions.Inspect] is set.
func OpenDatabase(path string, opts DatabaseOptions) (*Database, error) {
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Readers <= 0 {
		opts.Readers = 4
	}
	if opts.Poll <= 0 {
		opts.Poll = 25 * time.Millisecond
	}
	if opts.BusyTimeout <= 0 {
		opts.BusyTimeout = 5 * time.Second
	}
	if opts.KeepAge <= 0 {
		opts.KeepAge = 24 * time.Hour
	}
	if opts.KeepBytes <= 0 {
		opts.KeepBytes = 64 << 20
	}
	if opts.MaxBytes <= 0 {
		opts.MaxBytes = 64 << 20
	}
	d := &Database{
		opts: opts, turn: make(chan struct{}, 1), readers: make(chan *feedReader, opts.Readers), closing: make(chan struct{}), wake: make(chan struct{}, 1),
		tables: map[int64]*row.Table{},
	}
	d.close = sync.OnceValue(d.closeOnce)
	if err := d.open(path); err != nil {
		return nil, fmt.Errorf("sqlite: opening %s: %w", path, errors.Join(err, d.release(len(d.readers))))
	}
	return d, nil
}

func (d *Database) open(path string) (err error) {
	if d.opts.Inspect {
		return d.openToInspect(path)
	}
	if d.path, err = create(path); err != nil {
		return err
	}
	if d.file, err = os.Stat(d.path); err != nil {
		return err
	}
	c, err := connect(d.path, d.opts.BusyTimeout)
	if err != nil {
		return err
	}
	d.writer = &feedWriter{conn: c, next: walPages}
	if err := fts5.Register(c.Conn); err != nil { // for the application's triggers
		return err
	}
	mode, err := c.all("PRAGMA main.journal_mode = WAL")
	if err != nil {
		return err
	}
	if got := mode[0][0].Text(); got != "wal" {
		return fmt.Errorf("the file stays in journal mode %s", got)
	}
	if err := c.Exec("PRAGMA synchronous = FULL"); err != nil {
		return err
	}
	// The hook also turns off automatic checkpoints, which would delay the commit.
	c.WALHook(func(_ *sqlite3.Conn, _ string, pages int) error {
		d.writer.pages = pages
		return nil
	})
	if err := d.install(); err != nil {
		return err
	}
	for len(d.readers) < cap(d.readers) {
		r, err := d.newReader()
		if err != nil {
			return err
		}
		d.readers <- r
	}
	return sameMode(d.path, d.path+"-wal", d.path+"-shm")
}

// Close closes the database and waits for reads and writes in progress. Run returns [ErrClosed].
func (d *Database) Close() error { return d.close() }

func (d *Database) closeOnce() error {
	close(d.closing)
	d.turn <- struct{}{}
	if err := d.release(cap(d.readers)); err != nil {
		return fmt.Errorf("sqlite: closing: %w", err)
	}
	return nil
}

func (d *Database) release(readers int) error {
	var errs []error
	for range readers {
		errs = append(errs, (<-d.readers).Close())
	}
	if d.writer != nil {
		errs = append(errs, d.writer.Close())
	}
	return errors.Join(errs...)
}

// write calls f while it holds the connection that writes.
func (d *Database) write(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case <-d.closing:
		return ErrClosed
	default:
	}
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return ctx.Err()
	case <-d.closing:
		return ErrClosed
	}
	d.writer.SetInterrupt(ctx)
	defer d.writer.SetInterrupt(background)
	if err := f(); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return err
	}
	return nil
}

// Tx is a transaction of [Database.Write]. It is valid until the function returns, and must not be
// used concurrently.
type Tx struct{ c *conn }

// Exec runs several statements, or one with arguments. It returns how many rows the last one
// inserted, updated or deleted, without those of triggers.
func (t *Tx) Exec(sql string, args ...any) (changed int64, err error) {
	err = t.c.withTexts(sql, func() error {
		if len(args) == 0 {
			return t.c.Exec(sql)
		}
		return t.c.run(sql, args...)
	})
	if err != nil {
		return 0, err
	}
	return t.c.Changes(), nil
}

// Query runs a query with the arguments given and returns its rows.
func (t *Tx) Query(sql string, args ...any) (rows []Row, err error) {
	err = t.c.withTexts(sql, func() (err error) {
		rows, err = t.c.all(sql, args...)
		return err
	})
	return rows, err
}

// Write calls f in a transaction. If f returns nil, the transaction is committed and synced before
// Write returns. Only one Write runs at a time; others wait. Write also waits for other programs,
// for up to [DatabaseOptions.BusyTimeout]. The feed learns of the transaction at once, and delivers
// it as one.
func (d *Database) Write(ctx context.Context, f func(tx *Tx) error) error {
	return d.write(ctx, func() error {
		w := d.writer
		if err := w.Exec("BEGIN IMMEDIATE"); err != nil {
			return fmt.Errorf("sqlite: writing: %w", err)
		}
		defer w.rollback()
		first, err := w.number(lastSQL)
		if err != nil {
			return err
		}
		before, err := w.number(versionSQL)
		if err != nil {
			return err
		}
		if err := f(&Tx{w.conn}); err != nil {
			return err
		}
		if w.GetAutocommit() {
			return errors.New("sqlite: writing: the function has ended the transaction itself")
		}
		last, err := w.number(lastSQL)
		if err != nil {
			return err
		}
		after, err := w.number(versionSQL)
		if err != nil {
			return err
		}
		if after != before { // a migration through Write cannot collide with the repair
			d.clock.set(after, time.Time{})
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		w.SetInterrupt(background)
		if err := d.commit(first, last); err != nil {
			return fmt.Errorf("sqlite: committing: %w", err)
		}
		if last > first {
			d.notify()
		}
		d.checkpoint()
		return nil
	})
}

// commit commits a transaction. first and last are the last entries of the log before and after it.
func (d *Database) commit(first, last int64) error {
	d.committing.Lock()
	defer d.committing.Unlock()
	if err := d.writer.Exec("COMMIT"); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.markLocked(first)
	d.markLocked(last)
	return nil
}

// maxMarks bounds the ends of transactions that are remembered for a slow sink. Later transactions
// are delivered together.
const maxMarks = 1 << 16

// markLocked notes that a transaction ended at an entry of the log.
func (d *Database) markLocked(id int64) {
	i := len(d.marks)
	for i > 0 && d.marks[i-1] > id {
		i--
	}
	if !d.running || len(d.marks) == maxMarks || i > 0 && d.marks[i-1] == id {
		return
	}
	d.marks = append(d.marks, 0)
	copy(d.marks[i+1:], d.marks[i:])
	d.marks[i] = id
}

func (d *Database) notify() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// checkpoint moves the write-ahead log into the file when it has grown. The caller has the turn. A
// failure is only logged, because the transactions are safe in any case.
func (d *Database) checkpoint() {
	w := d.writer
	if w.pages < w.next {
		return
	}
	all, done, err := w.WALCheckpoint("main", sqlite3.CHECKPOINT_PASSIVE)
	w.next = walPages
	if err != nil || done < all { // readers still need the rest: do not try again at each commit
		w.next = w.pages + walPages
	}
	if err != nil {
		d.opts.Logger.Warn("sqlite: the write-ahead log was not checkpointed", "error", err)
	}
}

// Engine implements [feed.Database].
func (d *Database) Engine() row.Engine { return row.SQLite }

// Table implements [feed.Database]. The schema is main, or empty.
func (d *Database) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	if name.Schema != "" && !strings.EqualFold(name.Schema, "main") {
		return nil, fmt.Errorf("sqlite: %w: %s", feed.ErrNoTable, name)
	}
	if d.opts.Inspect {
		return d.inspectTable(ctx, name.Table)
	}
	var table *row.Table
	find := func(c *conn) error {
		defs, err := c.followed()
		if err != nil {
			return err
		}
		s, err := c.describe(name.Table)
		if err != nil {
			return err
		}
		for def, followed := range defs {
			if followed == s.table.Table {
				table = d.remember(def, s)
			}
		}
		return nil
	}
	if err := d.read(ctx, func(r *feedReader) error { return find(r.conn) }); err != nil || table != nil {
		return table, err
	}
	if err := d.mend(ctx, name.Table, nil); err != nil {
		return nil, err
	}
	err := d.read(ctx, func(r *feedReader) error { return find(r.conn) })
	if err == nil && table == nil {
		err = fmt.Errorf("sqlite: %w: %s", feed.ErrNoTable, name) // the table was dropped meanwhile
	}
	return table, err
}

// remember returns the table with a number. The pointer stays the same until the table is altered.
func (d *Database) remember(def int64, s *shape) *row.Table {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.tables[def] == nil {
		d.tables[def] = s.table
	}
	return d.tables[def]
}

// Uninstall removes the triggers and the log from the file and closes the database. End other
// processes that follow the file first, because they would make them again.
func (d *Database) Uninstall(ctx context.Context) error {
	d.mu.Lock()
	running := d.running
	d.mu.Unlock()
	if running {
		return errors.New("sqlite: uninstalling: Run has not returned")
	}
	err := d.write(ctx, func() error {
		return d.writer.atomically("BEGIN IMMEDIATE", func() error {
			if err := d.writer.requireDelivered(); err != nil {
				return err
			}
			found, err := d.writer.all(`SELECT type, name FROM main.sqlite_schema WHERE type IN ('table', 'trigger') AND substr(name, 1, ?) = ? ORDER BY type DESC`,
				len(prefix), prefix)
			if err != nil {
				return err
			}
			for _, r := range found {
				if err := d.writer.Exec("DROP " + r[0].Text() + " main." + sqltext.Quote(r[1].Text())); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("sqlite: uninstalling: %w", err)
	}
	return d.Close()
}
