package write

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// In SQLite, a unique index may have another collation than its column, so that one key finds
// several rows. For a primary key, a write therefore compares bytes: see [row.ExactKey]. For
// another key, it refuses such rows.

// exactColumns returns the columns of a key that are compared by their bytes.
func exactColumns(t *row.Table, key []int) row.ExactKey {
	if !slices.Equal(key, t.Key) {
		return nil
	}
	return t.ExactKey
}

// keyParam names the parameter for one part of a key. The compiler compares a [query.KeyParam] with
// the bytes of an exact column.
func keyParam(t *row.Table, key []int, part int) string {
	if exactColumns(t, key).Has(key[part]) {
		return query.KeyParam + strconv.Itoa(part)
	}
	return "k" + strconv.Itoa(part)
}

// keyCondition returns the where of a query that finds a record by its [keyParam] values.
func keyCondition(t *row.Table, key []int) string {
	var tests []string
	for i, c := range key {
		tests = append(tests, sqltext.Quote(t.Columns[c].Name)+" = $"+keyParam(t, key, i))
	}
	return strings.Join(tests, " AND ")
}

// requireOwnKey refuses an upsert if the unique key of its stored record also finds another row.
// The statement would change both, and the rules might judge the wrong one.
func (r *run) requireOwnKey(ctx context.Context, record row.Row) error {
	ignoresDifferences := func(i int) bool { return r.table.Columns[i].Type.Collation != row.C }
	if r.dialect().Locales || !r.hasUniqueKey() || !slices.ContainsFunc(r.key, ignoresDifferences) {
		return nil
	}
	b := &builder{t: r.table}
	b.text("SELECT ", keyList(r.table), " FROM ", b.table())
	b.where(r.key, record)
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
