// Package outbox keeps the events of committed mutations in the application's database, until the
// backend has acknowledged them. docs/internals/webhooks.md has the algorithm and the tables.
//
// # Bounds
//
// Nothing expires, so only the database's size bounds the backlog. A sender holds one batch.
package outbox

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/mutation"
)

// Database is what an adapter does for the outbox. No method may be called within a transaction,
// because each takes a connection.
type Database interface {
	// Locate looks for the tables, and changes nothing.
	Locate(ctx context.Context) (Place, error)
	// Create makes the tables. It succeeds if another node has just done so.
	Create(ctx context.Context) error
	// Read runs a SELECT without taking a lock for writing.
	Read(ctx context.Context, sql string) ([][]string, error)
	// Transact calls f, perhaps several times, in a transaction that sees all earlier commits.
	Transact(ctx context.Context, f func(Query) error) error
	// Dialect returns the expressions that differ between databases.
	Dialect() Dialect
}

// Query runs a statement with the parameters $1, $2 and so on. Values are texts, and NULL is "".
type Query func(sql string, args ...any) ([][]string, error)

// Dialect has expressions of SQL.
type Dialect struct {
	// Now is the database's clock, in Unix microseconds.
	Now string
	// Elements is the format of a table whose column "value" has the texts of a JSON array.
	Elements string
	// LimitIdle makes the database end the transaction if its client stops for a lease's length.
	LimitIdle string
	// Order sorts events by when they became due.
	Order string
	// LockLease and Number are set if statements cannot return the rows that they write. LockLease
	// locks the row of {lease}, and inserts it if it is missing. Number is the format of the UPDATE
	// that joins {events} to a query of the columns chosen and place, and sets seq to $1 + place.
	LockLease, Number string
}

func (d Dialect) hasReturning() bool { return d.LockLease == "" }

// Place says where the events are.
type Place struct {
	// Table is the name of their table, or "" if there is none.
	Table string
	// Fix is the SQL that an owner must run before Tidewire can use or create the tables, or "".
	Fix string
}

// Of returns the outbox of a database, or nil if it cannot have one.
func Of(db feed.Database) Database {
	writable, ok := db.(interface {
		Writes(context.Context) (mutation.Store, error)
	})
	if !ok {
		return nil
	}
	store, err := writable.Writes(context.Background())
	if owner, ok := store.(interface{ Outbox() Database }); ok && err == nil {
		return owner.Outbox()
	}
	return nil
}

// Tx is the transaction of a mutation that can store an event.
type Tx interface {
	// AtCommit runs a statement outside the user's role, at the latest together with the commit.
	AtCommit(sql string, args ...any) error
}

// LeaseSuffix turns the name of the table of events into that of the lease.
const LeaseSuffix = "_lease"

// CreateSQL returns the script that makes the tables in PostgreSQL or SQLite.
func CreateSQL(table string) string {
	return fmt.Sprintf(`CREATE TABLE %[1]s (id text PRIMARY KEY, seq bigint, at bigint NOT NULL, due bigint NOT NULL, `+
		`deferrals int NOT NULL DEFAULT 0, bytes int NOT NULL, body text NOT NULL); `+
		`CREATE INDEX %[2]s_seq ON %[1]s (seq) WHERE seq IS NOT NULL; CREATE INDEX %[2]s_due ON %[1]s (due) WHERE seq IS NULL; `+
		`CREATE TABLE IF NOT EXISTS %[1]s%[3]s (id int PRIMARY KEY, holder text NOT NULL, expires bigint NOT NULL, seq bigint NOT NULL)`,
		table, table[strings.IndexByte(table, '.')+1:], LeaseSuffix)
}

// Undelivered is the error of removing a table that has a number of events.
func Undelivered(table, events string) error {
	return fmt.Errorf("committed events still wait for the backend (%s); run a server until they are delivered, "+
		"or discard them with DELETE FROM %s", events, table)
}

// MaxEvent is the size in bytes above which an event loses its rows and its result.
const MaxEvent = 256 << 10

// Record is a row that a mutation has written.
type Record struct {
	// Of is the name of the entity.
	Of string `json:"of"`
	// ID is the primary key: a value, or an array for several columns.
	ID json.RawMessage `json:"id"`
	// Old and Row have the entity's columns before and after the mutation. Each is null if there
	// was no row, and missing in a truncated event.
	Old json.RawMessage `json:"old,omitempty"`
	Row json.RawMessage `json:"row,omitempty"`
}

// Changes is what a declared write reports for its event.
type Changes struct {
	Records []Record
	// Truncated means that the rows exceed [MaxEvent], and that some are missing.
	Truncated bool
}

type changesKey struct{}

// WithChanges returns a context in which a declared write reports its changes.
func WithChanges(ctx context.Context, into *Changes) context.Context {
	return context.WithValue(ctx, changesKey{}, into)
}

// ChangesOf returns nil unless the write has to report its changes.
func ChangesOf(ctx context.Context) *Changes {
	changes, _ := ctx.Value(changesKey{}).(*Changes)
	return changes
}
