package write

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
)

// Most SQLite columns can store values of any type. A cast may then give two rows one key, as it
// does for 1 and 1.5, and so may json_object, which reads a blob as JSONB. Such keys are rare, so
// the server looks for them instead of distrusting every table.

// keyConversion is a column of a key that a statement reads as [row.Text] or [row.Int].
type keyConversion struct {
	column string
	to     row.Kind
}

// keySearch is the outcome of a search for stored keys that a conversion may confuse with others.
type keySearch string

const (
	typedKeys    keySearch = "typed" // The table cannot store a key of another type.
	noneConfused keySearch = "none"
	someConfused keySearch = "some"
	tooManyKeys  keySearch = "too many" // Each write checks its own: see [audience.checkKeys].
)

// maxSearchedKeys bounds a search that no index serves.
const maxSearchedKeys = 10_000

// confusedAsText has the conditions for the values k whose text or JSON may be that of another.
// Each is a range of an index, in which blobs come last.
var confusedAsText = []string{`k >= x''`, `k IN (9e999, -9e999) AND typeof(k) = 'real'`}

// isConfusedInJSON reports whether a read is a key that an object may show as that of another row.
func (t *tracer) isConfusedInJSON(ctx context.Context, r lineage.Read) bool {
	return r.Path != nil && r.IdentifiesRow() && !t.acceptConversion(ctx, r, row.Text)
}

// acceptConversion reports whether converted values of a key's column may be used to find rows. If
// the table is too large to tell, it notes in the schema that each value has to be checked.
func (t *tracer) acceptConversion(ctx context.Context, key lineage.Read, to row.Kind) bool {
	if t.w.db.Engine() != row.SQLite || exposure.Views(t.shown, "", key.Table) == nil {
		return true
	}
	outcome := t.searchKeys(ctx, key, to)
	if outcome == typedKeys {
		return true
	}
	t.schema.searchedAt = time.Now()
	conversion := keyConversion{key.Origin, to}
	if noted := t.schema.unsearched[key.Table]; outcome == tooManyKeys && !slices.Contains(noted, conversion) {
		t.schema.unsearched[key.Table] = append(noted, conversion)
	}
	return outcome == noneConfused || outcome == tooManyKeys
}

func (t *tracer) searchKeys(ctx context.Context, key lineage.Read, to row.Kind) keySearch {
	sql := t.keySearchSQL(key, to)
	if t.searches[sql] == "" && t.err == nil {
		for _, r := range t.texts(ctx, 1, sql, key.Table.Table) {
			t.searches[sql] = keySearch(r[0].Text())
		}
	}
	return t.searches[sql]
}

// keySearchSQL returns a query that takes the name of the table and selects a [keySearch].
func (t *tracer) keySearchSQL(key lineage.Read, to row.Kind) string {
	const (
		isRowID = `EXISTS (SELECT 1 FROM pragma_table_info(?1, 'main') WHERE pk AND name = %s)
			AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1, 'main') WHERE origin = 'pk')`
		isStrict = `EXISTS (SELECT 1 FROM pragma_table_list(?1) WHERE schema = 'main' AND strict)`
	)
	var cases strings.Builder
	when := func(condition string, outcome keySearch) {
		fmt.Fprintf(&cases, "WHEN %s THEN '%s' ", condition, outcome)
	}
	when(fmt.Sprintf(isRowID, sqltext.Literal(key.Origin)), typedKeys)
	if key.Type.Kind == row.Int || key.Type.Kind == row.Text {
		when(isStrict, typedKeys)
	}
	keys := selectAsK(key.Table, key.Origin)
	if isIndexed := to == row.Text && t.isFirstOfKey(key); !isIndexed {
		when(fmt.Sprintf("EXISTS (%s LIMIT 1 OFFSET %d)", keys, maxSearchedKeys), tooManyKeys)
	}
	if to == row.Text {
		when(existsAny(keys, confusedAsText...), someConfused)
	} else {
		when(existsAny(keys, `typeof(k) <> 'integer'`), someConfused)
	}
	return fmt.Sprintf("SELECT CASE %sELSE '%s' END", cases.String(), noneConfused)
}

// isFirstOfKey is false if the order of a key's columns is not known yet.
func (t *tracer) isFirstOfKey(key lineage.Read) bool {
	if table := t.schema.tables[key.Table]; table != nil {
		return slices.Index(table.Key, table.Column(key.Origin)) == 0
	}
	return len(key.RowKey) == 1
}

func selectAsK(table row.Name, column string) string {
	return "SELECT " + sqltext.Quote(column) + " AS k FROM " + sqltext.QuoteTable(table)
}

// existsAny tests each condition by itself, because the planner may use no index for an OR.
func existsAny(rows string, conditions ...string) string {
	var tests []string
	for _, condition := range conditions {
		tests = append(tests, fmt.Sprintf("EXISTS (SELECT 1 FROM (%s) WHERE %s)", rows, condition))
	}
	return strings.Join(tests, " OR ")
}
