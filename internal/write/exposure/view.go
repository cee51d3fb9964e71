package exposure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/base/narrowing"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/mutation"
)

// Verdict is the answer of a guard. A greater one allows more.
type Verdict uint8

// The verdicts.
const (
	Denied Verdict = iota
	Undecided
	Allowed
)

// Query is a declared query with all that decides who gets its rows.
type Query struct {
	// Definition has Entity set, if the query is over one.
	Definition query.Definition
	// Policy is the query's own, or nil.
	Policy live.Policy
	// Ask asks the guard, if need be also about [Query.OtherSpellings].
	Ask func(ctx context.Context, actor mutation.Actor, input RowInput) Verdict
	// Entity finds a declared entity.
	Entity func(name string) (live.Entity, bool)
	// Report tells operators why a response could not take the query into account.
	Report func(error)
}

// AnyInput stands for all inputs in the list of [GuardInputsOf].
const AnyInput = "*"

// GuardInputsOf returns the slot for the inputs that the guard of a query reads. Nil means that
// nothing is known of the guard: it may read any input, and may wait for the database.
func GuardInputsOf(def *query.Definition) *[]string { return &def.GuardInputs }

// GuardIsPublicOf returns the slot that says whether the guard of a query admits everyone.
func GuardIsPublicOf(def *query.Definition) *bool { return &def.GuardIsPublic }

// GuardMayWait reports whether the guard must not be asked within a transaction.
func (q *Query) GuardMayWait() bool { return *GuardInputsOf(&q.Definition) == nil }

// GuardReadsInputs reports whether the guard may depend on any input.
func (q *Query) GuardReadsInputs() bool {
	return q.GuardMayWait() || len(*GuardInputsOf(&q.Definition)) > 0
}

// GuardReads reports whether the guard may depend on an input.
func (q *Query) GuardReads(input string) bool {
	read := *GuardInputsOf(&q.Definition)
	return read == nil || slices.Contains(read, AnyInput) || slices.Contains(read, input)
}

// View is one way in which clients get rows of a table: a query, or one of its includes.
type View struct {
	// Query is nil if nothing restricts the view, as for an entity without queries.
	Query *Query
	// Path names the includes that lead from the query's rows to those of the view.
	Path []string
	// Entity is that of the view's rows, or empty.
	Entity string
	// Columns are those that it shows. Nil means all but the secret ones.
	Columns []string
	// Compiled belongs to package write, whose writes share it.
	Compiled sync.Map

	secrets *sync.Map // the names from [NoteSecrets], shared by the views of an entity
}

// String names the view in messages.
func (v *View) String() string {
	switch {
	case v.Query == nil:
		return fmt.Sprintf("entity %q", v.Entity)
	case len(v.Path) == 0:
		return fmt.Sprintf("query %q", v.Query.Definition.Name)
	}
	return fmt.Sprintf("include %q of query %q", strings.Join(v.Path, "."), v.Query.Definition.Name)
}

// Shows reports whether the view has a column.
func (v *View) Shows(column string) bool {
	if v.Columns != nil {
		return slices.Contains(v.Columns, column)
	}
	_, isSecret := v.secrets.Load(column)
	return !isSecret
}

// Copy returns the view without what was compiled for it.
func (v *View) Copy() *View {
	return &View{
		Query: v.Query, Path: v.Path, Entity: v.Entity, Columns: v.Columns, secrets: v.secrets,
	}
}

// Attempt runs a mutation, or finds its stored answer.
type Attempt func(context.Context) (mutation.Answer, error)

// Need describes how a response finds a row in a view.
type Need struct {
	View *View
	// Lookups lead from the row to the other tables of the query.
	Lookups []sqlinfo.Lookup
	// AssumedSecrets are the columns, with their tables, that are secrets for lack of an entity.
	AssumedSecrets []string
}

// Responder is what a declared write offers to Tidewire's other packages.
type Responder struct {
	// Respond makes an attempt at the write, and limits its answer or conflict to what the actor
	// can query.
	Respond func(ctx context.Context, shown *Columns, c *mutation.Call, attempt Attempt) (mutation.Answer, error)
	// Returning has the stored columns by which RETURNING rows are filtered. Each has the name of
	// its column in the result.
	Returning func(ctx context.Context, shown *Columns) ([]sqltx.Column, error)
	// Check fails if RETURNING or the count of a where would tell more than the queries do.
	Check func(ctx context.Context, shown *Columns) error
	// CheckLocks fails if the database would not let a prepared strict write lock its rows.
	CheckLocks func(ctx context.Context) error
	// Needs says what it takes to find the write's rows in each view that the caller wants.
	Needs func(ctx context.Context, shown *Columns, wants func(*View) bool) []Need
	// HiddenByPolicy names the columns whose declared values make the new row of an update fail
	// PostgreSQL's policies for SELECT, as far as those are translated.
	HiddenByPolicy func(ctx context.Context) []string
	// Budget bounds the records of the write's lists, in bytes. Zero means the default.
	Budget int
	// Input is what the mutation declares of its input.
	Input inputs.Rules
}

// ResponderOf returns the slot of a declared write.
func ResponderOf(write attach.Holder[Responder]) *Responder { return attach.Of(write) }

// NarrowedOf returns how the answer of a call has been limited. That is stored with the answer.
func NarrowedOf(c *mutation.Call) *narrowing.State { return attach.Of(c) }
