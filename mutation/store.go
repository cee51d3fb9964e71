package mutation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// ErrAgain is wrapped by the errors of transactions that the database wants to have tried again.
var ErrAgain = errors.New("mutation: the transaction has to be tried again")

// Store is a database in which writes are done, with their keys. Its methods may be called from any
// goroutine. Tidewire's own pass internal/testenv/mutationtest.
type Store interface {
	// Write runs f in a transaction, and commits if f returns nil. Otherwise it rolls back and
	// returns the error of f. It returns an error that wraps a [*Refusal] with the code
	// MUTATION_REFUSED if a constraint of the database does not allow what f did, one that wraps
	// [ErrAgain] after a deadlock or a serialization failure, and a [*wire.Error] with
	// DATABASE_UNAVAILABLE if the database cannot be reached. After an error of the commit itself,
	// the transaction may have been committed.
	Write(ctx context.Context, f func(Tx) error) error
	// Forget deletes at most limit keys that are older than age, and returns how many.
	Forget(ctx context.Context, age time.Duration, limit int) (int, error)
}

// Tx is a transaction. Those of drivers have the driver's own inside. It is valid until the
// function returns, and must not be used concurrently.
type Tx interface {
	// Claim takes a key for this transaction. If it was taken before, Claim returns what is kept
	// under it, and takes nothing. If another transaction has just taken it, Claim waits for the
	// end of that.
	Claim(ctx context.Context, actor, key string, hash []byte) (*Kept, error)
	// Keep keeps the answer under the key that was claimed.
	Keep(ctx context.Context, answer []byte) error
}

// Kept is what a store has under a key.
type Kept struct {
	Hash   []byte // of what the key was used for
	Answer []byte
}

// read returns the answer of a write that has the hash.
func (k *Kept) read(c *Call, hash []byte) (Answer, error) {
	if !bytes.Equal(k.Hash, hash) {
		return Answer{}, &Refusal{Code: wire.CodeKeyReused, Message: "the key belongs to another write: each write needs a key of its own"}
	}
	var was kept
	if err := json.Unmarshal(k.Answer, &was); err != nil {
		return Answer{}, fmt.Errorf("mutation: the stored result cannot be read: %w", err)
	}
	c.narrowing.Narrowed = was.Narrowed
	c.narrowing.Unconfirmed = was.Unconfirmed
	return was.answer()
}

// Unavailable is the error of a [Store] that cannot reach its database.
func Unavailable(err error) error {
	return &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "the database cannot be written now", Retry: wire.Spread(wire.RetryLater), Err: err}
}

// Constraint is the error of a [Store] whose database does not allow what a function did. It never
// will, so the client is not made to try again. kind is a word such as UNIQUE.
func Constraint(kind string, err error) error {
	return fmt.Errorf("%w: %w", &Refusal{Code: wire.CodeMutationRefused, Reason: kind, Message: "the database does not allow this: " + constraints[kind]}, err)
}

// Raise is the error of a [Store] for what the application has raised itself, in a trigger for
// example. The words are for the user.
func Raise(message string, err error) error {
	return fmt.Errorf("%w: %w", &Refusal{Code: wire.CodeMutationRefused, Reason: Raised, Message: message}, err)
}

// Forbidden is the error of a [Store] whose database does not let this user write such a record.
func Forbidden(err error) error {
	return fmt.Errorf("%w: %w", &Refusal{Code: wire.CodeWriteForbidden, Message: "the database does not let this user write such a record"}, err)
}

// The kinds of constraints.
const (
	Raised     = "RAISED"
	Unique     = "UNIQUE"
	NotNull    = "NOT_NULL"
	ForeignKey = "FOREIGN_KEY"
	Check      = "CHECK"
	Value      = "VALUE"
)

var constraints = map[string]string{
	Unique:     "a unique value already exists",
	NotNull:    "a value is missing",
	ForeignKey: "a referenced row is missing, or the row is still referenced",
	Check:      "a value fails a check constraint",
	Value:      "a value does not fit its column",
}
