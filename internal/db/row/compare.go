package row

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Ordered returns nil if this package can order values of the type. Otherwise its error wraps
// [ErrNotComparable] and says why.
func (t Type) Ordered() error {
	switch t.Kind {
	case JSON, Array, Opaque:
		if t.Engine != SQLite {
			return fmt.Errorf("%w: only the database compares values of type %s", ErrNotComparable, t.label())
		}
	}
	if !t.Collation.Ordered() {
		return fmt.Errorf("%w: the order of collation %s is known to the database alone", ErrNotComparable, t.Collation)
	}
	return nil
}

// Equatable returns nil if this package can decide whether values of the type are equal. Otherwise
// its error wraps [ErrNotComparable].
func (t Type) Equatable() error {
	if t.Collation == Locale {
		return nil
	}
	return t.Ordered()
}

// InBytes returns the type under COLLATE "C" of PostgreSQL or COLLATE BINARY of SQLite. The padding
// of char(n) is ignored even then.
func (t Type) InBytes() Type {
	t.Collation = C
	if t.Engine == PostgreSQL && t.Kind == Text && t.Name == "character" {
		t.Collation = RTrim
	}
	return t
}

func (t Type) label() string {
	if t.Name != "" {
		return t.Name
	}
	return t.Kind.String()
}

func wrap(column string, err error) error { return fmt.Errorf("column %s: %w", column, err) }

// class orders values of different kinds. All numbers are one class. In SQLite, texts come before
// blobs.
func (k Kind) class() int {
	if k == Float || k == Numeric {
		return int(Int)
	}
	return int(k)
}

// Compare returns -1, 0 or 1 for two values of one column. NULL comes before everything; queries
// handle NULL before they compare. Numbers of different kinds are compared exactly.
func Compare(a, b Value, c Collation) int {
	if a.kind != b.kind {
		if a.kind.class() != b.kind.class() {
			return cmp.Compare(a.kind.class(), b.kind.class())
		}
		return compareNumbers(a, b)
	}
	switch a.kind {
	case Bool, Enum, Int, Timestamp:
		return cmp.Compare(int64(a.n), int64(b.n))
	case TimestampTZ, Date: // Only a partial date has a text.
		return cmp.Or(cmp.Compare(int64(a.n), int64(b.n)), strings.Compare(a.s, b.s))
	case Float:
		return compareFloats(a.Float(), b.Float())
	case Numeric:
		return compareDecimals(a.s, b.s)
	case Text:
		return compareText(a.s, b.s, c)
	}
	return strings.Compare(a.s, b.s)
}

// compareFloats takes NaN for equal to itself and greater than all numbers, as PostgreSQL does.
func compareFloats(a, b float64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	case a == b:
		return 0
	}
	return cmp.Compare(bit(a != a), bit(b != b))
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func compareNumbers(a, b Value) int {
	switch {
	case a.kind == Int && b.kind == Float:
		return compareIntFloat(int64(a.n), b.Float())
	case a.kind == Float && b.kind == Int:
		return -compareIntFloat(int64(b.n), a.Float())
	}
	var buf [24]byte
	switch {
	case a.kind == Int:
		return compareDecimals(string(strconv.AppendInt(buf[:0], int64(a.n), 10)), decimalText(b))
	case b.kind == Int:
		return compareDecimals(decimalText(a), string(strconv.AppendInt(buf[:0], int64(b.n), 10)))
	}
	return compareDecimals(decimalText(a), decimalText(b))
}

func compareIntFloat(i int64, f float64) int {
	switch {
	case f != f, f >= 1<<63:
		return -1
	case f < -1<<63:
		return 1
	}
	whole := int64(f) // towards zero
	if c := cmp.Compare(i, whole); c != 0 {
		return c
	}
	return compareFloats(0, f-float64(whole))
}

func decimalText(v Value) string {
	if v.kind != Float {
		return v.s
	}
	switch f := v.Float(); {
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	default:
		return strconv.FormatFloat(f, 'f', 1074, 64) // every digit
	}
}

