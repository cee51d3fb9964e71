package timeformat

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// ParseInstant reads a time with a zone, as in RFC 3339.
func ParseInstant(text string) (_ time.Time, isInstant bool) {
	at, err := time.Parse(time.RFC3339, text)
	return at, err == nil
}

// ParseZoneless reads a date, or a time without a zone, as UTC.
func ParseZoneless(text string) (_ time.Time, isTime bool) {
	millis, isTime := ofText(text)
	return time.UnixMilli(int64(millis)), isTime
}

// InstantOfJSON is [ParseInstant] for a JSON value.
func InstantOfJSON(raw json.RawMessage) (_ time.Time, isInstant bool) {
	var text string
	if len(raw) == 0 || raw[0] != '"' || json.Unmarshal(raw, &text) != nil {
		return time.Time{}, false
	}
	return ParseInstant(text)
}

// IsDeclared reports whether the type or the default of a SQLite column says that it holds times.
func IsDeclared(c row.Column) bool {
	return OfDefault(c) != "" || Of(c) == SQL || Of(c) == Date
}

// sampledRows is how many rows decide the format of a column.
const sampledRows = 100

// Selector is a transaction of SQLite.
type Selector interface {
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
}

// Stored returns the format in which the application stores the times of a SQLite column, or "" if
// the table does not show it. The schema cannot tell: Prisma stores milliseconds in a column with
// DEFAULT CURRENT_TIMESTAMP.
//
// It is the commonest format among the rows with the highest keys. If those have only NULL, as in
// deleted_at, the other columns of the type DATETIME decide for a column of that type.
func Stored(ctx context.Context, tx Selector, t *row.Table, column int) (format string, _ error) {
	sample := &row.Table{Name: t.Name, Engine: t.Engine}
	var names, order []string
	for _, c := range append([]row.Column{t.Columns[column]}, t.Columns...) {
		if len(names) == 0 || isDateTime(c) && isDateTime(t.Columns[column]) {
			names = append(names, sqltext.Quote(c.Name))
			sample.Columns = append(sample.Columns, row.Column{Name: c.Name, Type: row.Type{Engine: t.Engine, Kind: row.Dynamic}})
		}
	}
	for _, key := range t.Key {
		order = append(order, sqltext.Quote(t.Columns[key].Name)+" DESC")
	}
	sql := "SELECT " + strings.Join(names, ", ") + " FROM " + sqltext.QuoteTable(t.Name) + " ORDER BY " + strings.Join(order, ", ") + " LIMIT ?1"
	rows, err := tx.Select(ctx, feed.Select{Table: sample, SQL: sql, Args: []any{int64(sampledRows)}})
	for i := 0; i < len(names) && format == ""; i++ {
		format = commonest(rows, i)
	}
	return format, err
}

func isDateTime(c row.Column) bool { return Of(row.Column{Type: c.Type}) == SQL }

func commonest(rows []row.Row, column int) (format string) {
	counts := map[string]int{}
	for _, r := range rows {
		counts[OfValue(r[column])]++
	}
	delete(counts, "")
	for _, candidate := range slices.Sorted(maps.Keys(counts)) {
		if counts[candidate] > counts[format] {
			format = candidate
		}
	}
	return format
}
