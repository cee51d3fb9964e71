package write

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/live/row"
)

// SQLite has no time type, and a column that mixes formats sorts wrongly. So $now, an input that is
// an instant, and the default CURRENT_TIMESTAMP are all written in the format that the application
// stores in that column. The declared format applies while the table does not show one.

// storedFormat returns the format of a column's times, or "" if its rows do not show it.
func (r *run) storedFormat(ctx context.Context, column int) (string, error) {
	if !isDynamic(r.table.Columns[column].Type) {
		return "", nil
	}
	if known, ok := r.timeFormats.Load(column); ok {
		return known.(string), nil
	}
	format, err := timeformat.Stored(ctx, r.tx, r.table, column)
	if format != "" {
		r.timeFormats.Store(column, format)
	}
	return format, err
}

// present returns $now, or one of its named formats, as the value of a column.
func (r *run) present(ctx context.Context, column int, format string) (row.Value, error) {
	c := r.table.Columns[column]
	if format == timeformat.Auto {
		stored, err := r.storedFormat(ctx, column)
		if err != nil {
			return row.Value{}, err
		}
		if stored != "" {
			format = stored
			c.Type = row.Type{Engine: row.SQLite, Kind: row.Dynamic} // The values may contradict the type.
		}
	}
	v, err := timeValue(c, format, r.in.at)
	if err != nil {
		return v, invalid(r.w.name, fmt.Errorf("%s: %w", c.Name, err))
	}
	return v, nil
}

// inStoredFormat converts a text for a time column of SQLite, and returns all else as it is.
func (r *run) inStoredFormat(ctx context.Context, column int, raw json.RawMessage) (json.RawMessage, error) {
	c := r.table.Columns[column]
	var text string
	if !isDynamic(c.Type) || raw[0] != '"' || timeformat.Of(c) == timeformat.Auto || json.Unmarshal(raw, &text) != nil {
		return raw, nil
	}
	stored, err := r.storedFormat(ctx, column)
	if err != nil {
		return nil, err
	}
	at, isInstant := timeformat.ParseInstant(text)
	switch {
	case isInstant && stored != "":
		return timeformat.JSON(stored, at)
	case isInstant && timeformat.IsDeclared(c):
		return timeformat.JSON(timeformat.Of(c), at)
	case stored == "", stored == timeformat.OfValue(row.TextValue(text)), !timeformat.IsDeclared(c):
		return raw, nil // It fits, or the column's type decides.
	}
	if at, isTime := timeformat.ParseZoneless(text); isTime {
		return timeformat.JSON(stored, at)
	}
	return nil, invalid(r.w.name, fmt.Errorf("%s: a time is expected, such as 2027-01-31T12:00:00Z", c.Name))
}

// withClockDefaults adds to an insert the columns whose default has the wrong format.
func (r *run) withClockDefaults(ctx context.Context, columns []int, values []row.Value) ([]int, []row.Value, error) {
	for i, c := range r.table.Columns {
		if !strings.EqualFold(c.Default, "CURRENT_TIMESTAMP") || slices.Contains(columns, i) {
			continue
		}
		format, err := r.storedFormat(ctx, i)
		if err != nil {
			return nil, nil, err
		}
		if format == "" || format == timeformat.SQL {
			continue
		}
		v, err := r.present(ctx, i, timeformat.Auto)
		if err != nil {
			return nil, nil, err
		}
		columns, values = append(columns, i), append(values, v)
	}
	return columns, values, nil
}
