// Package mutation runs the writes that clients name, each of them once.
//
// A write comes with a key that its client has made. The key, what the write does and the answer
// are one transaction of the application's database. So a client that got no answer sends the write
// again, to whichever node, and gets the answer of the first time, or has the write done now. There
// is no state in between, and nothing to clean up after a crash.
//
// # What is promised
//
//   - The same key of the same actor has one effect. A repetition that comes while the first still
//     runs waits for it in the database.
//   - A refusal ([Refuse]) leaves nothing behind but its answer, which is kept too.
//   - [Call.After] runs what it was given once, after the commit. It is lost if the process dies
//     there: what must not be lost belongs into a table, in the transaction.
//
// # What is not
//
//   - A function may run more than once, if the database asks for it (a deadlock, a serialization
//     failure). So it has no effects outside of its transaction.
//   - Keys are forgotten after the node's KeepAnswers. A client that repeats a write says how long ago it
//     sent it first. Past that time the write is refused with MUTATION_EXPIRED, since nobody knows
//     whether it was done.
//   - A conflict is not kept: nothing was done, and the next try may find none.
//
// # Databases
//
// A [Store] is a database as this package needs it. Tidewire's own pass
// internal/testenv/mutationtest. [Memory] is one for tests. Drivers make a [Mutation] of a function
// that takes their own transactions.
package mutation

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/exact"
	"github.com/tidewire/tidewire/internal/base/narrowing"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/wire"
)

// Bounds of what a client sends.
const (
	MaxKey    = 128       // bytes
	MaxResult = 256 << 10 // bytes of an answer
)

// Actor is who writes.
type Actor struct {
	// ID identifies the actor. Zero means anonymous.
	ID string
	// Claims are what is known of the actor.
	Claims map[string]any
}

// Call is one write.
type Call struct {
	// Name is the name by which the write was declared.
	Name string
	// Aliases are other names that the write has, or had when it was done.
	Aliases []string
	// Key is the client's. It is the same when the write is repeated.
	Key string
	// Actor is who writes.
	Actor Actor
	// Input is what the client sent, as JSON.
	Input json.RawMessage
	// Before has the values that the user saw in the columns that the client expects to change, as
	// JSON. It may be missing.
	Before json.RawMessage
	// Sent is how long ago the client sent the write first, if no answer has come to it. Zero means
	// now.
	Sent time.Duration

	after     []func()
	narrowing narrowing.State
}

// Narrowing returns how the call's answer has been limited to the columns that its actor can query.
// A node sets that state, which is stored with the answer and restored for a repetition. A
// mutation's function has no use for it, and must not change it.
func (c *Call) Narrowing() *narrowing.State { return &c.narrowing }

// After runs f once the transaction is committed, and before the client gets its answer.
func (c *Call) After(f func()) { c.after = append(c.after, f) }

// Record is a row that a write has changed, as the actor may see it.
type Record struct {
	Of string          `json:"of"` // the name of the entity
	ID json.RawMessage `json:"id"` // the primary key: a value, or an array for several columns
	// Row is null if the record was deleted, or is not to be seen. It is missing in the answer to a
	// repetition: it may be another one by then.
	Row json.RawMessage `json:"row,omitempty"`
	// Created makes Row the [Answer.Row] too.
	Created bool `json:"-"`
	// Matched has the keys of the rows that a write with a where has changed, whose record has no
	// ID. They are for operators, and are neither sent to the client nor stored.
	Matched []json.RawMessage `json:"-"`
}

// Answer is what a client is told of a write that was done.
type Answer struct {
	Result json.RawMessage `json:"result"`
	// Records are missing if they are not known.
	Records  []Record `json:"records,omitempty"`
	Repeated bool     `json:"repeated,omitempty"`
	// Row is the row that an insert created, as it was then. It is missing beyond [MaxResult].
	Row json.RawMessage `json:"row,omitempty"`
}

