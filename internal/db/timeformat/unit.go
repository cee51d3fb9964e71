package timeformat

import (
	"context"
	"fmt"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// searchedRows is how many rows [Unit] searches for a time. A column such as deleted_at has few.
const searchedRows = 100_000

// NeedsUnit reports whether only its rows can tell if a column counts seconds or milliseconds.
func NeedsUnit(c row.Column) bool {
	if OfDefault(c) != "" {
		return false
	}
	return Of(c) == Millis || c.Type.Engine != row.SQLite && isFractional(c.Type)
}

func isFractional(t row.Type) bool { return t.Kind == row.Float || t.Kind == row.Numeric }

// Unit returns [Seconds] or [Millis], whichever is commoner among the newest times of a column of
// numbers. It returns "" if the column has neither.
func Unit(ctx context.Context, db Selector, t *row.Table, c row.Column) (string, error) {
	sql := fmt.Sprintf("SELECT v FROM (%s) AS newest WHERE v >= %d LIMIT %d",
		newestSQL(t, c, searchedRows), int64(leastSeconds), sampledRows)
	rows, err := db.Select(ctx, feed.Select{Table: valuesOf(t, c), SQL: sql})
	units := map[string]int{}
	for _, r := range rows {
		if number, err := strconv.ParseFloat(r[0].String(), 64); err == nil {
			units[unitOf(number)]++
		}
	}
	return mostFrequent(units), err
}

// These bound the numbers that count as times in a unit. Seconds and milliseconds begin in 1973.
const (
	leastSeconds = 1e8
	leastMillis  = 1e11
	leastMicros  = 1e15
)

// unitOf returns "" for a number that is no time, or one in a unit that $now does not have.
func unitOf(number float64) string {
	switch {
	case number < leastSeconds, number >= leastMicros:
		return ""
	case number < leastMillis:
		return Seconds
	}
	return Millis
}

// UnknownUnit says why the present time cannot be stored in a column for which [Unit] finds none.
func UnknownUnit(t *row.Table, c row.Column) string {
	return fmt.Sprintf("neither a row nor the default shows whether %s.%s counts seconds or milliseconds",
		t.Table, c.Name)
}
