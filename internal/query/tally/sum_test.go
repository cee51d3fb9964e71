package tally_test

import (
	"math"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// types are those of a summed column and of its sum.
type types struct{ column, result row.Type }

var (
	integer       = types{row.Type{Kind: row.Int, Bits: 32}, row.Type{Kind: row.Int, Bits: 64}}
	bigint        = types{row.Type{Kind: row.Int, Bits: 64}, row.Type{Kind: row.Numeric}}
	numeric       = types{row.Type{Kind: row.Numeric}, row.Type{Kind: row.Numeric}}
	double        = types{row.Type{Kind: row.Float}, row.Type{Kind: row.Float}}
	sqliteInteger = types{row.SQLiteType("INTEGER", "", false), row.SQLiteType("INTEGER", "", false)}
	sqliteDecimal = types{row.SQLiteType("DECIMAL", "", false), row.SQLiteType("DECIMAL", "", false)}

	null row.Value
	// unknown is the expected result of an operation that is not ok.
	unknown = row.AbsentValue()
)

func num(text string) row.Value {
	v, err := row.ParseText(numeric.column, text)
	if err != nil {
		panic(err)
	}
	return v
}

type sumCase struct {
	name string
	types
	total, v, want row.Value
}

func checkCases(t *testing.T, operation func(column, result row.Type, total, v row.Value) (row.Value, bool), cases []sumCase) {
	t.Helper()
	for _, c := range cases {
		got, ok := operation(c.column, c.result, c.total, c.v)
		if !ok {
			got = unknown
		}
		if got != c.want {
			t.Errorf("%s: got %.40s (%s), want %s (%s)", c.name, got, got.Kind(), c.want, c.want.Kind())
		}
	}
}

func TestAdd(t *testing.T) {
	t.Parallel()
	n := row.IntValue
	checkCases(t, tally.Add, []sumCase{
		{"integers", integer, n(5), n(-7), n(-2)},
		{"the first value", integer, null, n(0), n(0)},
		{"NULL", integer, n(5), null, n(5)},
		{"NULL to no values", integer, null, null, null},
		{"an absent cell", integer, n(5), row.AbsentValue(), unknown},
		{"the first bigint", bigint, null, n(3), num("3")},
		{"beyond 64 bits", bigint, num("9223372036854775807"), n(1), num("9223372036854775808")},
		{"the larger scale", numeric, num("1.5"), num("2.500"), num("4.000")},
		{"a small negative sum", numeric, num("1"), num("-1.003"), num("-0.003")},
		{"zero has no sign", numeric, num("-0.50"), num("0.5"), num("0.00")},
		{"NaN", numeric, num("1"), num("NaN"), num("NaN")},
		{"to NaN", numeric, num("NaN"), num("Infinity"), num("NaN")},
		{"to infinity", numeric, num("-Infinity"), num("1.5"), num("-Infinity")},
		{"equal infinities", numeric, num("Infinity"), num("Infinity"), num("Infinity")},
		{"opposite infinities", numeric, num("Infinity"), num("-Infinity"), num("NaN")},
		{"numeric overflow", numeric, num(strings.Repeat("9", 131072)), num("1"), unknown},
		{"floats", double, row.FloatValue(1), row.FloatValue(2), unknown},
		{"the first float", double, null, row.FloatValue(2), unknown},
		{"SQLite integers", sqliteDecimal, n(1), n(2), n(3)},
		{"SQLite overflow", sqliteInteger, n(math.MaxInt64), n(1), unknown},
		{"SQLite real", sqliteInteger, n(1), row.FloatValue(2.5), unknown},
		{"SQLite real total", sqliteDecimal, row.FloatValue(2), n(1), unknown},
		{"SQLite text", sqliteInteger, n(1), row.TextValue("a"), unknown},
	})
}

func TestSubtract(t *testing.T) {
	t.Parallel()
	n := row.IntValue
	checkCases(t, tally.Subtract, []sumCase{
		{"integers", integer, n(5), n(7), n(-2)},
		{"NULL", integer, n(5), null, n(5)},
		{"zero or NULL", integer, n(5), n(5), unknown},
		{"from no values", integer, null, n(5), unknown},
		{"the smallest bigint", bigint, num("2"), n(math.MinInt64), num("9223372036854775810")},
		{"a smaller scale", numeric, num("3.50"), num("1.5"), num("2.00")},
		{"the last digit proves the scale", numeric, num("3.75"), num("1.50"), num("2.25")},
		{"the scale may shrink", numeric, num("3.75"), num("1.25"), unknown},
		{"whole numerics", numeric, num("30"), num("10"), num("20")},
		{"from NaN", numeric, num("NaN"), num("1"), num("NaN")},
		{"from infinity", numeric, num("Infinity"), num("1.0"), num("Infinity")},
		{"NaN", numeric, num("NaN"), num("NaN"), unknown},
		{"infinity", numeric, num("Infinity"), num("Infinity"), unknown},
		{"floats", double, row.FloatValue(3), row.FloatValue(2), unknown},
		{"SQLite overflow", sqliteInteger, n(math.MinInt64), n(1), unknown},
		{"SQLite real total", sqliteInteger, row.FloatValue(3.5), n(1), unknown},
	})
}
