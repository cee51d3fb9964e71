package write

import (
	"context"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// Most SQLite columns can store values of any type. A cast may then give two rows one key, as it
// does for 1 and 1.5, and so may json_object, which reads a blob as JSONB. Such keys are rare, so
// the server looks for them instead of distrusting every table.

// keySearch is the outcome of a search for stored keys that a conversion may confuse with others.
type keySearch string

const (
	noneConfused keySearch = "none"
	someConfused keySearch = "some"
	tooManyKeys  keySearch = "too many"
)

// maxSearchedKeys bounds a search that no index serves.
const maxSearchedKeys = 10_000

// These conditions hold for the keys that a conversion may confuse. Blobs sort after other values.
const (
	confusedAsInteger = `typeof(k) <> 'integer'`
	confusedAsText    = `k >= x'' OR k IN (9e999, -9e999) AND typeof(k) = 'real'`
)

// castKeepsKeys implements [lineage.Catalog.CastKeepsKeys].
func (t *tracer) castKeepsKeys(ctx context.Context, key lineage.Read, to row.Kind) bool {
	return t.searchKeys(ctx, key, to) == noneConfused
}

// isConfusedInJSON reports whether a read is a key that an object may show as that of another row.
func (t *tracer) isConfusedInJSON(ctx context.Context, r lineage.Read) bool {
	return r.Path != nil && r.IdentifiesRow() && t.searchKeys(ctx, r, row.Text) == someConfused
}

func (t *tracer) searchKeys(ctx context.Context, key lineage.Read, to row.Kind) keySearch {
	if t.w.db.Engine() != row.SQLite || exposure.Views(t.shown, "", key.Table) == nil {
		return noneConfused
	}
	sql := keySearchSQL(key, to)
	if t.searches[sql] == "" && t.err == nil {
		for _, r := range t.texts(ctx, 1, sql, key.Table.Table) {
			t.searches[sql] = keySearch(r[0].Text())
		}
	}
	return t.searches[sql]
}

// keySearchSQL returns a query that takes the name of the table and selects a [keySearch].
func keySearchSQL(key lineage.Read, to row.Kind) string {
	const (
		isStrict = `EXISTS (SELECT 1 FROM pragma_table_list(?1) WHERE schema = 'main' AND strict)`
		isRowID  = `NOT EXISTS (SELECT 1 FROM pragma_index_list(?1, 'main') WHERE origin = 'pk')`
	)
	isConfused := confusedAsText
	if to == row.Int {
		isConfused = confusedAsInteger
	}
	keys := "SELECT " + sqltext.Quote(key.Origin) + " AS k FROM " + sqltext.QuoteTable(key.Table)
	isIncomplete := "FALSE"
	if isIndexed := to == row.Text && len(key.RowKey) == 1; !isIndexed {
		isIncomplete = fmt.Sprintf("EXISTS (%s LIMIT 1 OFFSET %d)", keys, maxSearchedKeys)
		keys += fmt.Sprintf(" LIMIT %d", maxSearchedKeys)
	}
	isTyped := key.Type.Kind == row.Int || key.Type.Kind == row.Text
	hasOneType := fmt.Sprintf("%t AND %s OR %t AND %s", key.Key, isRowID, isTyped, isStrict)
	return fmt.Sprintf("SELECT CASE WHEN %s THEN '%s' WHEN EXISTS (SELECT 1 FROM (%s) WHERE %s) THEN '%s' WHEN %s THEN '%s' ELSE '%[2]s' END",
		hasOneType, noneConfused, keys, isConfused, someConfused, isIncomplete, tooManyKeys)
}