func compareText(a, b string, c Collation) int {
	switch c {
	case NoCase:
		return compareNoCase(a, b)
	case RTrim:
		return strings.Compare(strings.TrimRight(a, " "), strings.TrimRight(b, " "))
	}
	return strings.Compare(a, b)
}

// compareNoCase compares as SQLite's NOCASE does: up to a NUL byte, and then by length.
func compareNoCase(a, b string) int {
	for i := range min(len(a), len(b)) {
		x, y := lower(a[i]), lower(b[i])
		if x != y {
			return cmp.Compare(x, y)
		}
		if x == 0 {
			break
		}
	}
	return cmp.Compare(len(a), len(b))
}

func lower(b byte) byte {
	if b-'A' < 26 {
		b += 'a' - 'A'
	}
	return b
}

// decimal is a parsed decimal number: its digits without leading and trailing zeros, and the place
// of the point.
type decimal struct {
	class       int8 // -2 -Infinity, -1 negative, 0 zero, 1 positive, 2 Infinity, 3 NaN
	whole, frac string
}

func parseDecimal(s string) decimal {
	d := decimal{class: 1}
	switch s {
	case "NaN":
		return decimal{class: 3}
	case "Infinity":
		return decimal{class: 2}
	case "-Infinity":
		return decimal{class: -2}
	}
	if s != "" && s[0] == '-' {
		d.class, s = -1, s[1:]
	}
	d.whole, d.frac, _ = strings.Cut(s, ".")
	d.whole = strings.TrimLeft(d.whole, "0")
	d.frac = strings.TrimRight(d.frac, "0")
	if d.whole == "" && d.frac == "" {
		d.class = 0
	}
	return d
}

// compareDecimals compares decimal texts in the form in which PostgreSQL writes numeric. It
// allocates nothing.
func compareDecimals(a, b string) int {
	if a == b {
		return 0
	}
	x, y := parseDecimal(a), parseDecimal(b)
	if x.class != y.class {
		return cmp.Compare(x.class, y.class)
	}
	if x.class != 1 && x.class != -1 {
		return 0
	}
	c := cmp.Compare(len(x.whole), len(y.whole))
	if c == 0 {
		c = strings.Compare(x.whole, y.whole)
	}
	if c == 0 {
		c = strings.Compare(x.frac, y.frac)
	}
	return c * int(x.class)
}

// Canonical returns one value for all values that are equal to v under the collation. For two
// values of a column, Compare is 0 exactly when their canonical values are ==. Whole numbers become
// Int, other decimals lose trailing zeros, and text is folded.
func Canonical(v Value, c Collation) Value {
	switch v.kind {
	case Float:
		f := v.Float()
		if f == math.Trunc(f) && f >= -1<<63 && f < 1<<63 {
			return IntValue(int64(f))
		}
	case Numeric:
		return canonicalDecimal(v)
	case Text:
		switch c {
		case NoCase:
			v.s = foldNoCase(v.s)
		case RTrim:
			v.s = strings.TrimRight(v.s, " ")
		}
	case Enum:
		v.s = "" // the position identifies the label
	}
	return v
}

func canonicalDecimal(v Value) Value {
	d := parseDecimal(v.s)
	if d.class != 1 && d.class != -1 {
		if d.class == 0 {
			return IntValue(0)
		}
		return v
	}
	sign := ""
	if d.class < 0 {
		sign = "-"
	}
	if d.frac == "" {
		if i, err := strconv.ParseInt(sign+d.whole, 10, 64); err == nil {
			return IntValue(i)
		}
		return Value{kind: Numeric, s: sign + d.whole}
	}
	if n := len(sign) + max(len(d.whole), 1) + 1 + len(d.frac); n == len(v.s) {
		return v
	}
	if d.whole == "" {
		d.whole = "0"
	}
	return Value{kind: Numeric, s: sign + d.whole + "." + d.frac}
}

func foldNoCase(s string) string {
	i := strings.IndexFunc(s, func(r rune) bool { return r == 0 || r >= 'A' && r <= 'Z' })
	if i < 0 {
		return s
	}
	b := []byte(s)
	for i := range b {
		if b[i] == 0 { // behind a NUL byte only the length counts
			clear(b[i:])
			break
		}
		b[i] = lower(b[i])
	}
	return string(b)
}
