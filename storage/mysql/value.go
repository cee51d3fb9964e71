package mysql

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

var errValue = errors.New("a value cannot be read")

// value converts a cell of a result. A row of the log must give identical values, so the forms in
// which the two differ are normalized here.
func value(t row.Type, raw any) (row.Value, error) {
	switch v := raw.(type) {
	case nil:
		return row.Value{}, nil
	case int64:
		return integerValue(t, v)
	case uint64:
		if v > math.MaxInt64 {
			return textValue(t, strconv.FormatUint(v, 10))
		}
		return integerValue(t, int64(v))
	case float32:
		return value(t, float64(v))
	case float64:
		if t.Kind == row.Float {
			return row.FloatValue(v), nil
		}
		return textValue(t, strconv.FormatFloat(v, 'f', -1, 64))
	case []byte:
		switch {
		case t.Kind == row.Bytes:
			return row.BytesValue(v), nil
		case t.Name == "bit":
			return value(t, bitsOf(t, v))
		}
		return textValue(t, string(v))
	}
	return row.Value{}, fmt.Errorf("the driver has returned a %T", raw)
}

func integerValue(t row.Type, n int64) (row.Value, error) {
	switch t.Kind {
	case row.Int:
		return row.IntValue(n), nil
	case row.Bool:
		return row.NumericBoolValue(n), nil
	}
	return textValue(t, strconv.FormatInt(n, 10))
}

// bitsOf reads a BIT. From a temporary table, the server may send a single bit as a digit.
func bitsOf(t row.Type, raw []byte) (n uint64) {
	for _, b := range raw {
		n = n<<8 | uint64(b)
	}
	if t.Kind == row.Bool {
		return n & 1
	}
	return n
}

func textValue(t row.Type, text string) (row.Value, error) {
	switch t.Kind {
	case row.Int:
		n, err := strconv.ParseInt(text, 10, 64)
		if errors.Is(err, strconv.ErrRange) {
			return row.Value{}, fmt.Errorf("%s exceeds a signed 64-bit integer", text)
		}
		return row.IntValue(n), err
	case row.Numeric:
		for len(text) > 1 && text[0] == '0' && text[1] != '.' { // ZEROFILL pads a result.
			text = text[1:]
		}
	case row.Bytes:
		return row.BytesValue([]byte(text)), nil
	case row.JSON:
		return jsonValue(text)
	case row.Opaque:
		if t.Name == "time" && strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
	}
	return row.ParseText(t, text)
}

// jsonValue writes JSON with sorted keys, without spaces, and with the shortest form of each
// fraction. Integers keep all their digits.
func jsonValue(text string) (row.Value, error) {
	if text == "" { // A lax server stores this for NULL in a NOT NULL column.
		return row.JSONValue("null"), nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var document any
	if err := decoder.Decode(&document); err != nil {
		return row.Value{}, fmt.Errorf("the value is not JSON: %w", err)
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(withShortFractions(document))
	return row.JSONValue(strings.TrimSuffix(out.String(), "\n")), err
}

func withShortFractions(document any) any {
	switch v := document.(type) {
	case map[string]any:
		for key, member := range v {
			v[key] = withShortFractions(member)
		}
	case []any:
		for i, element := range v {
			v[i] = withShortFractions(element)
		}
	case json.Number:
		if !strings.ContainsAny(string(v), ".eE") {
			return v
		}
		if f, err := v.Float64(); err == nil {
			return f
		}
	}
	return document
}
