// Package rowcheck is what row guards and documents need of the live query engine: a result that
// says whether an actor sees one row and that follows the database, and the change feed behind it.
// Package live implements it.
package rowcheck

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

var (
	// ErrInvalid means that a rule does not fit the declarations or the database.
	ErrInvalid = errors.New("invalid row guard")
	// ErrClosed means that the present row-level security rules out a valid rule. That may change
	// while the server runs, so it is no error of the configuration.
	ErrClosed = errors.New("the row guard admits nobody")
	// ErrLimit means that the engine, or the client, has as many checks as it may.
	ErrLimit = errors.New("too many row guards")
)

// KeyError says why a text is not a key as live queries return it. It reveals nothing about rows.
type KeyError struct{ Reason string }

func (e *KeyError) Error() string { return e.Reason }

// Rule asks for a row that an entity shows, and that meets a condition if there is one.
type Rule struct {
	Entity, Condition string
	// Every is the delay of a revocation that is accepted where only a read can find it, or zero.
	Every time.Duration
}

// Key gives the text of each column of a row's primary key.
type Key interface {
	Column(name string) (text string, ok bool)
}

// Audience says what decides who sees the rows of an entity.
type Audience struct {
	Table row.Name
	// Key has the columns of the primary key, and Columns the others that the rule reads.
	Key, Columns []string
	// Partial means that two rows can have different users although they agree in Columns: the rule
	// reads the key, as a membership does, or a policy may read anything.
	Partial bool
	// Related are the tables of the rule's subqueries.
	Related []row.Name
}

// Basis is the data by which the read rule of an entity decides about one row.
type Basis struct {
	Table *row.Table
	// Columns are those of the table that the rule and the policies read.
	Columns     []string
	Memberships []Membership
	// IsIncomplete means that the rule may tell rows apart by something else.
	IsIncomplete bool
	// Writable are the columns that clients may set through some entity over the table.
	Writable []string
}

// Membership is a table whose rows give access to the row that they name.
type Membership struct {
	Table *row.Table
	// Key has the columns that hold the key of that row, and Columns the others that the rule is
	// known to read.
	Key, Columns []int
}

// Engine follows checks. Its methods may be called from any goroutine.
type Engine interface {
	// Configure bounds the checks, and sets the function that is called when a check may have
	// another answer or has ended. That function must not block. Configure is called before all
	// other methods.
	Configure(limit int, changed func(Check))
	// Compile returns the columns of the primary key. The error wraps [ErrInvalid] or [ErrClosed],
	// unless the database is unavailable. With ErrClosed, the columns are returned too.
	Compile(ctx context.Context, rule Rule) (key []string, err error)
	// CheckKey returns a [*KeyError] for a key that Acquire would reject. It never waits for the
	// database, so it accepts every key of a rule that is not compiled.
	CheckKey(rule Rule, key Key) error
	// Acquire returns the check of a row for the attributes of an actor. Callers get the same check
	// if the rule cannot tell their actors apart. It counts toward the share of the client.
	Acquire(ctx context.Context, client string, rule Rule, key Key, actor json.RawMessage) (Check, error)
	// Advance returns nil when each later [Check.Mark] stands behind everything that was committed
	// before the call. With a feed, it waits until those commits have reached the checks. Without
	// one, it only makes sure that the database answers, and marks wait for a read instead. Calls
	// must not overlap.
	Advance(ctx context.Context) error
	// WithoutFeed reports whether the feed is down or behind, so that only reads find changes.
	WithoutFeed() bool
	// Gather calls a function that sets many marks, and lets their reads share statements. The
	// function must not block.
	Gather(mark func())
	// Count returns the number of checks, including the released ones that are still cached.
	Count() int
	// Tap passes each later transaction and reset to a sink, after it has reached the checks. The
	// sink must accept [feed.Invalidate], and must not block.
	Tap(sink feed.Sink)
	// KeyValues returns the values of a key, in the order of the entity's primary key.
	KeyValues(ctx context.Context, entity string, key Key) ([]row.Value, error)
	// Audience describes the read rule of an entity.
	Audience(ctx context.Context, entity string) (Audience, error)
	// Basis describes it in more detail, and may wait for the database.
	Basis(ctx context.Context, entity string) (Basis, error)
	// ReadRow returns all columns of a row whatever the rules say, or nil if it does not exist.
	ReadRow(ctx context.Context, entity string, key Key) (*row.Table, row.Row, error)
	// ReadShown is ReadRow with NULL in all but the wanted columns that the entity shows to an
	// actor. Without any of those, it returns nil.
	ReadShown(ctx context.Context, entity string, key Key, actor json.RawMessage, wanted func(column string) bool) (*row.Table, row.Row, error)
	// Spell returns the text that a [Key] has for a value.
	Spell(row.Type, row.Value) string
	// Writer returns the identity under which an actor writes an entity with row_security. It is
	// nil for other entities, and if the actor has no role to write with.
	Writer(ctx context.Context, entity string, actor json.RawMessage) (*sqlrole.Identity, error)
}

// Verdict says whether an actor sees a row.
type Verdict uint8

const (
	// Hidden means that the row is missing, or that the actor may not see it.
	Hidden Verdict = iota
	// Visible means that the actor sees the row.
	Visible
	// Undecided means that the actor has lost what gave access, and that only a read, which is
	// late, can tell whether something else gives it now.
	Undecided
)

// Mark is a place behind everything that had reached a check at one moment.
type Mark interface {
	// Wait returns nil when the verdict reflects all that is ahead of the mark, even if ctx has
	// ended. Otherwise ctx or the check has ended.
	Wait(ctx context.Context) error
}

// Check is the answer for one row and one actor. Checks can be compared with ==.
type Check interface {
	// Verdict reads only memory. A row that spells its key otherwise is hidden.
	Verdict(key Key) Verdict
	// Mark starts the read that the check needs, if any, and does not block. It returns nil if
	// there is nothing to wait for.
	Mark() Mark
	// Ended reports whether the check no longer follows the database.
	Ended() bool
	// TokenClaims returns the claims of the token itself, such as jti, on which the answer depends.
	TokenClaims() []string
	// Explain reads the row, and returns the tests that decided, as JSON for operators.
	Explain(ctx context.Context, key Key) (json.RawMessage, error)
	// Release must be called once for each successful Acquire.
	Release()
}
