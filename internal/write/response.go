package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

// Restrict limits responses to the primary key and the columns for which shown returns true. Its
// entity is empty for [Definition.SQL]. Call Restrict before the write is used.
func (w *Write) Restrict(shown func(entity string, table row.Name, column string) bool) {
	w.shown = shown
	for _, part := range w.parts() {
		part.Restrict(shown)
	}
}

func (w *Write) shows(c sqltx.Column) bool {
	return w.shown == nil || c.Key || c.Origin == "" || w.shown(w.def.Entity, c.Table, c.Origin)
}

// returns reports whether any caller may get a RETURNING column.
func (w *Write) returns(schema *returningSchema, s *statement, c sqltx.Column) bool {
	return w.def.RevealRows || w.shows(c) && !schema.withholds(s, c)
}

// shownColumns is not part of the plan, because queries may be declared at any time.
func (w *Write) shownColumns(p *plan) []int {
	return slices.DeleteFunc(slices.Clone(p.seen.Columns), func(i int) bool {
		return !w.shows(sqltx.Column{Table: w.table, Origin: p.table.Columns[i].Name, Key: slices.Contains(p.table.Key, i)})
	})
}

// CheckResponses fails if RETURNING or the count of a where would tell more than the queries do.
func (w *Write) CheckResponses(ctx context.Context, shown *exposure.Columns) error {
	if err := w.checkReturning(ctx); err != nil {
		return err
	}
	return w.checkWhere(ctx, shown)
}

// Violated is the [mutation.Mutation.Violated] of the write.
func (w *Write) Violated(err error) (columns []string) {
	if w.steps != nil {
		failed := w.steps[0]
		if place, ok := errors.AsType[*rejection.Step](err); ok {
			failed = w.steps[place.Index]
		}
		return failed.writes()[0].Violated(err)
	}
	if v, ok := errors.AsType[*sqltx.Violation](err); ok {
		for _, c := range v.Columns {
			if w.mayName(c) {
				columns = append(columns, c.Origin)
			}
		}
	} else if isTooLong(err) {
		return w.tooLongColumns(err)
	}
	return columns
}

// mayName reports whether an error may name a column: one that clients read, or that they supply
// and the entity does not hide.
func (w *Write) mayName(c sqltx.Column) bool {
	if w.def.SQL != nil {
		return w.shows(c)
	}
	p := w.plan.Load()
	if p == nil || !strings.EqualFold(c.Table.String(), p.table.Identity().String()) {
		return false
	}
	i := p.table.Column(c.Origin)
	supplied := slices.ContainsFunc(p.sets, func(s set) bool { return s.column == i && s.hasInput() })
	return slices.Contains(p.seen.Columns, i) && (supplied || w.shows(c))
}

// returned collects the RETURNING rows of a write's statements.
type returned struct {
	rows []json.RawMessage // nil if no statement has any to return
	// size is that of the rows in bytes, and sizeOfKeys that of their added keys.
	size, sizeOfKeys int
}

// maxReturnedRow is the size above which a row is rejected unread. It is far above the limit of the
// response, in which JSON has lost its white space.
const maxReturnedRow = 64 * mutation.MaxResult

// statementResult describes the rows that a statement is about to return.
type statementResult struct {
	*statement
	position int // in the write
	columns  []sqltx.Column
	in       *input
}

func (w *Write) collect(ctx context.Context, tx sqltx.Querier, q feed.Select, s *statementResult, out *returned) error {
	described, err := audienceOf(ctx).columnsFor(s.position, s.columns[:len(s.columns)-len(s.added)])
	if err != nil {
		return err
	}
	q.Table = &row.Table{Engine: w.db.Engine()}
	var schema *returningSchema
	if a := audienceOf(ctx); a != nil {
		schema = a.returning
	}
	var shown []int
	var origins []returnedColumn
	for i, c := range s.columns {
		q.Table.Columns = append(q.Table.Columns, row.Column{Name: c.Name, Type: withoutLabels(c.Type)})
		if i < len(described) && w.returns(schema, s.statement, c) {
			shown = append(shown, i)
			origins = append(origins, described[i])
		}
	}
	if out.rows == nil {
		out.rows = []json.RawMessage{}
	}
	projection := row.NewProjection(q.Table, shown)
	origins = inResponseOrder(origins)
	var waste rowstream.Waste
	sink := rowstream.Sink{Take: func(_ int, r row.Row) error {
		if out.size >= mutation.MaxResult {
			return waste.Discard(r)
		}
		text, err := json.Marshal(json.RawMessage(projection.AppendJSON(nil, r))) // escaped as in the response
		out.size += len(text) + 1
		out.rows = append(out.rows, text)
		if a := audienceOf(ctx); a != nil {
			keys := out.takeKey(s.added, q.Table, r)
			a.returned = append(a.returned, returnedRow{origins, keys, s.in})
		}
		return err
	}}
	if len(shown) == len(described) { // A hidden column may have any size.
		sink.RowLimit = func() int { return maxReturnedRow }
	}
	err = tx.Each(ctx, q, sink)
	exceeded := err == nil && out.size >= mutation.MaxResult
	if exceeded || errors.Is(err, rowstream.ErrAbandoned) || errors.Is(err, rowstream.ErrRowTooLarge) {
		return mutation.Refuse("RESULT_TOO_LARGE", fmt.Sprintf("the rows that %s returns exceed %d bytes", w.name, mutation.MaxResult))
	}
	return err
}

// inResponseOrder orders columns as a projection writes them. Only the position tells apart two
// members of a row that have the same name.
func inResponseOrder(columns []returnedColumn) []returnedColumn {
	// The sort is not stable, so it has to be the same one as in [row.NewProjection].
	return slices.SortedFunc(slices.Values(columns), func(a, b returnedColumn) int {
		return slices.Compare(utf16.Encode([]rune(a.Name)), utf16.Encode([]rune(b.Name)))
	})
}

// withoutLabels reads enums as text, since a label may be newer than the cached type.
func withoutLabels(t row.Type) row.Type {
	if t.Kind == row.Enum {
		t.Kind = row.Text
	} else if t.Elem != nil {
		t.Elem = new(withoutLabels(*t.Elem))
	}
	return t
}
