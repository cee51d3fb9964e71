// Package walltime converts between instants and the times that a clock in some zone shows, which
// are what a column without a time zone stores. A wall time is a [time.Time] whose date and time in
// UTC are those that the clock shows.
//
// # Summer time
//
// A later wall time is always a later instant, so that memory and the database order rows alike.
// When the clock goes back, a repeated wall time means its first occurrence, as in PHP, Python and
// JavaScript. When the clock goes forward, each skipped second gets one of the last microseconds
// before the change. In Berlin, the skipped 02:59:59 is thus the instant of 01:59:59.999999.
//
// # Extreme years
//
// Times outside the years 1001 to 9998 are not shifted, because applications use the ends of the
// range for "always" and "never", and a shift would leave the range.
package walltime

import "time"

// Instant returns the instant at which a zone's clock shows a wall time.
func Instant(wall time.Time, zone *time.Location) time.Time {
	if isExtreme(wall) {
		return wall
	}
	const day = 24 * time.Hour
	before := offsetAt(wall.Add(-day), zone)
	after := offsetAt(wall.Add(day), zone)
	for _, offset := range []time.Duration{before, after} {
		if at := wall.Add(-offset); offsetAt(at, zone) == offset {
			return at
		}
	}
	change, _ := wall.Add(-before).In(zone).ZoneBounds()
	secondsLeft := change.Add(after).Sub(wall.Truncate(time.Second)) / time.Second
	return change.Add(-secondsLeft * time.Microsecond)
}

// Of returns the wall time of an instant in a zone. It reverses [Instant].
func Of(at time.Time, zone *time.Location) time.Time {
	if isExtreme(at.UTC()) {
		return at.UTC()
	}
	offset := offsetAt(at, zone)
	if _, change := at.In(zone).ZoneBounds(); !change.IsZero() && change.Sub(at) < time.Second {
		after := offsetAt(change, zone)
		left := change.Sub(at) / time.Microsecond * time.Second
		if left <= after-offset {
			return change.UTC().Add(after - left)
		}
	}
	return at.UTC().Add(offset)
}

// ForComparison returns an instant whose wall time compares with other wall times as at does with
// their instants. That is at itself, unless the clock is repeating an hour: at is then after all
// wall times of that hour.
func ForComparison(at time.Time, zone *time.Location) time.Time {
	change, _ := at.In(zone).ZoneBounds()
	if change.IsZero() || isExtreme(at.UTC()) {
		return at
	}
	last := change.Add(-time.Microsecond)
	if at.Sub(change) < offsetAt(last, zone)-offsetAt(at, zone) {
		return last
	}
	return at
}

func offsetAt(at time.Time, zone *time.Location) time.Duration {
	_, seconds := at.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

func isExtreme(t time.Time) bool { return t.Year() <= 1000 || t.Year() >= 9999 }
