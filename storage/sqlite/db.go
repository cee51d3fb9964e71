package sqlite

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/base/logs"
)

const (
	applicationID = 0x54576972 // "TWir"
	schemaVersion = 2
)

// ErrInUse means that another process, or another store of this one, has the file open.
var ErrInUse = errors.New("the file is in use by another process")

// ErrDisk means that the disk takes nothing more, usually because it is full. The cause of the
// system follows it.
var ErrDisk = errors.New("the disk cannot be written")

// minRoom is what a store needs for its first entries, in bytes: the file, its write-ahead log and
// the index of that.
const minRoom = 256 << 10

const schema = `
-- A row for each bucket of names. The generation is the epoch of those that have no log. A log that
-- is reset changes that of its bucket, so that few others seem to have lost something.
CREATE TABLE stream_state (generation TEXT NOT NULL);

-- name is NULL in a log that was reset, until its rows are swept. An id is never used again.
-- Entries from tail on are stored, from first on they are kept. bytes is the data of all entries ever. age is the retention in nanoseconds.
-- keyed counts the keyed appends ever. due is when Sweep should look. gone is the data of the entries before tail.
-- weight is the class of the size of what is stored.
CREATE TABLE stream_logs (
	id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, epoch TEXT NOT NULL, head INTEGER NOT NULL, first INTEGER NOT NULL, tail INTEGER NOT NULL,
	bytes INTEGER NOT NULL, age INTEGER NOT NULL, keyed INTEGER NOT NULL, due INTEGER,
	gone INTEGER NOT NULL, weight INTEGER NOT NULL) STRICT;
CREATE INDEX stream_logs_due ON stream_logs (due) WHERE due IS NOT NULL;
CREATE INDEX stream_logs_weight ON stream_logs (weight);

-- before is the data of all entries before this one: so the size of any run is a difference of two.
CREATE TABLE stream_entries (
	log INTEGER NOT NULL, "offset" INTEGER NOT NULL, at INTEGER NOT NULL, before INTEGER NOT NULL, data BLOB NOT NULL, PRIMARY KEY (log, "offset")) STRICT, WITHOUT ROWID;

-- In the order of the appends of all logs, so that old ones are found without an index. number counts the keyed appends of the log.
CREATE TABLE stream_keys (
	id INTEGER PRIMARY KEY, log INTEGER NOT NULL, key TEXT NOT NULL, "offset" INTEGER NOT NULL, number INTEGER NOT NULL, at INTEGER NOT NULL, UNIQUE (log, key)) STRICT;
`

// upgrade makes version 2 of version 1, which did not know the sizes of logs.
const upgrade = `
ALTER TABLE stream_logs ADD COLUMN gone INTEGER NOT NULL DEFAULT 0;
ALTER TABLE stream_logs ADD COLUMN weight INTEGER NOT NULL DEFAULT 0;
UPDATE stream_logs SET gone = coalesce((SELECT before FROM stream_entries WHERE log = id AND "offset" = tail), bytes);
UPDATE stream_logs SET weight = 1 + CAST(log2(bytes - gone + 32 * (head + 1 - tail)) AS INTEGER) WHERE tail <= head;
CREATE INDEX stream_logs_weight ON stream_logs (weight);
`

// buckets is how many rows of stream_state the names are spread over. Transient logs have one more
// to themselves, because its generation changes whenever one of them is forgotten.
const (
	buckets         = 256
	transientBucket = buckets + 1
)

