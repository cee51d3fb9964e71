package tally

import (
	"math/big"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// maxWholeDigits is the number of digits that a PostgreSQL numeric can have before its point.
const maxWholeDigits = 131072

// class distinguishes ordinary numbers from the special values of a PostgreSQL numeric.
type class uint8

const (
	finite class = iota
	positiveInfinity
	negativeInfinity
	notANumber
)

var specialTexts = [...]string{positiveInfinity: "Infinity", negativeInfinity: "-Infinity", notANumber: "NaN"}

// decimal is an immutable exact number. A finite one is units / 10^scale, and is displayed with
// scale digits after the point. The other classes have no units.
type decimal struct {
	class class
	units *big.Int
	scale int
}

// decimalOf converts an integer or a numeric. ok is false for any other value.
func decimalOf(v row.Value) (d decimal, ok bool) {
	if v.Kind() == row.Int {
		return decimal{units: big.NewInt(v.Int())}, true
	}
	if v.Kind() != row.Numeric {
		return decimal{}, false
	}
	for c := positiveInfinity; c <= notANumber; c++ {
		if v.Text() == specialTexts[c] {
			return decimal{class: c}, true
		}
	}
	whole, fraction, _ := strings.Cut(v.Text(), ".")
	units, ok := new(big.Int).SetString(whole+fraction, 10)
	return decimal{units: units, scale: len(fraction)}, ok
}

// plus adds as PostgreSQL does: the sum has the larger scale, and opposite infinities give NaN.
func (d decimal) plus(other decimal) decimal {
	switch {
	case d.class == finite && other.class == finite:
		scale := max(d.scale, other.scale)
		return decimal{units: new(big.Int).Add(d.unitsAt(scale), other.unitsAt(scale)), scale: scale}
	case d.class == finite:
		return other
	case other.class == finite || other.class == d.class:
		return d
	}
	return decimal{class: notANumber}
}

// unitsAt returns the units of a finite number at a scale that is not smaller than its own.
func (d decimal) unitsAt(scale int) *big.Int {
	if scale == d.scale {
		return d.units
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale-d.scale)), nil)
	return factor.Mul(factor, d.units)
}

// negated returns the opposite of a finite number.
func (d decimal) negated() decimal {
	return decimal{units: new(big.Int).Neg(d.units), scale: d.scale}
}

func (d decimal) isZero() bool { return d.class == finite && d.units.Sign() == 0 }

// needsScale reports whether a finite number cannot be written with a smaller scale.
func (d decimal) needsScale() bool {
	return d.scale == 0 || new(big.Int).Rem(d.units, big.NewInt(10)).Sign() != 0
}

// value converts the number to the type of a sum. ok is false if it overflows that type.
func (d decimal) value(result row.Type) (v row.Value, ok bool) {
	if result.Kind != row.Numeric {
		if d.class != finite || d.scale != 0 || !d.units.IsInt64() {
			return row.Value{}, false
		}
		return row.IntValue(d.units.Int64()), true
	}
	text := d.text()
	whole, _, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	if len(whole) > maxWholeDigits {
		return row.Value{}, false
	}
	v, err := row.ParseText(result, text)
	return v, err == nil
}

// text writes the number as PostgreSQL does.
func (d decimal) text() string {
	if d.class != finite {
		return specialTexts[d.class]
	}
	digits := new(big.Int).Abs(d.units).String()
	if d.scale > 0 {
		digits = strings.Repeat("0", max(0, d.scale+1-len(digits))) + digits
		point := len(digits) - d.scale
		digits = digits[:point] + "." + digits[point:]
	}
	if d.units.Sign() < 0 {
		return "-" + digits
	}
	return digits
}
