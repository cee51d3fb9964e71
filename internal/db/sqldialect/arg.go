package sqldialect

import "github.com/tidewire/tidewire/internal/db/row"

// Arg returns a value as the argument of a statement.
func Arg(e row.Engine, v row.Value) any {
	switch d := Of(e); {
	case d.WallTimes && v.IsTime():
		return timeArg(v)
	case d.NumberedEnums && v.Kind() == row.Enum:
		return v.Int() + 1
	case !d.TypedParams:
		return nativeArg(v)
	case v.IsNull():
		return nil
	}
	return string(row.AppendText(nil, v))
}

func nativeArg(v row.Value) any {
	switch v.Kind() {
	case row.Null:
		return nil
	case row.Bool, row.Int:
		return v.Int()
	case row.Float:
		return v.Float()
	case row.Bytes:
		return []byte(v.Text())
	}
	return v.String()
}

// timeArg returns a time or a date as an argument.
func timeArg(v row.Value) any {
	switch {
	case v.Int() == row.NegInfinity:
		return "0000-00-00"
	case v.Int() == row.Infinity, v.Kind() != row.TimestampTZ, v.IsPartialDate():
		return v.String()
	}
	return v.Time()
}
