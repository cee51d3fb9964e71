package exposure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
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
	// GuardInputs are the inputs that the guard reads. Nil means that nothing is known of the
	// guard: it may read any input, and may wait for the database.
	GuardInputs []string
	// Ask asks the guard, if need be also about [Query.OtherSpellings].
	Ask func(ctx context.Context, actor mutation.Actor, input RowInput) Verdict
	// Entity finds a declared entity.
	Entity func(name string) (live.Entity, bool)
	// Report tells operators why a response could not take the query into account.
	Report func(error)
}

// AnyInput stands for all inputs in [Query.GuardInputs].
const AnyInput = "*"

// GuardMayWait reports whether the guard must not be asked within a transaction.
func (q *Query) GuardMayWait() bool { return q.GuardInputs == nil }

// GuardReadsInputs reports whether the guard may depend on any input.
func (q *Query) GuardReadsInputs() bool {
	return q.GuardMayWait() || len(q.GuardInputs) > 0
}

// GuardReads reports whether the guard may depend on an input.
func (q *Query) GuardReads(input string) bool {
	read := q.GuardInputs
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
