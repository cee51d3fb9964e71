package mutations

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/wire"
)

// batchRequest is an entry of a batch.
type batchRequest struct {
	keyedRequest
	Rebase *rebase `json:"rebase"`
}

// rebase takes values of Before from the responses to earlier entries, so that edits of one record
// can share a request.
type rebase struct {
	Of string          `json:"of"`
	ID json.RawMessage `json:"id"`
	// From has the index of an earlier entry for each column to replace. Nil replaces all columns
	// from the previous entry.
	From map[string]int `json:"from"`
}

// check rejects a rebase of the entry at an index that does not refer to earlier entries.
func (r *rebase) check(index int) error {
	if r == nil {
		return nil
	}
	valid := index > 0
	for _, source := range r.From {
		valid = valid && source >= 0 && source < index
	}
	if !valid {
		return wire.Errorf(wire.CodeBodyInvalid, "mutations[%d].rebase must refer to earlier mutations of the request", index)
	}
	return nil
}

// row returns the record's columns in a response. It is nil if the response does not have them.
func (r *rebase) row(o outcome) (row map[string]json.RawMessage) {
	for _, record := range o.Records {
		if record.Of == r.Of && bytes.Equal(record.ID, r.ID) && json.Unmarshal(record.Row, &row) == nil {
			return row
		}
	}
	return nil
}

// rebase applies Rebase. It reports false if a value is missing, or if an earlier entry failed,
// which the client may merge and send again. The batch must end there.
func (m *batchRequest) rebase(earlier []outcome) bool {
	if slices.ContainsFunc(earlier, func(o outcome) bool { return o.answer == nil }) {
		return false
	}
	if len(m.Before) == 0 {
		return true
	}
	var before map[string]json.RawMessage
	if json.Unmarshal(m.Before, &before) != nil {
		return false
	}
	rows := map[int]map[string]json.RawMessage{}
	for column := range before {
		source, replaced := m.Rebase.From[column]
		if m.Rebase.From == nil {
			source = len(earlier) - 1
		} else if !replaced {
			continue
		}
		if rows[source] == nil {
			rows[source] = m.Rebase.row(earlier[source])
		}
		if before[column] = rows[source][column]; before[column] == nil {
			return false
		}
	}
	var err error
	m.Before, err = wire.Marshal(before)
	return err == nil
}
