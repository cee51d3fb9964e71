// Package timeformat chooses how $now is represented in a column.
package timeformat

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// The formats of the current time, all in UTC. The JavaScript client predicts the same values.
const (
	Auto    = "$now"       // chosen by the column; for clients and in SQL, the same as ISO
	ISO     = "$now.iso"   // 2026-12-23T15:50:00.000Z
	Seconds = "$now.s"     // Unix seconds
	Millis  = "$now.ms"    // Unix milliseconds
	Date    = "$now.date"  // 2026-12-23
	Local   = "$now.local" // 2026-12-23T15:50:00.000
	SQL     = "$now.sql"   // 2026-12-23 15:50:00, as SQLite's CURRENT_TIMESTAMP
)

// All lists the formats.
var All = []string{Auto, ISO, Seconds, Millis, Date, Local, SQL}

// IsNow reports whether a parameter name, without its $, stands for the current time.
func IsNow(name string) bool { return slices.Contains(All, "$"+name) }

// timeDefaults recognize column defaults, in lower case and without spaces. The first match wins.
var timeDefaults = []struct {
	pattern *regexp.Regexp
	format  string
}{
	{regexp.MustCompile(`(epoch|'%s').*\*\(*1000(\D|$)|\b1000(\.0)?\*.*(epoch|'%s')`), Millis},
	{regexp.MustCompile(`julianday.*\*86400(000|(\.0)?\)*\*1000)(\D|$)`), Millis},
	{regexp.MustCompile(`^\(*(current_timestamp|datetime\(|strftime\('%y-%m-%d%h)`), SQL},
	{regexp.MustCompile(`^\(*(current_date|date\()`), Date},
	{regexp.MustCompile(`^\(*strftime\('(%y-%m-%d|%f)t[^']*z'`), ISO},
	{regexp.MustCompile(`^\(*strftime\('(%y-%m-%d|%f)t`), Local},
	{regexp.MustCompile(`^[^*|]*(epoch|'%s')[^*|]*$|julianday.*\*86400([^*\d][^*]*)?$`), Seconds},
}

// OfDefault returns the time format of a column's default, or "" if it shows none.
func OfDefault(c row.Column) string {
	if c.Type.Engine != row.SQLite && c.Type.Kind != row.Int && !isFractional(c.Type) {
		return ""
	}
	text := strings.ToLower(strings.Join(strings.Fields(c.Default), ""))
	for _, d := range timeDefaults {
		if d.pattern.MatchString(text) {
			return d.format
		}
	}
	return ""
}

var storedTime = regexp.MustCompile(`^\d{4}-\d\d-\d\d([T ]|$)`)

// textFormats has the formats of texts by the character after the date.
var textFormats = map[string]string{"T": ISO, " ": SQL, "": Date}

// OfValue returns the format of a time that SQLite stores, or "" if the value does not look like
// one. Any ISO 8601 time is [ISO].
func OfValue(v row.Value) string {
	switch {
	case v.Kind() == row.Int:
		return unitOf(float64(v.Int()))
	case v.Kind() == row.Text:
		if m := storedTime.FindStringSubmatch(v.Text()); m != nil {
			return textFormats[m[1]]
		}
	}
	return ""
}

// Of returns the format that $now has in a column: that of its default, or else of its type.
// If the column [NeedsUnit], that is a guess, which a mutation does not store.
func Of(c row.Column) string {
	if format := OfDefault(c); format != "" {
		return format
	}
	t, declared := c.Type, ""
	if t.Engine == row.SQLite {
		declared = strings.ToUpper(t.Name)
	}
	switch {
	case t.Kind == row.Int && t.Bits == 32: // milliseconds do not fit
		return Seconds
	case t.Kind == row.Int:
		return Millis
	case t.Kind == row.Date, declared == "DATE":
		return Date
	case t.Kind == row.Timestamp:
		return Local
	case strings.Contains(declared, "DATETIME"), strings.Contains(declared, "TIMESTAMP"):
		return SQL
	}
	return Auto
}

// JSON returns a time as JSON.
func JSON(format string, at time.Time) (json.RawMessage, error) {
	layout := "2006-01-02T15:04:05.000Z"
	switch format {
	case Seconds:
		return json.Marshal(at.Unix())
	case Millis:
		return json.Marshal(at.UnixMilli())
	case Date:
		layout = time.DateOnly
	case SQL:
		layout = time.DateTime
	case Local:
		layout = strings.TrimSuffix(layout, "Z")
	}
	return json.Marshal(at.UTC().Format(layout))
}
