package timeformat

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Reader reads the values of a column that has no time type as instants, each by its own form. An
// instant is a whole number of Unix milliseconds. [Reader.Instant] and [Reader.SQL] always agree.
type Reader struct {
	// Scales are the units of numbers, in ascending ranges without gaps. They are nil if the column
	// holds no numbers.
	Scales []Scale
	// Texts means that the column can hold text.
	Texts bool
	// Digits means that the column's default stores Unix times as text, which are read as numbers.
	Digits bool
	// Precision is that of the column's format, to which a write cuts $now.
	Precision time.Duration

	engine row.Engine
}

// Scale is the unit of the numbers from From up to, but without, To.
type Scale struct {
	From, To float64
	epoch    float64 // the number that stands for the beginning of 1970
	millis   float64 // in one unit
}

// Number returns the number that stands for a time, which may be outside the range.
func (s Scale) Number(at time.Time) float64 { return float64(at.UnixMilli())/s.millis + s.epoch }

// ReaderOf returns nil for a column whose type says what instant a value is, or holds none.
func ReaderOf(c row.Column) *Reader {
	t, format := c.Type, Of(c)
	r := &Reader{engine: t.Engine, Precision: time.Millisecond, Texts: t.Engine == row.SQLite || t.Kind == row.Text}
	switch format {
	case Seconds, SQL:
		r.Precision = time.Second
	case Date:
		r.Precision = 24 * time.Hour
	}
	switch {
	case t.Engine == row.SQLite:
		r.Scales = scales(t.Engine, format)
		r.Digits = t.Affinity == row.AffinityText && (format == Seconds || format == Millis)
	case t.Kind == row.Int && t.Bits == 32:
		r.Scales = []Scale{{From: math.Inf(-1), To: math.Inf(1), millis: 1000}}
	case t.Kind == row.Int:
		r.Scales = scales(t.Engine, format)
	case !r.Texts:
		return nil
	}
	return r
}

// scales tells units apart by size. Seconds after the year 2286 are also milliseconds of the 1970s,
// so there the column's format decides. The year 9999 usually means "never", and is always seconds.
func scales(engine row.Engine, format string) []Scale {
	const year2286, year9999, year10000 = 1e10, 253370764800, 253402387200
	all := []Scale{{From: math.Inf(-1), millis: 1}, {From: -year2286, millis: 1000}}
	if engine == row.SQLite { // Julian days of the years 0 to 9999
		all = append(all, Scale{From: 1721060, epoch: 2440587.5, millis: 86400e3}, Scale{From: 5373485, millis: 1000})
	}
	if format != Seconds {
		all = append(all, Scale{From: year2286, millis: 1}, Scale{From: year9999, millis: 1000})
	}
	all = append(all, Scale{From: year10000, millis: 1}, Scale{From: 1e15, millis: 1e-3}, Scale{From: 1e18, To: math.Inf(1), millis: 1e-6})
	for i, next := range all[1:] {
		all[i].To = next.From
	}
	return all
}

// textPattern means the same to Go and PostgreSQL. It captures the year, month, day, hour, minute,
// second and milliseconds, then the offset's sign, its hours, and its minutes in either spelling.
// Go's drivers store the name of the zone after the offset.
const textPattern = `^([0-9]{4})-(0[1-9]|1[0-2])-([0-3][0-9])` +
	`(?:[T ]([01][0-9]|2[0-3]):([0-5][0-9])(?::([0-5][0-9])(?:[.]([0-9]{1,3})[0-9]*)?)?` +
	` *(?:Z|UTC|([+-])([01][0-9])(?::([0-5][0-9])|([0-5][0-9])(?: .*)?)?)?)?$`

var (
	timeText  = regexp.MustCompile("(?s)" + textPattern)
	digitText = regexp.MustCompile(`^[0-9][0-9.]*$`)
)

// Instant returns the instant of a value. ok is false for NULL and for a value that is no time.
func (r *Reader) Instant(v row.Value) (millis float64, ok bool) {
	switch v.Kind() {
	case row.Int:
		return r.ofNumber(float64(v.Int())), true
	case row.Float:
		return r.ofNumber(v.Float()), true
	case row.Text:
		text, _, _ := strings.Cut(v.Text(), "\x00") // SQLite's functions stop there.
		if r.Digits && digitText.MatchString(text) {
			whole, _, _ := strings.Cut(text, ".")
			n, _ := strconv.ParseInt(whole, 10, 64) // Too many digits give the largest number, as in SQLite.
			return r.ofNumber(float64(n)), true
		}
		return ofText(text)
	}
	return 0, false
}

func (r *Reader) ofNumber(n float64) float64 {
	for _, s := range r.Scales {
		if n < s.To {
			return math.Floor(float64((n-s.epoch)*s.millis) + 0.5) // The conversion rules out a fused operation.
		}
	}
	return n
}

func ofText(text string) (millis float64, ok bool) {
	m := timeText.FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	number := func(digits string) int {
		n, _ := strconv.Atoi(digits) // A missing part is zero.
		return n
	}
	at := time.Date(number(m[1]), time.Month(number(m[2])), number(m[3]), number(m[4]), number(m[5]), number(m[6]), 0, time.UTC)
	if at.Year() == 0 || at.Day() != number(m[3]) {
		return 0, false
	}
	offset := number(m[8]+"1") * (number(m[9])*60 + number(m[10]+m[11]))
	return float64(at.UnixMilli() + int64(number((m[7] + "000")[:3])-offset*60000)), true
}
