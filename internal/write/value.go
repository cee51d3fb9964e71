package write

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// valueOf reads a value for a column.
func valueOf(t row.Type, raw json.RawMessage) (row.Value, error) {
	if isDynamic(t) && t.Kind == row.JSON {
		if isBlob(raw) { // It could be a user's object, or a binary JSONB value that was read.
			return row.Value{}, errors.New(`a JSON column cannot take {"$bytes": …}, which stands for a blob; write it with sql`)
		}
		if len(raw) > 0 && strings.IndexByte(`"tf`, raw[0]) >= 0 {
			return row.TextValue(string(raw)), nil // SQLite keeps JSON as text, also that of a text
		}
		if n, err := strconv.ParseInt(string(raw), 10, 64); err == nil {
			return row.IntValue(n), nil // A float would round one beyond 2^53.
		}
	}
	if t.Kind != row.Array || t.Elem == nil || len(raw) == 0 || raw[0] != '[' {
		return scalarOf(t, raw)
	}
	text, err := arrayText(*t.Elem, raw, 1)
	if err != nil {
		return row.Value{}, err
	}
	return row.ParseText(t, text)
}

// maxDimensions is PostgreSQL's bound for arrays.
const maxDimensions = 6

// arrayText converts a JSON array, in the form that reads deliver, to PostgreSQL's text.
func arrayText(elem row.Type, raw json.RawMessage, dimension int) (string, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(raw, &items); err != nil {
		return "", err
	}
	texts := make([]string, len(items))
	for i, item := range items {
		var err error
		if item[0] == '[' && elem.Kind != row.JSON && dimension < maxDimensions {
			texts[i], err = arrayText(elem, item, dimension+1)
		} else {
			var v row.Value
			v, err = scalarOf(elem, item)
			texts[i] = strings.Trim(query.ArrayText([]row.Value{v}), "{}") // quoted, or NULL
		}
		if err != nil {
			return "", err
		}
	}
	return "{" + strings.Join(texts, string(elem.Delimiter())) + "}", nil
}

// isBlob reports whether JSON is the marked form of a SQLite blob, such as {"$bytes": "AQI="}.
func isBlob(raw json.RawMessage) bool {
	var object map[string]*string
	return json.Unmarshal(raw, &object) == nil && len(object) == 1 && object["$bytes"] != nil
}

// scalarOf also accepts any RFC 3339 time for a timestamp. Like PostgreSQL, it rounds to
// microseconds, and ignores the offset if the type has no time zone.
func scalarOf(t row.Type, raw json.RawMessage) (row.Value, error) {
	v, err := query.ParseValue(t, raw)
	var at time.Time
	if err == nil || t.Kind != row.TimestampTZ || at.UnmarshalJSON(raw) != nil {
		return v, err
	}
	return row.ParseText(t, timeText(t, at.Round(time.Microsecond)))
}
