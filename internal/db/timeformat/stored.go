package timeformat

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// ParseInstant reads a time with a zone, as in RFC 3339.
func ParseInstant(text string) (_ time.Time, isInstant bool) {
	at, err := time.Parse(time.RFC3339, text)
	return at, err == nil
}

// ParseZoneless reads a date, or a time without a zone, as UTC.
func ParseZoneless(text string) (_ time.Time, isTime bool) {
	if at, err := time.Parse(time.DateTime, strings.Replace(text, "T", " ", 1)); err == nil {
		return at, true // This keeps microseconds.
	}
	millis, isTime := ofText(text)
	return time.UnixMilli(int64(millis)).UTC(), isTime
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

// Selector runs statements that return rows.
type Selector interface {
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
}

// Sample is how the application stores the times of a SQLite column.
type Sample struct {
	// Format is "" if the table does not show it.
	Format string
	// Digits is the usual length of a text's fraction of a second.
	Digits int
	// PadsSeconds means that a whole second has those digits too, as SQLAlchemy writes it.
	PadsSeconds bool
	// IsFull means that the table has so many rows that a few more cannot change the outcome.
	IsFull bool
}

// FractionDigits returns the length of a stored text's fraction of a second.
func FractionDigits(v row.Value) int { return len(fractionOf(v)) }

func fractionOf(v row.Value) string {
	if v.Kind() != row.Text || strings.IndexByte(v.Text(), '.') != len(time.DateTime) {
		return ""
	}
	rest := v.Text()[len(time.DateTime)+1:]
	return rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))]
}

// JSON returns a time in the sampled form. A text gets more digits if the time needs them: Rails
// and Django write six, but none for a whole second.
func (s Sample) JSON(at time.Time) (json.RawMessage, error) {
	if s.Format == Date { // As in PostgreSQL, the day is the one in the time's own zone.
		return json.Marshal(at.Format(time.DateOnly))
	}
	at = at.UTC()
	digits := s.Digits
	if !at.Equal(at.Truncate(s.unit())) {
		digits = max(digits, microsecondDigits)
	}
	if s.Format == SQL && at.Nanosecond() == 0 && !s.PadsSeconds {
		digits = 0
	}
	var decimals string
	if digits > 0 {
		decimals = "." + strings.Repeat("0", digits)
	}
	switch {
	case s.Format == SQL:
		return json.Marshal(at.Format(time.DateTime + decimals))
	case s.Format == ISO && (s.Digits > 3 || !at.Equal(at.Truncate(time.Millisecond))):
		return json.Marshal(at.Format("2006-01-02T15:04:05" + decimals + "Z"))
	}
	return JSON(s.Format, at)
}

// Present is [Sample.JSON] for the current time, which needs no more digits than other rows have.
func (s Sample) Present(at time.Time) (json.RawMessage, error) {
	at = at.UTC().Truncate(time.Millisecond)
	if s.Format == SQL {
		at = at.Truncate(s.unit())
	}
	return s.JSON(at)
}

const microsecondDigits = 6

// unit is the smallest step that the usual digits can show.
func (s Sample) unit() time.Duration { return time.Second / time.Duration(math.Pow10(s.Digits)) }

// Stored samples a SQLite column. The schema cannot tell its format: Prisma stores milliseconds in
// a column with DEFAULT CURRENT_TIMESTAMP.
//
// It is the commonest format among the rows with the highest keys. If those have only NULL, as in
// deleted_at, the other columns of the type DATETIME decide for a column of that type: first those
// of its table, and then those of all tables.
func Stored(ctx context.Context, tx Selector, t *row.Table, column int) (Sample, error) {
	own := t.Columns[column]
	found, err := sample(ctx, tx, t, own)
	if !isDateTime(own) {
		return found, err
	}
	for i, c := range t.Columns {
		if i != column && isDateTime(c) && found.Format == "" && err == nil {
			found, err = sample(ctx, tx, t, c)
		}
	}
	if found.Format != "" || err != nil {
		return found, err
	}
	isFull := found.IsFull
	found, err = sampleOtherTables(ctx, tx, t, own)
	found.IsFull = isFull
	return found, err
}

