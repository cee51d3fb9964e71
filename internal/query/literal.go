package query

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// arg compiles a literal or a parameter that is compared with a column of the type.
func (c *compiler) arg(o syntax.Operand, t row.Type) arg {
	if o.Kind == syntax.IsParam {
		return c.param(o, t, false)
	}
	if o.Kind == syntax.IsClock || o.Kind == syntax.IsArray {
		c.fail(o.Pos, "$now is compared with a column by =, < or >, and an ARRAY by ANY, @>, <@ or &&")
	}
	v, err := literal(o, t)
	if err != nil {
		c.fail(o.Pos, "%v", err)
	}
	return arg{value: v, typ: t}
}

func literal(o syntax.Operand, t row.Type) (row.Value, error) {
	if o.Kind == syntax.IsNull {
		return row.Value{}, nil
	}
	if (o.Kind == syntax.IsString || o.Kind == syntax.IsTyped) && !row.Valid(o.Text) {
		return row.Value{}, fmt.Errorf("not UTF-8")
	}
	if isDynamic(t) {
		return sqliteLiteral(o, t)
	}
	mismatch := fmt.Errorf("a column of type %s cannot be compared with this literal", t.Kind)
	switch o.Kind {
	case syntax.IsTrue, syntax.IsFalse:
		if t.Kind != row.Bool {
			return row.Value{}, mismatch
		}
		return row.BoolValue(o.Kind == syntax.IsTrue), nil
	case syntax.IsNumber:
		switch t.Kind {
		case row.Int: // the database compares an integer with a decimal as decimals
			if v, err := row.ParseText(row.Type{Kind: row.Int}, o.Text); err == nil {
				return v, nil
			}
			return row.ParseText(row.Type{Kind: row.Numeric}, o.Text)
		case row.Bool:
			if sqldialect.Of(t.Engine).NumericBooleans {
				return row.ParseText(t, o.Text)
			}
		case row.Float:
			return row.ParseText(row.Type{Kind: row.Float}, o.Text)
		case row.Numeric:
			return row.ParseText(t, o.Text)
		}
		return row.Value{}, mismatch
	case syntax.IsTyped:
		return typedLiteral(o, t, mismatch)
	}
	return row.ParseText(wide(t), o.Text)
}

// wide returns the type of a literal or parameter that is compared with a column of the type. It
// may exceed the integers of the column, but next to a real column it is real.
func wide(t row.Type) row.Type {
	if t.Kind == row.Int {
		t.Bits = 64
	}
	return t
}

func typedLiteral(o syntax.Operand, t row.Type, mismatch error) (row.Value, error) {
	kind := syntax.KindOf(o.Type)
	switch {
	case kind == t.Kind, kind == row.Int && (t.Kind == row.Numeric || t.Kind == row.Float), kind == row.Numeric && t.Kind == row.Float, kind == row.Numeric && t.Kind == row.Int:
	case t.Zoneless() && (kind == row.Date || kind == row.Timestamp):
		return row.ParseText(t, o.Text)
	case kind == row.Date && t.Kind == row.Timestamp:
		v, err := row.ParseText(row.Type{Kind: row.Date}, o.Text)
		if err != nil || v.Int() == row.Infinity || v.Int() == row.NegInfinity {
			return row.TimestampValue(v.Int()), err
		}
		date, bc := strings.CutSuffix(v.String(), " BC")
		return row.ParseText(t, date+" 00:00:00"+strings.Repeat(" BC", bit(bc)))
	default:
		return row.Value{}, mismatch
	}
	v, err := row.ParseText(row.Type{Kind: kind}, o.Text)
	if err != nil || t.Kind == kind {
		return v, err
	}
	if t.Kind == row.Int {
		return v, nil // a decimal compared with an int
	}
	return row.ParseText(row.Type{Kind: t.Kind}, string(row.AppendText(nil, v)))
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func sqliteLiteral(o syntax.Operand, t row.Type) (row.Value, error) {
	var v row.Value
	switch o.Kind {
	case syntax.IsTrue, syntax.IsFalse:
		v = row.IntValue(int64(bit(o.Kind == syntax.IsTrue)))
	case syntax.IsNumber:
		if i, err := strconv.ParseInt(o.Text, 10, 64); err == nil {
			v = row.IntValue(i)
			break
		}
		f, err := strconv.ParseFloat(o.Text, 64)
		if err != nil {
			return v, fmt.Errorf("the number is too large")
		}
		v = row.FloatValue(f)
	case syntax.IsTyped:
		return v, fmt.Errorf("SQLite has no literals of type %s: write the text or the number that is stored", o.Type)
	default:
		v = row.TextValue(o.Text)
	}
	return applyAffinity(v, t)
}

// applyAffinity converts a value as SQLite does before a comparison with a column. It refuses a
// number for a text column, because only SQLite knows the text of the number.
func applyAffinity(v row.Value, t row.Type) (row.Value, error) {
	switch {
	case t.Affinity == row.AffinityText && (v.Kind() == row.Int || v.Kind() == row.Float):
		return v, fmt.Errorf("a text column cannot be compared with a number")
	case t.Affinity.Number() && v.Kind() == row.Text:
		if s := strings.Trim(v.Text(), " \t\n\v\f\r"); sqliteNumber(s) {
			if i, err := strconv.ParseInt(s, 10, 64); err == nil {
				return row.IntValue(i), nil
			}
			if f, err := strconv.ParseFloat(s, 64); err == nil || math.IsInf(f, 0) {
				return row.FloatValue(f), nil
			}
		}
	}
	return v, nil
}

// sqliteNumber reports whether SQLite takes a text for a number. The text has no spaces around it.
func sqliteNumber(s string) bool {
	if s != "" && (s[0] == '-' || s[0] == '+') {
		s = s[1:]
	}
	if s == "" || !digit(s[0]) && s[0] != '.' || sqltext.NumberEnd(s, 0) != len(s) {
		return false
	}
	mantissa, _, _ := strings.Cut(strings.ToLower(s), "e")
	return strings.Trim(mantissa, ".") != ""
}
