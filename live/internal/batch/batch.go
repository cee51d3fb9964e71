// Package batch reads one query for many inputs in as few statements as the database allows.
// Inputs share the equal rows that they receive.
package batch

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Statement is one statement that reads for many inputs. The caller numbers the inputs.
type Statement struct {
	batch  feed.Batch
	inputs [][]int // for each element of batch.Args, the inputs that have these arguments
	byArgs map[string]int
}

// NewStatement returns a statement without inputs, whose rows are those of table.
func NewStatement(table *row.Table, many query.Many) *Statement {
	return &Statement{
		batch:  feed.Batch{Table: table, SQL: many.SQL, Shared: many.Shared},
		byArgs: map[string]int{},
	}
}

// Add adds an input with its [query.Many.Args]. Equal arguments are read once.
func (st *Statement) Add(input int, args []any) {
	key := fmt.Sprintf("%q", args)
	at, known := st.byArgs[key]
	if !known {
		at = len(st.batch.Args)
		st.byArgs[key] = at
		st.batch.Args = append(st.batch.Args, args)
		st.inputs = append(st.inputs, nil)
	}
	st.inputs[at] = append(st.inputs[at], input)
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
	err := rowstream.SelectMany(ctx, s, st.batch, rowstream.Sink{Take: take, RowLimit: to.RowLimit})
	if err == nil {
		completeBefore(len(st.inputs))
	}
	return err
}

// Alone returns the context for a statement that reads a query for one input. A statement for many
// inputs can stay prepared, because no plan knows their arguments.
func Alone(ctx context.Context, q *query.Query) context.Context {
	if !plans.Of(q).Unprepared {
		return ctx
	}
	work := lanes.WorkOf(ctx)
	work.Unprepared = true
	return lanes.With(ctx, work)
}

// Select reads at most limit rows for each bound, and returns the number of statements. The sink
// gets each row, which is of the given table, and the index of its bound.
func Select(ctx context.Context, s feed.Snapshot, table *row.Table, bounds []*query.Bound, limit int, to rowstream.Sink) (statements int, err error) {
	var copies Copies
	bySQL := map[string]*Statement{}
	batcher, batching := s.(feed.BatchSnapshot)
	for i, b := range bounds {
		var many query.Many
		joins := batching && len(bounds) > 1
		if joins { // Writing a statement is a large part of what a read costs the server.
			many, joins = b.Many(limit)
		}
		if joins {
			if bySQL[many.SQL] == nil {
				bySQL[many.SQL] = NewStatement(table, many)
			}
			bySQL[many.SQL].Add(i, many.Args)
			continue
		}
		statements++
		one := b.SQL(query.Read{Limit: limit})
		take := func(_ int, r row.Row) error { return to.Take(i, copies.Share(table, r)) }
		read := feed.Select{Table: table, SQL: one.SQL, Args: one.Args}
		if err := rowstream.Select(Alone(ctx, b.Query), s, read, rowstream.Sink{Take: take, RowLimit: to.RowLimit}); err != nil {
			return statements, err
		}
	}
	for _, st := range bySQL {
		statements++
		if err := st.Run(ctx, batcher, &copies, to, nil); err != nil {
			return statements, err
		}
	}
	return statements, nil
}