// Refusal is a final no. The write has left nothing behind.
type Refusal struct {
	Code    wire.Code `json:"code"`
	Reason  string    `json:"reason,omitempty"` // the application's own word, for programs
	Message string    `json:"message"`          // for people
	// Record is the record as it is, if the code is CONFLICT.
	Record *Record `json:"-"`
	// Violation is set if a constraint rejected the write and its columns may be named.
	Violation *Violation `json:"violation,omitempty"`
	// Input is set if the input fails its declaration.
	Input *InvalidInput `json:"input,omitempty"`
	// Step is the index of the step that was rejected, if the mutation has steps, and Item the
	// index in that step's list, if it has one. Both count from 0.
	Step *int `json:"step,omitempty"`
	Item *int `json:"item,omitempty"`
	// Err explains the refusal to operators. It is neither sent to the client nor kept.
	Err error `json:"-"`
}

// Violation describes a violated constraint.
type Violation struct {
	Columns []string `json:"columns"`
}

// InvalidInput lists up to 20 fields that fail the declaration of an input.
type InvalidInput struct {
	Fields []FieldError `json:"fields"`
}

// FieldError says why one field of an input is invalid.
type FieldError struct {
	Name    string `json:"name"`    // such as "title" or "lines.2.qty"
	Rule    string `json:"rule"`    // the key of the declaration that failed, or "required"
	Message string `json:"message"` // for people; it continues the field's label
}

func (r *Refusal) Error() string {
	if r.Reason != "" {
		return string(r.Code) + " (" + r.Reason + "): " + r.Message
	}
	return string(r.Code) + ": " + r.Message
}

// Unwrap returns Err.
func (r *Refusal) Unwrap() error { return r.Err }

// Refuse is the error of a function that does not do what was asked, for good. reason is a word for
// programs, such as TITLE_EMPTY, and message a sentence for people. The client sees both. Every
// other error is a fault of the server, and the client tries again.
func Refuse(reason, message string) error {
	return &Refusal{Code: wire.CodeMutationRefused, Reason: reason, Message: message}
}

// Func does a write in a transaction. The result is sent to the client as JSON. The records are
// those that it changed, if it knows them.
type Func func(ctx context.Context, tx Tx, c *Call) (result any, records []Record, err error)

// Runner does writes. A [Mutation] is one.
type Runner interface {
	// Do does a write, or returns the answer that it had. Keys are kept for the time given. The
	// error wraps a [*Refusal] for a no, and is anything else if nobody knows: then the same call
	// may be done again.
	Do(ctx context.Context, c *Call, keep time.Duration) (Answer, error)
}

// Mutation is a function with the database that it writes to.
type Mutation struct {
	Store Store
	Run   Func
	// Prepare is called before each transaction. Nil means that there is nothing to prepare.
	Prepare func(ctx context.Context) error
	// Violated returns the columns to name in a rejection by the Store. Nil names none.
	Violated func(err error) []string
}

// Decode reads the input of a call. Members that in does not have are refused.
func Decode(c *Call, in any) error {
	input := []byte(c.Input)
	if len(input) == 0 {
		input = []byte("{}")
	}
	if err := exact.UnmarshalStrict(input, in, "it"); err != nil {
		return &Refusal{Code: wire.CodeInputInvalid, Message: fmt.Sprintf("the input of %s: %v", c.Name, err)}
	}
	return nil
}

// kept is an answer as a store keeps it.
type kept struct {
	Result json.RawMessage `json:"result,omitempty"`
	// Records have no rows. A page needs the ids: the database may have numbered a new record.
	Records []Record        `json:"records,omitempty"`
	Row     json.RawMessage `json:"row,omitempty"`
	Refusal *Refusal        `json:"refusal,omitempty"`
	// Narrowed is the mark of [Call.Narrowing]. An answer without rows needs none.
	Narrowed bool `json:"narrowed,omitempty"`
	// Unconfirmed is unknown to earlier releases, which therefore repeat only Result and Row.
	Unconfirmed *narrowing.Unconfirmed `json:"unconfirmed,omitempty"`
	// Name is the mutation that can narrow Result for a lookup, which has no input to check against
	// the hash. It is missing if Result is narrowed already, or if Records name the rows.
	Name string `json:"name,omitempty"`
}

