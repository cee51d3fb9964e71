package row

import (
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// ParseText parses a value in PostgreSQL's text format (DateStyle ISO, bytea_output hex). Literals
// and parameters have this format too. A timestamp with time zone must name its zone, and one
// without must not: otherwise its meaning would depend on the session. Words such as now are
// refused.
func ParseText(t Type, s string) (Value, error) {
	v, ok := parseText(t, s)
	if !ok && t.Engine == MySQL {
		v, ok = parseLax(t, s)
	}
	if !ok {
		return Value{}, fmt.Errorf("%w %s: %q%s", ErrSyntax, t.label(), clip(s), zoneAdvice(t, s))
	}
	return v, nil
}

// parseLax reads the values that only the columns of MySQL can hold.
func parseLax(t Type, s string) (Value, bool) {
	switch t.Kind {
	case Bool:
		n, ok := parseText(Type{Kind: Int}, s)
		return NumericBoolValue(n.Int()), ok
	case Date, TimestampTZ:
		return parsePartialDate(t, s)
	case Enum: // A lax session stores an unknown label as the empty one, which precedes all others.
		v, _ := EnumValue(t, s)
		return v, s == ""
	}
	return Value{}, false
}

// zoneAdvice returns the end of the error for a time with a zone, such as JavaScript's Date, in
// place of PostgreSQL's timestamp. It is empty for any other error. The times of MySQL and SQLite
// have other types.
func zoneAdvice(t Type, s string) string {
	if t.Kind != Timestamp || t.Name != zonelessName {
		return ""
	}
	if _, hasZone := parseTimestamp(s, TimestampTZ); !hasZone {
		return ""
	}
	return "; leave out the zone, or set postgres.timestamps to utc if such columns hold UTC"
}

func clip(s string) string {
	if len(s) > 64 {
		return s[:64] + "…"
	}
	return s
}

func parseText(t Type, s string) (Value, bool) {
	switch t.Kind {
	case Bool:
		switch s {
		case "t", "true":
			return BoolValue(true), true
		case "f", "false":
			return BoolValue(false), true
		}
	case Int:
		bits := int(t.Bits)
		if bits == 0 {
			bits = 64
		}
		i, err := strconv.ParseInt(s, 10, bits)
		return IntValue(i), err == nil && s[0] != '+'
	case Float:
		return parseFloat(s, t.Bits)
	case Numeric:
		return parseNumeric(s)
	case Text:
		if t.Name == "name" {
			s = shorten(s)
		}
		return TextValue(s), true
	case UUID:
		return parseUUID(s)
	case Timestamp, TimestampTZ:
		if t.Zoneless() {
			return parseInZone(s, t.Zone)
		}
		return parseTimestamp(s, t.Kind)
	case Date:
		return parseDate(s)
	case Bytes:
		if h, found := strings.CutPrefix(s, `\x`); found {
			b, err := hex.DecodeString(h)
			return Value{kind: Bytes, s: string(b)}, err == nil
		}
	case Enum:
		return EnumValue(t, s)
	case JSON:
		return JSONValue(s), true
	case Array:
		return ArrayValue(s), true
	case Opaque:
		return OpaqueValue(s), true
	}
	return Value{}, false
}

// shorten cuts a text to 63 bytes, between characters, as PostgreSQL does with names.
func shorten(s string) string {
	const most = 63
	if len(s) <= most {
		return s
	}
	end := most
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

func parseFloat(s string, bits uint8) (Value, bool) {
	switch s {
	case "NaN":
		return FloatValue(math.NaN()), true
	case "Infinity":
		return FloatValue(math.Inf(1)), true
	case "-Infinity":
		return FloatValue(math.Inf(-1)), true
	}
	if strings.Trim(s, "0123456789.eE+-") != "" {
		return Value{}, false // PostgreSQL writes no hexadecimal numbers, underscores or other words
	}
	if bits != 32 {
		bits = 64
	}
	f, err := strconv.ParseFloat(s, int(bits))
	return FloatValue(f), err == nil
}

// maxExponent bounds the exponent of a decimal, which is written out as zeros.
const maxExponent = 1000

// parseNumeric parses a decimal. It writes an exponent out, and keeps PostgreSQL's output as it is.
func parseNumeric(s string) (Value, bool) {
	switch s {
	case "NaN", "Infinity", "-Infinity":
		return Value{kind: Numeric, s: s}, true
	}
	rest := strings.TrimPrefix(s, "-")
	mantissa, exponent, hasExponent := strings.Cut(strings.ToLower(rest), "e")
	whole, frac, _ := strings.Cut(mantissa, ".")
	if whole+frac == "" || !digits(whole) || !digits(frac) {
		return Value{}, false
	}
	if !hasExponent {
		if whole == "" || strings.HasSuffix(mantissa, ".") {
			return Value{kind: Numeric, s: plainDecimal(s[:len(s)-len(rest)], whole, frac)}, true
		}
		return Value{kind: Numeric, s: s}, true
	}
	e, err := strconv.Atoi(exponent)
	if err != nil || e > maxExponent || e < -maxExponent {
		return Value{}, false
	}
	if e >= 0 {
		frac += strings.Repeat("0", max(0, e-len(frac)))
		whole, frac = whole+frac[:e], frac[e:]
	} else {
		whole = strings.Repeat("0", max(0, -e-len(whole))) + whole
		whole, frac = whole[:len(whole)+e], whole[len(whole)+e:]+frac
	}
	return Value{kind: Numeric, s: plainDecimal(s[:len(s)-len(rest)], whole, frac)}, true
}

func plainDecimal(sign, whole, frac string) string {
	whole = strings.TrimLeft(whole, "0")
	if whole == "" {
		whole = "0"
	}
	if frac != "" {
		frac = "." + frac
	}
	return sign + whole + frac
}

func digits(s string) bool { return strings.Trim(s, "0123456789") == "" }

func parseUUID(s string) (Value, bool) {
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return Value{}, false
	}
	var u [16]byte
	if _, err := hex.Decode(u[:], []byte(s[:8]+s[9:13]+s[14:18]+s[19:23]+s[24:])); err != nil {
		return Value{}, false
	}
	return UUIDValue(u), true
}

// AppendText appends a value as PostgreSQL writes it. Timestamps with time zone are in UTC. The
// value must not be NULL.
func AppendText(dst []byte, v Value) []byte {
	if v.IsPartialDate() {
		return append(dst, v.s...)
	}
	switch v.kind {
	case Bool:
		if v.n > 1 {
			return strconv.AppendInt(dst, v.Int(), 10)
		}
		return strconv.AppendBool(dst, v.n != 0)
	case Int:
		return strconv.AppendInt(dst, int64(v.n), 10)
	case Float:
		switch f := v.Float(); {
		case f != f:
			return append(dst, "NaN"...)
		case math.IsInf(f, 0):
			return append(dst, decimalText(v)...)
		default:
			return strconv.AppendFloat(dst, f, 'g', -1, 64)
		}
	case UUID:
		for i := range len(v.s) {
			if i == 4 || i == 6 || i == 8 || i == 10 {
				dst = append(dst, '-')
			}
			dst = append(dst, hexDigits[v.s[i]>>4], hexDigits[v.s[i]&15])
		}
		return dst
	case Bytes:
		return hex.AppendEncode(append(dst, `\x`...), []byte(v.s))
	case Timestamp:
		return appendTime(dst, int64(v.n), ' ', "")
	case TimestampTZ:
		return appendTime(dst, int64(v.n), ' ', "+00")
	case Date:
		return appendDate(dst, int64(v.n))
	}
	return append(dst, v.s...)
}

const hexDigits = "0123456789abcdef"

// Valid reports whether a text is UTF-8 without NUL bytes. PostgreSQL stores no other text.
func Valid(s string) bool { return utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 }
