package write

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// SQLite has no time type, and a column that mixes formats sorts wrongly. So $now, an input that is
// an instant, and the default CURRENT_TIMESTAMP are all written in the format that the application
// stores in that column. The declared format applies while the table does not show one.

// sampleLifetime is how long the sample of a large table serves before it is taken again.
const sampleLifetime = time.Minute

// keptSample is an entry of [plan.timeFormats] or [Write.units].
type keptSample struct {
	timeformat.Sample
	taken time.Time
}

// storedFormat returns the form of a column's times. A small table is sampled for each write,
// because its first rows may all be Tidewire's, and the application's next ones outvote them.
func (r *run) storedFormat(ctx context.Context, column int) (timeformat.Sample, error) {
	if !isDynamic(r.table.Columns[column].Type) {
		return timeformat.Sample{}, nil
	}
	entry, _ := r.timeFormats.Load(column)
	if kept, isKept := entry.(keptSample); isKept && time.Since(kept.taken) < sampleLifetime {
		return kept.Sample, nil
	}
	sample, err := timeformat.Stored(ctx, r.tx, r.table, column)
	if sample.IsFull && sample.Format != "" {
		r.timeFormats.Store(column, keptSample{sample, time.Now()})
	}
	return sample, err
}

// present returns $now, or one of its named formats, as the value of a column.
func (r *run) present(ctx context.Context, column int, format string) (row.Value, error) {
	if format == timeformat.Auto {
		stored, err := r.storedFormat(ctx, column)
		if err != nil {
			return row.Value{}, err
		}
		if stored.Format != "" {
			return r.presentAs(stored)
		}
	}
	c := r.table.Columns[column]
	if format == timeformat.Auto && timeformat.NeedsUnit(c) {
		format = r.w.unitOf(c).Format
		if format == "" {
			return row.Value{}, invalid(r.w.name, fmt.Errorf("%s: %s", timeformat.UnknownUnit(r.table, c), UnitFix))
		}
	}
	v, err := timeValue(c, format, r.in.at)
	if err != nil {
		return v, invalid(r.w.name, fmt.Errorf("%s: %w", c.Name, err))
	}
	return v, nil
}

// presentAs returns $now in the form of a sample, which may contradict the column's type.
func (r *run) presentAs(stored timeformat.Sample) (row.Value, error) {
	raw, err := stored.Present(r.in.at)
	if err != nil {
		return row.Value{}, err
	}
	return valueOf(row.Type{Engine: row.SQLite, Kind: row.Dynamic}, raw)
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
	case isInstant && stored.Format != "":
		return stored.JSON(at)
	case isInstant && timeformat.IsDeclared(c):
		return timeformat.Sample{Format: timeformat.Of(c)}.JSON(at)
	case stored.Format == "", !timeformat.IsDeclared(c):
		return raw, nil // The column's type decides.
	case stored.Format == timeformat.OfValue(row.TextValue(text)):
		return raw, nil
	}
	if at, isTime := timeformat.ParseZoneless(text); isTime {
		return stored.JSON(at)
	}
	return nil, invalid(r.w.name, fmt.Errorf("%s: a time is expected, such as 2027-01-31T12:00:00Z", c.Name))
}

// clockDefault matches the defaults that are the present in the zone of the session.
var clockDefault = regexp.MustCompile(`(?i)^(current_timestamp|now)(\(\d?\))?$`)

// withClockDefaults adds to an insert the columns whose default has the wrong format, or may
// be in another zone than the application's.
func (r *run) withClockDefaults(ctx context.Context, columns []int, values []row.Value) ([]int, []row.Value, error) {
	for i, c := range r.table.Columns {
		switch {
		case c.Type.Zone == nil && c.TimeStep == 0:
		case !clockDefault.MatchString(c.Default) || slices.Contains(columns, i):
		case c.Type.Zone != nil:
			v := row.TimeValue(r.in.at.Truncate(max(c.TimeStep, time.Millisecond)))
			columns, values = append(columns, i), append(values, r.stamp(i, v))
		default: // PostgreSQL rounds the default.
			r.stamp(i, row.TimeValue(r.in.at.Round(c.TimeStep)))
		}
		if !strings.EqualFold(c.Default, "CURRENT_TIMESTAMP") || slices.Contains(columns, i) {
			continue
		}
		stored, err := r.storedFormat(ctx, i)
		if err != nil {
			return nil, nil, err
		}
		if stored.Format == "" || stored.Format == timeformat.SQL {
			continue
		}
		v, err := r.presentAs(stored)
		if err != nil {
			return nil, nil, err
		}
		columns, values = append(columns, i), append(values, r.stamp(i, v))
	}
	return columns, values, nil
}
