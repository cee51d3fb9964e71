package batch

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/query"
)

// Select reads at most limit rows for each bound, and returns the number of statements. The sink
// gets each row, which is of the given table, and the index of its bound.
func Select(ctx context.Context, s feed.Snapshot, table *row.Table, bounds []*query.Bound, limit int, to rowstream.Sink) (statements int, err error) {
	sel := selection{snapshot: s, table: table, inputs: len(bounds), limit: limit, to: to, copies: &Copies{}}
	for i, b := range bounds {
		if _, _, err := sel.add(ctx, i, b); err != nil {
			return sel.statements, err
		}
	}
	return sel.run(ctx)
}

// Parent is a row whose related rows are read, with the query of the result that has it.
type Parent struct {
	Root *query.Bound
	Row  row.Row
}

// Related says what [SelectRelated] reads for each parent.
type Related struct {
	Include *query.Nested
	// Total selects the include's count or sum in place of its rows.
	Total bool
	Limit int
}

// SelectRelated is [Select] for an include. It binds the include and writes its statement once for
// adjacent parents with the same root, and computes only the arguments of the others.
func SelectRelated(ctx context.Context, s feed.Snapshot, r Related, parents []Parent, to rowstream.Sink) (statements int, err error) {
	n := r.Include
	sel := selection{snapshot: s, table: n.Query.Table, inputs: len(parents), limit: r.Limit, to: to}
	// If the links alone choose the rows, parents with different links have no row in common.
	if n.Through || n.ReadsParent || len(n.Params) > 0 {
		sel.copies = &Copies{}
	}
	bind := n.Bind
	if r.Total {
		bind = n.BindTotal
		sel.table = n.TotalTable()
	}
	var written query.Many // for the previous parent
	var statement *Statement
	for i, p := range parents {
		if statement != nil && p.Root == parents[i-1].Root {
			if args, ok := n.ArgsFor(written, p.Row); ok {
				statement.Add(i, args)
				continue
			}
		}
		b, err := bind(p.Root, p.Row)
		if err == nil {
			statement, written, err = sel.add(ctx, i, b)
		}
		if err != nil {
			return sel.statements, err
		}
	}
	return sel.run(ctx)
}

// selection is one call of [Select] or [SelectRelated].
type selection struct {
	snapshot      feed.Snapshot
	table         *row.Table
	inputs, limit int
	to            rowstream.Sink

	copies     *Copies // nil if no row can come twice
	bySQL      map[string]*Statement
	statements int
}

// add puts an input into a statement for many, and returns that with the input's form. An input
// that is best read alone is read at once, and its statement is nil.
func (sel *selection) add(ctx context.Context, input int, b *query.Bound) (*Statement, query.Many, error) {
	var form Form
	_, joins := sel.snapshot.(feed.BatchSnapshot)
	joins = joins && sel.inputs > 1
	if joins { // Writing a statement is a large part of what a read costs the server.
		form, joins = FormOf(b, sel.limit)
	}
	if !joins {
		return nil, query.Many{}, sel.readAlone(ctx, input, b)
	}
	if sel.bySQL == nil {
		sel.bySQL = map[string]*Statement{}
	}
	st := sel.bySQL[form.SQL]
	if st == nil {
		st = NewStatement(sel.table, form)
		if len(sel.bySQL) == 0 { // Nearly always, it gets all inputs.
			st.reserve(sel.inputs)
		}
		sel.bySQL[form.SQL] = st
	}
	st.Add(input, form.Args)
	return st, form.Many, nil
}

func (sel *selection) readAlone(ctx context.Context, input int, b *query.Bound) error {
	sel.statements++
	one := b.SQL(query.Read{Limit: sel.limit})
	take := func(_ int, r row.Row) error { return sel.to.Take(input, sel.copies.Share(sel.table, r)) }
	read := feed.Select{Table: sel.table, SQL: one.SQL, Args: one.Args}
	return rowstream.Select(Alone(ctx, b.Query), sel.snapshot, read, rowstream.Sink{Take: take, RowLimit: sel.to.RowLimit})
}

// run executes the statements for many inputs, and returns the number of all statements.
func (sel *selection) run(ctx context.Context) (statements int, err error) {
	for _, st := range sel.bySQL {
		sel.statements += st.Count()
		if err := st.Run(ctx, sel.snapshot.(feed.BatchSnapshot), sel.copies, sel.to, nil); err != nil {
			return sel.statements, err
		}
	}
	return sel.statements, nil
}