func (k kept) answer() (Answer, error) {
	if k.Refusal != nil {
		return Answer{Repeated: true}, k.Refusal
	}
	return Answer{Result: k.Result, Records: k.Records, Row: k.Row, Repeated: true}, nil
}

// Do implements [Runner].
func (m Mutation) Do(ctx context.Context, c *Call, keep time.Duration) (Answer, error) {
	hash, err := c.hash()
	if err != nil {
		return Answer{}, err
	}
	a, before, err := m.once(ctx, c, hash, keep)
	locate(err)
	if refusal, ok := errors.AsType[*Refusal](err); ok && decided(refusal.Code) {
		if m.Violated != nil {
			if columns := m.Violated(err); len(columns) > 0 {
				refusal.Violation = &Violation{columns}
			}
		}
		before = m.refuse(ctx, c, hash, refusal)
	}
	if before != nil {
		return c.read(before, hash)
	}
	if err != nil {
		return Answer{}, err
	}
	for _, f := range c.after {
		f()
	}
	return a, nil
}

// locate adds the place of a failed step to its refusal, which the store may have made only now.
func locate(err error) {
	refusal, refused := errors.AsType[*Refusal](err)
	place, placed := errors.AsType[*rejection.Step](err)
	if !refused || !placed {
		return
	}
	refusal.Step = &place.Index
	refusal.Item = place.Item
	if refusal.Reason != Raised { // The application has written that message for its users.
		refusal.Message = place.Place() + ": " + refusal.Message
	}
}

// decided reports whether a refusal has to be kept, because another try might be decided otherwise.
// A conflict is not: it may be over. The others are always the same, or are about the key.
func decided(code wire.Code) bool {
	return code == wire.CodeMutationRefused || code == wire.CodeWriteForbidden || code == wire.CodeRecordGone
}

// once runs the function in one transaction with the key. If the write was done before, it returns
// what is kept of that.
func (m Mutation) once(ctx context.Context, c *Call, hash []byte, keep time.Duration) (a Answer, before *Kept, err error) {
	before, err = m.claim(ctx, c, hash, func(tx Tx) error {
		c.after = nil
		if c.Sent >= keep {
			return &Refusal{Code: wire.CodeMutationExpired, Message: "the write is older than the retention of idempotency keys: it may have been applied"}
		}
		result, records, err := run(ctx, m.Run, tx, c)
		if err != nil {
			return err
		}
		text, err := json.Marshal(result)
		if err == nil && len(text) > MaxResult {
			err = fmt.Errorf("the result has more than %d bytes", MaxResult)
		}
		if err != nil {
			return fmt.Errorf("mutation %s: %w", c.Name, err)
		}
		a = Answer{Result: text, Records: records}
		k := kept{Result: text}
		for _, r := range records {
			k.Records = append(k.Records, Record{Of: r.Of, ID: r.ID})
			if r.Created && len(r.Row) <= MaxResult {
				a.Row, k.Row = r.Row, r.Row
			}
		}
		k.Narrowed = c.narrowing.Narrowed && (result != nil || k.Row != nil)
		k.Unconfirmed = c.narrowing.Unconfirmed
		if result != nil && !k.Narrowed && len(records) == 0 {
			k.Name = c.Name
		}
		return keepAnswer(ctx, tx, k)
	})
	return a, before, err
}

// errBefore ends the transaction of a write that was done before.
var errBefore = errors.New("mutation: done before")

// attempts is how often a transaction is tried at most when the database asks for it again. The
// pauses between them grow, so that writes to the same rows get out of each other's way.
const attempts = 10