func sample(ctx context.Context, tx Selector, t *row.Table, c row.Column) (Sample, error) {
	rows, err := tx.Select(ctx, feed.Select{Table: valuesOf(t, c), SQL: newestSQL(t, c, sampledRows)})
	found := commonest(rows)
	found.IsFull = len(rows) == sampledRows
	return found, err
}

// alikeColumnsSQL selects the table, the name and the table's first key column for each column of a
// type elsewhere. A tool for migrations writes its own table, in a format of its own.
const alikeColumnsSQL = `SELECT t.name, c.name,
		coalesce((SELECT name FROM pragma_table_info(t.name) WHERE pk = 1), 'rowid')
	FROM pragma_table_list t, pragma_table_info(t.name) c
	WHERE t.schema = 'main' AND t.type = 'table' AND t.name <> ?1 AND t.name NOT LIKE '%migration%'
		AND c.type = ?2 COLLATE NOCASE
	ORDER BY 1, 2`

// sampleOtherTables takes a few rows from each column with the type of c, until it has enough.
func sampleOtherTables(ctx context.Context, tx Selector, t *row.Table, c row.Column) (Sample, error) {
	const rowsPerColumn = 10
	names := valuesOf(t, c)
	names.Columns = slices.Repeat(names.Columns, 3)
	alike, err := tx.Select(ctx, feed.Select{Table: names, SQL: alikeColumnsSQL, Args: []any{t.Table, c.Type.Name}})
	if err != nil {
		return Sample{}, err
	}
	var times []row.Row
	for _, r := range alike {
		other := &row.Table{
			Name: row.Name{Schema: t.Schema, Table: r[0].Text()}, Engine: t.Engine,
			Columns: []row.Column{{Name: r[1].Text()}, {Name: r[2].Text()}}, Key: []int{1},
		}
		sql := newestSQL(other, other.Columns[0], rowsPerColumn)
		rows, err := tx.Select(ctx, feed.Select{Table: valuesOf(t, c), SQL: sql})
		if err != nil {
			return Sample{}, err
		}
		times = append(times, slices.DeleteFunc(rows, func(r row.Row) bool { return OfValue(r[0]) == "" })...)
		if len(times) >= sampledRows {
			break
		}
	}
	return commonest(times), nil
}

// newestSQL selects a column as v from the rows with the highest keys.
func newestSQL(t *row.Table, c row.Column, limit int) string {
	var order []string
	for _, key := range t.Key {
		order = append(order, "sampled."+sqltext.Quote(t.Columns[key].Name)+" DESC")
	}
	sql := "SELECT " + sqltext.Quote(c.Name) + " AS v FROM " + sqltext.QuoteTable(t.Name) + " AS sampled"
	if order != nil {
		sql += " ORDER BY " + strings.Join(order, ", ")
	}
	return sql + " LIMIT " + strconv.Itoa(limit)
}

// valuesOf describes a result with the values of one column. On SQLite they may have any type.
func valuesOf(t *row.Table, c row.Column) *row.Table {
	v := row.Column{Name: "v", Type: c.Type}
	if t.Engine == row.SQLite {
		v.Type = row.Type{Engine: t.Engine, Kind: row.Dynamic}
	}
	return &row.Table{Name: t.Name, Engine: t.Engine, Columns: []row.Column{v}}
}

func isDateTime(c row.Column) bool { return Of(row.Column{Type: c.Type}) == SQL }

func commonest(rows []row.Row) (found Sample) {
	formats, lengths := map[string]int{}, map[int]int{}
	for _, r := range rows {
		if format := OfValue(r[0]); format != "" {
			formats[format]++
			fraction := fractionOf(r[0])
			lengths[min(len(fraction), 9)]++
			isPadded := fraction != "" && strings.HasSuffix(strings.TrimRight(r[0].Text(), "0"), ".")
			found.PadsSeconds = found.PadsSeconds || isPadded
		}
	}
	found.Format = mostFrequent(formats)
	found.Digits = mostFrequent(lengths)
	return found
}

func mostFrequent[K cmp.Ordered](counts map[K]int) (found K) {
	for _, candidate := range slices.Sorted(maps.Keys(counts)) {
		if counts[candidate] > counts[found] {
			found = candidate
		}
	}
	return found
}