// bucket returns the row of stream_state that a name belongs to. It must never change for a name
// whose position somebody may keep while it has no log.
func bucket(name string) int64 {
	if logs.IsTransient(name) {
		return transientBucket
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // never fails
	return int64(h.Sum32()%buckets) + 1
}

// conn is a connection with its prepared statements. It must not be used concurrently.
type conn struct {
	*sqlite3.Conn
	err error // of prepare
}

// statement keeps the first error of its bindings until it is run.
type statement struct {
	*sqlite3.Stmt
	err error
}

func connect(path string, busy time.Duration) (*conn, error) {
	db, err := sqlite3.OpenFlags(path, sqlite3.OPEN_READWRITE)
	if err != nil {
		return nil, err
	}
	if err := db.BusyTimeout(busy); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &conn{Conn: db}, nil
}

func (c *conn) prepare(sql string) *statement {
	stmt, _, err := c.PrepareFlags(sql, sqlite3.PREPARE_PERSISTENT)
	if c.err == nil {
		c.err = err
	}
	return &statement{Stmt: stmt}
}

// Close closes the connection with its statements.
func (c *conn) Close() error {
	var errs []error
	for _, s := range slices.Collect(c.Stmts()) {
		errs = append(errs, s.Close())
	}
	return errors.Join(append(errs, c.Conn.Close())...)
}

// number runs a query that returns one number.
func (c *conn) number(sql string) (n int64, err error) {
	stmt, _, err := c.Prepare(sql)
	if err != nil {
		return 0, err
	}
	if stmt.Step() {
		n = stmt.ColumnInt64(0)
	}
	return n, errors.Join(stmt.Err(), stmt.Close())
}

func (s *statement) keep(err error) {
	if s.err == nil {
		s.err = err
	}
}

// ints binds numbers to successive parameters, beginning with first.
func (s *statement) ints(first int, values ...int64) *statement {
	for i, v := range values {
		s.keep(s.BindInt64(first+i, v))
	}
	return s
}

func (s *statement) text(param int, value string) *statement {
	s.keep(s.BindText(param, value))
	return s
}

func (s *statement) blob(param int, value []byte) *statement {
	if value == nil {
		value = []byte{}
	}
	s.keep(s.BindBlob(param, value))
	return s
}

func (s *statement) exec() error {
	if err := s.err; err != nil {
		s.err = nil
		return err
	}
	return s.Exec()
}

// row steps to the next row and reports whether there is one. It resets the statement after the
// last row and after an error. A caller that stops earlier must reset it.
func (s *statement) row() (bool, error) {
	err := s.err
	s.err = nil
	if err == nil {
		if s.Step() {
			return true, nil
		}
		err = s.Err()
	}
	s.done()
	return false, err
}

// done ends a query. It ignores the error of the reset, which repeats that of the last step.
func (s *statement) done() { _ = s.Reset() }

// open opens a file and its lock. It creates the schema in a new file.
func open(path string, busy time.Duration) (db *conn, lock *conn, file string, err error) {
	if file, err = create(path); err != nil {
		return nil, nil, "", err
	}
	if lock, err = acquire(file + "-lock"); err != nil {
		return nil, nil, "", err
	}
	if err = checkStaleWAL(file); err != nil {
		return nil, nil, "", errors.Join(err, lock.Close())
	}
	if db, err = connect(file, busy); err != nil {
		return nil, nil, "", errors.Join(err, lock.Close())
	}
	if err = db.init(); err == nil {
		// SQLite creates its other files with default permissions. They must have those of the
		// database, which may have been changed.
		err = sameMode(file, file+"-wal", file+"-shm")
	}
	if err != nil {
		return nil, nil, "", errors.Join(err, db.Close(), lock.Close())
	}
	return db, lock, file, nil
}

// create creates a file that only its owner may read, if there is none. It returns the real name of
// the file, so that two names of a file lead to the same lock.
func create(path string) (file string, err error) {
	if path == "" {
		return "", errors.New("no name of a file")
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", err
	}
	if err := f.Close(); err != nil {
		return "", err
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// acquire locks a file for as long as the connection is open. It uses the locks of SQLite, which
// work on every system on which the database does.
func acquire(path string) (*conn, error) {
	if _, err := create(path); err != nil {
		return nil, err
	}
	lock, err := connect(path, 0)
	if err != nil {
		return nil, err
	}
	if err := lock.Exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE"); err != nil {
		if errors.Is(err, sqlite3.BUSY) {
			err = ErrInUse
		}
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// checkVersion refuses a file of another application or of a later version.
func checkVersion(application, version int64) error {
	switch {
	case application != applicationID:
		return errors.New("the file is a database of another application")
	case version > schemaVersion:
		return fmt.Errorf("the file has version %d, and this binary supports versions up to %d", version, schemaVersion)
	}
	return nil
}

func (c *conn) init() error {
	application, err := c.number("PRAGMA application_id")
	if err != nil {
		return err
	}
	version, err := c.number("PRAGMA user_version")
	if err != nil {
		return err
	}
	tables, err := c.number("SELECT count(*) FROM sqlite_schema")
	if err != nil {
		return err
	}
	fresh := application == 0 && version == 0 && tables == 0
	if fresh {
		err = c.Exec("PRAGMA auto_vacuum = INCREMENTAL") // before anything is written
	} else {
		err = checkVersion(application, version)
	}
	if err != nil {
		return err
	}
	if err := c.Exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -32768"); err != nil {
		return err
	}
	change := schema
	switch {
	case version == schemaVersion:
		// A file that was in another journal mode gets its -wal and -shm files with the next read.
		return c.Exec("PRAGMA user_version")
	case !fresh:
		change = upgrade
	}
	err = c.Exec(fmt.Sprintf("BEGIN IMMEDIATE; %s PRAGMA application_id = %d; PRAGMA user_version = %d; COMMIT", change, applicationID, schemaVersion))
	if err != nil && !c.GetAutocommit() {
		err = errors.Join(err, c.Exec("ROLLBACK"))
	}
	return err
}

func sameMode(path string, others ...string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	for _, o := range others {
		if err := os.Chmod(o, info.Mode().Perm()); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
