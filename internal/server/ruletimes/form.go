package ruletimes

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// form is a way to store a time, in the words of a warning. It makes finer distinctions than
// [timeformat.OfValue], which knows only the formats that Tidewire can write.
type form string

const (
	iso      form = "ISO 8601 times"
	zoneless form = "ISO 8601 times without a zone"
	spaced   form = "times with a space after the date"
	offset   form = "times with an offset from UTC"
	date     form = "dates"
	seconds  form = "Unix seconds"
	millis   form = "Unix milliseconds"
	finer    form = "Unix microseconds or nanoseconds"
	julian   form = "Julian day numbers"
	digits   form = "numbers as text"
	unknown  form = "values that are neither ISO 8601 nor Unix times"

	// The following are far from the present, and usually stand for "always" or "never".
	farPast   form = "numbers up to zero"
	farNumber form = "numbers"
	farText   form = "texts with the year 9999"
)

// formats has the format of $now for each form that has one.
var formats = map[form]string{
	iso:      timeformat.ISO,
	zoneless: timeformat.Local,
	spaced:   timeformat.SQL,
	date:     timeformat.Date,
	seconds:  timeformat.Seconds,
	millis:   timeformat.Millis,
}

// fits reports whether SQLite orders values of the form and $now as it would the times. A
// difference in precision alone, such as missing milliseconds, does not count.
func (f form) fits(format string, explicit bool) bool {
	if f == farPast {
		return true
	}
	if format == timeformat.Seconds || format == timeformat.Millis {
		return f == farNumber || formats[f] == format
	}
	if f == date || f == farText { // A date sorts as its midnight among all texts.
		return true
	}
	switch format {
	case timeformat.SQL:
		return f == spaced
	case timeformat.Local:
		return f == zoneless || f == iso
	case timeformat.Date: // A rule that names $now.date means to ignore the time of day.
		return explicit && (f == iso || f == zoneless || f == spaced)
	}
	// A time without a zone is often local, as from a browser's datetime-local input.
	return f == iso
}

// formsOf returns the distinct forms of values that are not NULL. For asText, see
// [timeformat.Comparison].
func formsOf(values []row.Value, asText bool) (forms []form) {
	for _, v := range values {
		switch {
		case v.IsNull():
		case v.Kind() == row.Int:
			forms = append(forms, formOfNumber(float64(v.Int())))
		case v.Kind() == row.Float:
			forms = append(forms, formOfNumber(v.Float()))
		case v.Kind() == row.Text:
			forms = append(forms, formOfText(v.Text(), asText))
		default:
			forms = append(forms, unknown)
		}
	}
	slices.Sort(forms)
	return slices.Compact(forms)
}

// formOfNumber guesses the unit in which a number is a time between about 2000 and 2130.
func formOfNumber(n float64) form {
	isTime := func(perSecond float64) bool { return n >= 1e9*perSecond && n < 5e9*perSecond }
	switch {
	case n <= 0:
		return farPast
	case n >= 2.45e6 && n < 2.5e6:
		return julian
	case isTime(1):
		return seconds
	case isTime(1e3):
		return millis
	case isTime(1e6), isTime(1e9):
		return finer
	}
	return farNumber
}

// timeText captures the year, the separator and the offset. It allows the zone's name after the
// offset, which Go's drivers store.
var timeText = regexp.MustCompile(`^(\d{4})-\d\d-\d\d(?:([T ])\d\d:\d\d[:.\d]*(?: ?(Z|UTC|[+-][:\d]+)(?: .*)?)?)?$`)

var utcZones = []string{"Z", "UTC", "+00", "+0000", "+00:00", "-00:00"}

func formOfText(text string, asText bool) form {
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		if asText {
			return formOfNumber(n)
		}
		return digits
	}
	match := timeText.FindStringSubmatch(text)
	if match == nil {
		return unknown
	}
	year, separator, zone := match[1], match[2], match[3]
	switch {
	case year == "9999":
		return farText
	case separator == "":
		return date
	case zone != "" && !slices.Contains(utcZones, zone):
		return offset
	case separator == " ":
		return spaced
	case zone == "":
		return zoneless
	}
	return iso
}
