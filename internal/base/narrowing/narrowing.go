// Package narrowing has what is stored with the answer of a mutation about the columns that its
// actor may get. Declared writes decide that, and package mutation stores it.
package narrowing

import "encoding/json"

// State says how an answer has been limited.
type State struct {
	// Narrowed means that the answer has only the columns that its actor can query.
	Narrowed bool
	// Unconfirmed is nil unless guards that are asked after the commit may add columns.
	Unconfirmed *Unconfirmed
}

// Unconfirmed is the answer as it would be if those guards allowed. It is never sent as it is.
type Unconfirmed struct {
	Result json.RawMessage `json:"result,omitempty"`
	Row    json.RawMessage `json:"row,omitempty"`
	// Keys has an entry for each row of Result, or none.
	Keys [][]Key `json:"keys,omitempty"`
}

// Key is a column of a primary key that the server has added to a RETURNING row.
type Key struct {
	Table  string          `json:"table"`
	Column string          `json:"column"`
	Value  json.RawMessage `json:"value"`
}
