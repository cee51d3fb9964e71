package row

import (
	"regexp"
	"strings"
)

// MySQL can store dates whose year, month or day is zero, such as 1998-06-00 for some day in June.
// Such a value keeps its text. Its number is that of the last real day or microsecond before it,
// and its text breaks the tie, so it sorts as in the database: after May 31, and before June 1.

var partialDate = regexp.MustCompile(
	`^(\d{4})-(0\d|1[0-2])-([0-2]\d|3[01])(?:[ T]((?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d)(\.\d{1,6})?)?$`)

// IsPartialDate reports whether the value is a date or a time of MySQL with a zero in its date.
func (v Value) IsPartialDate() bool { return v.s != "" && (v.kind == Date || v.kind == TimestampTZ) }

// parsePartialDate reads such a value. One that has only zeros is before all others.
func parsePartialDate(t Type, s string) (Value, bool) {
	parts := partialDate.FindStringSubmatch(s)
	if parts == nil || (parts[4] == "") != (t.Kind == Date) {
		return Value{}, false
	}
	if strings.Trim(s, "0-:. T") == "" {
		return parseText(t, "-infinity")
	}
	year, month, day := parts[1], parts[2], parts[3]
	var next string
	switch {
	case year == "0000":
		next = "0001-01-01"
	case month == "00":
		next = year + "-01-01"
	case day == "00":
		next = year + "-" + month + "-01"
	default:
		return Value{}, false
	}
	v, ok := parseText(t, next)
	v.n--
	v.s = year + "-" + month + "-" + day
	if t.Kind != Date {
		v.s += "T" + parts[4] + strings.TrimSuffix(strings.TrimRight(parts[5], "0"), ".")
	}
	return v, ok
}
