package write

import (
	"bytes"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
)

// A response is judged by the JSON of its rows' keys. SQLite can store different keys that have the
// same JSON, and the owner of one such row must not get the values of the other.

// isAmbiguousKey reports whether a JSON value may stand for several stored values of a column.
func isAmbiguousKey(t row.Type, value json.RawMessage) bool {
	switch {
	case t.Engine != row.SQLite:
		return false
	case t.Kind == row.JSON: // A text is sent as it is if it is valid JSON, and otherwise quoted.
		return true
	case string(value) == `"Infinity"`, string(value) == `"-Infinity"`:
		return t.Kind != row.Text
	}
	return bytes.ContainsRune(value, utf8.RuneError) // It also replaces invalid UTF-8.
}

// hasAmbiguousKey serves RETURNING, whose keys may only be known as JSON.
func hasAmbiguousKey(table *row.Table, key fields) bool {
	return slices.ContainsFunc(table.Key, func(i int) bool {
		return isAmbiguousKey(table.Columns[i].Type, key.value(table.Columns[i].Name))
	})
}

// hasMisreadKey reports whether the JSON of a stored row's key would find another row.
func hasMisreadKey(table *row.Table, stored row.Row) bool {
	return table.Engine == row.SQLite && slices.ContainsFunc(table.Key, func(i int) bool {
		t := table.Columns[i].Type
		value := row.AppendJSON(nil, t, stored[i])
		if !isAmbiguousKey(t, value) {
			return false
		}
		read, err := row.ParseJSON(t, value)
		return err != nil || read != stored[i]
	})
}
