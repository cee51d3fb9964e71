package write

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// requireOwnKey refuses a write if the key of its stored record also finds another row. SQLite
// allows that where a unique index has another collation than its column. The statement would then
// change both rows, and the rules might judge the wrong one.
func (r *run) requireOwnKey(ctx context.Context, key []int, record row.Row) error {
	ignoresDifferences := func(i int) bool { return r.table.Columns[i].Type.Collation != row.C }
	if r.table.Engine != row.SQLite || !slices.ContainsFunc(key, ignoresDifferences) {
		return nil
	}
	b := &builder{t: r.table}
	b.text("SELECT ", keyList(r.table), " FROM ", b.table())
	b.where(key, record)
	b.text(" LIMIT 2")
	found, err := r.tx.Select(ctx, b.query())
	if err != nil || len(found) < 2 {
		return err
	}
	return &mutation.Refusal{
		Code: wire.CodeMutationRefused, Reason: mutation.Unique,
		Message: "another record has the same key under the collation of its columns",
		Err:     fmt.Errorf("give each key of %s the collations of its columns", r.table.Name),
	}
}
