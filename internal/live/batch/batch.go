// Package batch reads one query for many inputs in as few statements as the database allows.
// Inputs share the equal rows that they receive.
package batch

import (
	"context"
	"fmt"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/query"
)

// Form is the read of one input, in the form in which a statement can combine it with others.
type Form struct {
	// Many has the input's arguments. Inputs with the same SQL can share a statement.
	query.Many
	branch *query.Branch // nil unless that statement is a union
}

// FormOf returns the read of at most limit rows. ok is false if it is best done alone.
func FormOf(b *query.Bound, limit int) (_ Form, ok bool) {
	if branch, ok := b.Branch(limit); ok {
		sql := branch.Rows + " LIMIT " + strconv.Itoa(branch.Limit)
		return Form{query.Many{SQL: sql, Args: branch.Args}, &branch}, true
	}
	many, ok := b.Many(limit)
	return Form{Many: many}, ok
}

// Statement reads for many inputs. The caller numbers the inputs.
type Statement struct {
	batch  feed.Batch
	branch *query.Branch // see [Form]
	inputs [][]int       // for each element of batch.Args, the inputs that have these arguments
	byArgs map[string]int
}

// NewStatement returns a statement without inputs, whose rows are those of table.
func NewStatement(table *row.Table, form Form) *Statement {
	return &Statement{
		batch:  feed.Batch{Table: table, SQL: form.SQL, Shared: form.Shared},
		branch: form.branch,
		byArgs: map[string]int{},
	}
}

// reserve makes room for inputs in a statement that has none.
func (st *Statement) reserve(inputs int) {
	st.byArgs = make(map[string]int, inputs)
	st.batch.Args = make([][]any, 0, inputs)
	st.inputs = make([][]int, 0, inputs)
}

// Add adds an input with its [query.Many.Args]. Equal arguments are read once.
func (st *Statement) Add(input int, args []any) {
	key := keyOf(args)
	at, known := st.byArgs[key]
	if !known {
		at = len(st.batch.Args)
		st.byArgs[key] = at
		st.batch.Args = append(st.batch.Args, args)
		st.inputs = append(st.inputs, nil)
	}
	st.inputs[at] = append(st.inputs[at], input)
}

// keyOf returns a text that is equal for equal arguments. Nearly all are strings.
func keyOf(args []any) string {
	key := make([]byte, 0, 64)
	for _, a := range args {
		if text, ok := a.(string); ok {
			key = strconv.AppendInt(key, int64(len(text)), 10)
			key = append(append(key, ':'), text...)
		} else {
			key = fmt.Appendf(key, "(%#v)", a)
		}
	}
	return string(key)
}

// Run passes each row of an input to a sink, and calls complete as soon as an input has all its
// rows. After an error, the inputs that are not complete may lack rows. complete may be nil.
func (st *Statement) Run(ctx context.Context, s feed.BatchSnapshot, copies *Copies, to rowstream.Sink, complete func(input int)) error {
	next := 0
	completeBefore := func(end int) {
		for ; next < end && complete != nil; next++ {
			for _, input := range st.inputs[next] {
				complete(input)
			}
		}
	}
	take := func(at int, r row.Row) error {
		completeBefore(at)
		r = copies.Share(st.batch.Table, r)
		for _, input := range st.inputs[at] {
			if err := to.Take(input, r); err != nil {
				return err
			}
		}
		return nil
	}
	for first := 0; first < len(st.inputs); first += st.partSize() {
		end := min(first+st.partSize(), len(st.inputs))
		part := st.batch
		if st.branch != nil {
			part = union(part.Table, *st.branch, part.Args[first:end])
		}
		takeOfPart := func(at int, r row.Row) error { return take(first+at, r) }
		if err := rowstream.SelectMany(ctx, s, part, rowstream.Sink{Take: takeOfPart, RowLimit: to.RowLimit}); err != nil {
			return err
		}
		completeBefore(end)
	}
	return nil
}

// partSize returns for how many lists of arguments the database reads at once.
func (st *Statement) partSize() int {
	if st.branch == nil {
		return max(len(st.inputs), 1)
	}
	return branchesPerUnion(*st.branch)
}

// Count returns how many statements the database gets. Only a large union takes more than one.
func (st *Statement) Count() int { return (len(st.inputs) + st.partSize() - 1) / st.partSize() }

// Alone returns the context for a statement that reads a query for one input. A statement for many
// inputs can stay prepared, because no plan knows their arguments.
func Alone(ctx context.Context, q *query.Query) context.Context {
	if !q.Unprepared {
		return ctx
	}
	work := lanes.WorkOf(ctx)
	work.Unprepared = true
	return lanes.With(ctx, work)
}
