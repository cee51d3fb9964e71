// Package feed defines what live queries need from a database: the stream of committed changes, and
// reads that say exactly which of these changes they include. Implementations pass package
// feedtest.
//
// # Transactions
//
// A [Tx] has all changes that one transaction made in the tables of the feed, in their order. It
// comes after the commit, and does not contain what was rolled back, to a savepoint or as a whole.
// Transactions come once each, in the order of their commits, with rising [Position].
//
// The log of a database may not say where a transaction ends. The feed may then deliver several
// successive transactions as one Tx, in their order; SQLite does so with those of other programs. A
// Tx never contains a part of a transaction, and a fence includes all of it or nothing. Applying a
// Tx therefore always leads from one state of the database to a later one.
//
// # Reads
//
// A [Snapshot] sees one state of the database. Its [Fence] says for every transaction of the feed
// whether that state includes it. A reader that follows the feed before it reads applies exactly
// the transactions that the fence does not include. It then loses none and applies none twice.
//
// If the table was altered since it was described, a read fails with [ErrAltered]. A
// [BatchSnapshot] can do the same read for many arguments in one statement.
//
// # Loss
//
// A feed may be unable to continue without a gap, because its slot or its log is gone, or because a
// table was changed in a way that it cannot follow. It then calls [Sink.Reset]: everything that was
// read before is void and must be read again. A feed never hides a gap.
//
// # Ownership
//
// A Tx belongs to the sink. Its rows are shared and must not be changed. While a call of the sink
// runs, the feed waits, and the database has to keep its log. So a sink must return soon: it queues
// within bounds, or drops what it keeps.
package feed

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Position is a place in a feed. Positions of one feed sort like its commits. The empty one comes
// first.
type Position string

// Op is what happened to a row.
type Op uint8

// The operations.
const (
	Insert Op = iota + 1
	Update
	Delete
	Truncate // the whole table was emptied; there are no rows
	// Invalidate stands for changes of the table that were too many to deliver. It has no rows.
	// Only an [InvalidatingSink] receives it.
	Invalidate
)

func (o Op) String() string {
	switch o {
	case Insert:
		return "insert"
	case Update:
		return "update"
	case Delete:
		return "delete"
	case Truncate:
		return "truncate"
	case Invalidate:
		return "invalidate"
	}
	return fmt.Sprintf("Op(%d)", o)
}

// Change is one change of one row.
type Change struct {
	Op Op
	// Table describes the table at the time of the change. The pointer is the same until the table
	// is altered.
	Table *row.Table
	// Old is the row before an Update or Delete. New is the row after an Insert or Update. Cells
	// that the feed does not know are Absent, but the key is always known. A change of the key
	// comes as a Delete and an Insert.
	Old, New row.Row
}

// Tx is one committed transaction, or several successive ones.
type Tx struct {
	// Position is the place behind the transaction.
	Position Position
	// ID is what fences compare: the 64-bit transaction id in PostgreSQL, the number of the last
	// log entry in SQLite.
	ID uint64
	// Changes are in the order in which they were made.
	Changes []Change
}

// Fence says which transactions a snapshot includes.
type Fence interface {
	// Includes reports whether the snapshot includes the transaction.
	Includes(tx *Tx) bool
}

// Select is one read.
type Select struct {
	Table *row.Table
	// SQL selects all columns of the table in their order, with Args as the parameters.
	SQL  string
	Args []any
	// Match, Less and Limit describe the same read without SQL, for databases that have none: which
	// rows, in which order, and how many. A Limit of zero means all.
	Match func(row.Row) bool
	Less  func(a, b row.Row) bool
	Limit int
}

// Snapshot reads one state of a database.
type Snapshot interface {
	Fence() Fence
	// Select returns the rows of a read.
	Select(ctx context.Context, s Select) ([]row.Row, error)
}

// Batch is one read for many arguments.
type Batch struct {
	Table *row.Table
	// SQL selects the number of the arguments, counted from 1, and then all columns of the table in
	// their order. The rows are sorted by this number, and then by the order of the read. The first
	// parameters are Shared. Then follows one array of texts for each column of Args, with one
	// element for each of its rows.
	SQL    string
	Shared []any
	Args   [][]any
}

// BatchSnapshot is a [Snapshot] that can read for many arguments in one statement. An embedded
// database does not need it: without a round trip to a server, separate statements are as fast.
type BatchSnapshot interface {
	Snapshot
	// SelectMany calls f with each row and the index in Args that the row belongs to. The indexes
	// rise. So the rows of an index are complete when a later index comes, or when SelectMany
	// returns nil. After an error, rows of the last index may be missing. f must not use the
	// snapshot.
	SelectMany(ctx context.Context, b Batch, f func(i int, r row.Row)) error
}

// Sink receives what a feed delivers. Its methods are called from one goroutine at a time.
type Sink interface {
	// Commit receives the next transaction.
	Commit(tx *Tx)
	// Reset says that the feed begins anew at a position. Transactions before it may be missing.
	Reset(at Position, reason string)
}

// Errors of databases.
var (
	// ErrNoTable means that there is no such table, or that the feed does not cover it.
	ErrNoTable = errors.New("feed: no such table")
	// ErrTableUnfit means that a table cannot be followed, for example because it has no primary
	// key.
	ErrTableUnfit = errors.New("feed: table cannot be replicated")
	// ErrAltered means that the table of a read was altered since it was described. The caller has
	// to call [Database.Table] again.
	ErrAltered = errors.New("feed: the table was altered")
	// ErrStatement means that a statement of SQL does not fit the database.
	ErrStatement = errors.New("feed: the statement is wrong")
)

// Database is one database. Its methods may be called from any goroutine.
type Database interface {
	// Engine returns the database system, which decides how values are compared.
	Engine() row.Engine
	// Table describes a table and makes sure that the feed covers it.
	Table(ctx context.Context, name row.Name) (*row.Table, error)
	// Read calls f with a snapshot that is valid until f returns.
	Read(ctx context.Context, f func(Snapshot) error) error
	// Run feeds the sink until ctx ends, beginning with the state at the call. It returns when
	// every goroutine has stopped.
	//
	// The first call of the sink is Reset; no transaction after it is missing. Run connects again
	// by itself when a connection is lost. It returns an error only for a problem that it cannot
	// solve. Only one Run at a time is allowed.
	Run(ctx context.Context, sink Sink) error
	// Probe returns nil when the sink has received every transaction that was committed before the
	// call, and has returned for each. A Reset counts for those that it says may be missing. While
	// the feed does not run, or cannot reach the database, Probe waits until ctx ends, or fails.
	Probe(ctx context.Context) error
}