// claim runs f in a transaction that has taken the key. If it was taken before, claim returns what
// is kept under it, and does not call f.
func (m Mutation) claim(ctx context.Context, c *Call, hash []byte, f func(Tx) error) (before *Kept, err error) {
	for attempt := range attempts {
		if attempt > 0 {
			backoff.Sleep(ctx, rand.N(time.Millisecond<<min(attempt, 6)))
		}
		if m.Prepare != nil {
			if err := m.Prepare(ctx); err != nil {
				return nil, err
			}
		}
		leave := activity.From(ctx).Enter(activity.Database)
		err = m.Store.Write(ctx, func(tx Tx) (err error) {
			if before, err = tx.Claim(ctx, c.Actor.ID, c.Key, hash); err != nil {
				return err
			}
			if before != nil {
				return errBefore
			}
			return f(tx)
		})
		leave()
		if !errors.Is(err, ErrAgain) {
			break
		}
	}
	switch {
	case errors.Is(err, errBefore):
		return before, nil
	case errors.Is(err, ErrAgain):
		return nil, &wire.Error{Code: wire.CodeDatabaseUnavailable, Message: "too many writes change the same rows", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	return nil, err
}

// run calls the function. A panic there is a fault of the server, and leaves nothing behind.
func run(ctx context.Context, f Func, tx Tx, c *Call) (result any, records []Record, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("mutation %s panicked: %v", c.Name, p)
		}
	}()
	return f(ctx, tx, c)
}

func keepAnswer(ctx context.Context, tx Tx, k kept) error {
	text, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return tx.Keep(ctx, text)
}

// refuse keeps a refusal, in a transaction of its own, since that of the write was rolled back. If
// the same write was done meanwhile, refuse returns what is kept of that. It is no fault if the
// refusal cannot be kept: a repetition is then decided anew.
func (m Mutation) refuse(ctx context.Context, c *Call, hash []byte, refusal *Refusal) (before *Kept) {
	before, _ = m.claim(ctx, c, hash, func(tx Tx) error { return keepAnswer(ctx, tx, kept{Refusal: refusal}) })
	return before
}

// errUnknown ends the transaction that only looks for a key.
var errUnknown = errors.New("mutation: no such key")

// Kept returns the answer that a write had, if it is kept.
func (m Mutation) Kept(ctx context.Context, c *Call) (a Answer, found bool, err error) {
	hash, err := c.hash()
	if err != nil {
		return Answer{}, false, nil // nothing that was done had such an input
	}
	before, err := m.claim(ctx, c, hash, func(Tx) error { return errUnknown })
	switch {
	case before != nil:
		a, err = c.read(before, hash)
		return a, true, err
	case errors.Is(err, errUnknown):
		return Answer{}, false, nil
	}
	return Answer{}, false, err
}

// read returns the answer that is kept, also if the write had another of its names then.
func (c *Call) read(k *Kept, hash []byte) (Answer, error) {
	for _, name := range c.Aliases {
		if was, err := (&Call{Name: name, Input: c.Input}).hash(); err == nil && bytes.Equal(was, k.Hash) {
			return k.read(c, was)
		}
	}
	return k.read(c, hash)
}

// hash identifies what a key was used for: the name and the input, whatever the order of members.
func (c *Call) hash() ([]byte, error) {
	input := []byte(c.Input)
	if len(input) > 0 {
		d := json.NewDecoder(bytes.NewReader(input))
		d.UseNumber()
		var v any
		err := d.Decode(&v)
		if err == nil {
			input, err = json.Marshal(v)
		}
		if err != nil {
			return nil, &Refusal{Code: wire.CodeInputInvalid, Message: fmt.Sprintf("the input of %s: %v", c.Name, err)}
		}
	}
	sum := sha256.Sum256(append([]byte(c.Name+"\x00"), input...))
	return sum[:16], nil
}
