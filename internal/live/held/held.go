// Package held prepares the rows that memory keeps, and counts their bytes.
//
// A row from the feed has all columns of its table, and its texts are parts of the message in which
// it arrived. Whoever keeps such a row, or a single value of it, keeps the whole message. So rows
// pass through [Row] before they are kept, and keys are taken from the copy.
package held

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Row returns a copy of some columns of a row, with NULL in the others. It shares no memory with r.
// A nil row stays nil.
func Row(r row.Row, columns row.Mask) row.Row {
	if r == nil {
		return nil
	}
	kept := make(row.Row, len(r))
	for i, v := range r {
		if columns.Has(i) {
			kept[i] = Value(v)
		}
	}
	return kept
}

// ReadRow is [Row] for a row that a statement has returned. Such a row has memory of its own, so it
// is copied only if it has a value in another column.
func ReadRow(r row.Row, columns row.Mask) row.Row {
	for i, v := range r {
		if !v.IsNull() && !columns.Has(i) {
			return Row(r, columns)
		}
	}
	return r
}

// Value returns an identical value that is no part of a larger text.
func Value(v row.Value) row.Value {
	switch v.Kind() {
	case row.Text:
		return row.TextValue(strings.Clone(v.Text()))
	case row.JSON:
		return row.JSONValue(strings.Clone(v.Text()))
	case row.Array:
		return row.ArrayValue(strings.Clone(v.Text()))
	case row.Opaque:
		return row.OpaqueValue(strings.Clone(v.Text()))
	case row.Numeric:
		if own, err := row.ParseText(row.Type{Kind: row.Numeric}, strings.Clone(v.Text())); err == nil && own == v {
			return own
		}
	}
	return v // Bytes and UUIDs are decoded into memory of their own, and a label belongs to its type.
}
