// Package tally maintains SQL aggregates by differences, without the rows that they summarize.
//
// # Exactness
//
// A result equals the database's to the digit, including the trailing zeros of a numeric. Where
// that cannot be guaranteed, the operation reports so, and the caller asks the database. Sums of
// floating-point numbers depend on the order of their terms, so they are never computed here.
package tally

import "github.com/tidewire/tidewire/internal/db/row"

// Add returns total + v. column is the type of the summed column, and result that of the sum. A
// NULL v changes nothing, and a NULL total is the sum of no values. ok is false when only the
// database can give the result to the digit.
//
// For an update, add the new value before subtracting the old one: the sum of a single value then
// does not pass through the empty set, which [Subtract] cannot recognize.
func Add(column, result row.Type, total, v row.Value) (sum row.Value, ok bool) {
	if v.IsNull() {
		return total, true
	}
	x, y, ok := operands(column, total, v)
	if !ok {
		return row.Value{}, false
	}
	return x.plus(y).value(result)
}

// Subtract returns total - v, where v is one of the values that total is the sum of. The other
// parameters and ok are as for [Add].
//
// The total alone does not say which values remain, so ok is also false in these cases:
//   - The difference is zero, which would be NULL if no value remained.
//   - v is NaN or infinite, and may have been the only such value.
//   - v may have been the only value with the largest scale. For example, 3.50 - 1.50 is 2.00 if
//     2.00 remains, but 2 if 2 remains.
func Subtract(column, result row.Type, total, v row.Value) (sum row.Value, ok bool) {
	if v.IsNull() {
		return total, true
	}
	x, y, ok := operands(column, total, v)
	if !ok || total.IsNull() || y.class != finite {
		return row.Value{}, false
	}
	if x.class != finite {
		return total, true
	}
	difference := x.plus(y.negated())
	keepsScale := y.scale < x.scale || y.scale == x.scale && difference.needsScale()
	if difference.isZero() || !keepsScale {
		return row.Value{}, false
	}
	return difference.value(result)
}

// operands converts a total and a value of the column, if the database adds them exactly.
//
// Any column of SQLite may hold reals and texts. Its sum is an integer only while all the values
// count as integers, so the kinds of the two values decide, whatever the column's declared type.
func operands(column row.Type, total, v row.Value) (x, y decimal, ok bool) {
	if column.Kind == row.Float {
		return decimal{}, decimal{}, false
	}
	if total.IsNull() {
		total = row.IntValue(0)
	}
	x, totalExact := decimalOf(total)
	y, valueExact := decimalOf(v)
	return x, y, totalExact && valueExact
}
