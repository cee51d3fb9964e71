package write

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

var errSchemaChanged = fmt.Errorf("%w: the definition of a table changed", mutation.ErrAgain)

// exec runs statements in order, in one round trip if the database can. The first call also checks
// the schema and takes the plan's locks. It must not change rows, because the database runs it
// whatever the schema is.
func (r *run) exec(ctx context.Context, statements ...sqltx.Statement) ([]sqltx.Result, error) {
	if r.checked && len(statements) == 0 {
		return nil, nil
	}
	if r.checked {
		return batch(ctx, r.tx, statements)
	}
	r.checked = true
	results, err := batch(ctx, r.tx, slices.Concat([]sqltx.Statement{{Select: r.fingerprint}}, r.locks, statements))
	if len(results) == 0 {
		return nil, err
	}
	if schema := results[0].Rows[0][0].Text(); schema != r.schema {
		r.w.schema.Store(schema)
		return nil, fmt.Errorf("%w: %s", errSchemaChanged, r.w.table)
	}
	own := 1 + len(r.locks)
	if len(results) < own {
		return nil, err
	}
	if err := checkIsolation(results[1:own]); err != nil {
		return nil, err
	}
	r.current = true
	return results[own:], err
}

// expectAnswer tells the transaction what package mutation will keep if the update or the delete of
// a row succeeds. A wrong guess, as for a key that is stored in another case, costs one statement.
func (r *run) expectAnswer(key []row.Value) {
	tx, ok := r.tx.(sqltx.Batcher)
	if !ok || r.speculative {
		return
	}
	id := r.table.AppendKey(nil, updated(make(row.Row, len(r.table.Columns)), r.table.Key, key))
	record, err := json.Marshal(mutation.Record{Of: r.w.entity.Name, ID: id})
	if err == nil {
		tx.Expect(fmt.Appendf(nil, `{"result":null,"records":[%s]}`, record))
	}
}

// command is a statement without arguments or rows.
func command(sql string) sqltx.Statement {
	return sqltx.Statement{Select: feed.Select{SQL: sql}, Exec: true}
}

// checkSchema restarts the transaction unless the plan was compiled for the current schema.
func (r *run) checkSchema(ctx context.Context) (err error) {
	if !r.checked {
		_, err = r.exec(ctx)
	}
	return err
}

// pipeliner is a transaction that runs several statements in one round trip.
type pipeliner interface {
	Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error)
}

func batch(ctx context.Context, tx Tx, statements []sqltx.Statement) (results []sqltx.Result, err error) {
	if tx, ok := tx.(pipeliner); ok && len(statements) > 0 {
		return tx.Batch(ctx, statements)
	}
	for _, s := range statements {
		var result sqltx.Result
		if s.Exec {
			result.Changed, err = tx.Run(ctx, s.SQL, s.Args)
		} else {
			result.Rows, err = tx.Select(ctx, s.Select)
		}
		if err != nil {
			return results, err
		}
		results = append(results, result)
	}
	return results, nil
}
