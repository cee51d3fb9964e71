package write

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
)

// readEach returns the first rows of the view for each of some inputs. As with an [admitter], an
// error of a condition leaves later results out.
func (v *view) readEach(ctx context.Context, bounds []*query.Bound, limit int, run admitter) ([]sqltx.Result, error) {
	combined := v.combine(bounds, limit)
	if combined == nil {
		var statements []sqltx.Statement
		for _, b := range bounds {
			sql := b.SQL(query.Read{Limit: limit})
			statements = append(statements, v.statement(feed.Select{Table: v.table, SQL: sql.SQL, Args: sql.Args}))
		}
		return run(ctx, v, statements)
	}
	results, err := run(ctx, v, combined)
	each := make([]sqltx.Result, min(len(bounds), len(results)*query.MaxKeys))
	for i, result := range results {
		for _, r := range result.Rows {
			input := i*query.MaxKeys + int(r[0].Int()) - 1
			each[input].Rows = append(each[input].Rows, r[1:])
		}
	}
	return each, err
}

// combine returns one statement for every [query.MaxKeys] inputs, since PostgreSQL takes longer to
// plan an admission than to run it. It returns nil where separate statements are better. Those of a
// search are, because one bad candidate would fail all.
func (v *view) combine(bounds []*query.Bound, limit int) (statements []sqltx.Statement) {
	if len(bounds) <= maxPipelined || v.Search != nil {
		return nil
	}
	for some := range slices.Chunk(bounds, query.MaxKeys) {
		sql, ok := sharedStatement(some, limit)
		if !ok {
			return nil
		}
		read := feed.Select{Table: numbered(v.table), SQL: sql.SQL, Args: sql.Args}
		statements = append(statements, sqltx.Statement{Select: read, Unprepared: true})
	}
	return statements
}

// sharedStatement fails unless one [query.Many] serves all inputs.
func sharedStatement(bounds []*query.Bound, limit int) (_ query.Statement, ok bool) {
	first, _ := bounds[0].Many(limit) // The loop checks it.
	arrays := make([][]row.Value, len(first.Args))
	for _, b := range bounds {
		many, ok := b.Many(limit)
		if !ok || many.SQL != first.SQL {
			return query.Statement{}, false
		}
		for i, arg := range many.Args {
			var value row.Value
			if text, isGiven := arg.(string); isGiven {
				value = row.TextValue(text)
			}
			arrays[i] = append(arrays[i], value)
		}
	}
	args := first.Shared
	for _, values := range arrays {
		args = append(args, query.ArrayText(values))
	}
	return query.Statement{SQL: first.SQL, Args: args}, true
}

// numbered describes a result that has an integer before the columns of a table.
func numbered(t *row.Table) *row.Table {
	number := row.Column{Type: row.Type{Kind: row.Int, Engine: t.Engine}}
	return &row.Table{Name: t.Name, Engine: t.Engine, Columns: slices.Concat([]row.Column{number}, t.Columns)}
}

// maxSplits bounds the repetitions of [isolateErrors], since a rule may raise for every row. One
// bad row among 1,000 takes ten.
const maxSplits = 32

// isolateErrors tries both halves of the items whose read was cut short by a condition's error.
func isolateErrors[T any](items []T, try func([]T) (isComplete bool, err error)) error {
	splits := 0
	for parts := [][]T{items}; len(parts) > 0; {
		part := parts[0]
		parts = parts[1:]
		isComplete, err := try(part)
		if err != nil {
			return err
		}
		if half := len(part) / 2; !isComplete && half > 0 && splits < maxSplits {
			splits++
			parts = slices.Insert(parts, 0, part[:half], part[half:])
		}
	}
	return nil
}
