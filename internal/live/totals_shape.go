package live

import (
	"encoding/json"

	"github.com/tidewire/tidewire/internal/query"
)

// totalsShape lets a client apply its writes to the counts of a query with Values. On maps each
// column of the group to itself.
type totalsShape struct {
	CountedRows
	Params json.RawMessage `json:"params,omitempty"`
	// Counts has the values that are count(*). Partial means that there are other values too.
	Counts  []string        `json:"counts"`
	Partial bool            `json:"partial,omitempty"`
	Order   *query.Ordering `json:"order,omitempty"`
	Limit   int             `json:"limit,omitempty"`
}

// TotalsShape returns the member origin.totals of the protocol, or nil if a client can predict none
// of the query's values.
func (en *Entry) TotalsShape() json.RawMessage {
	q := en.Query()
	counted := q.CountedRows()
	if counted == nil {
		return nil
	}
	rows := levelOf(counted.Rows, nil)
	s := totalsShape{
		CountedRows: CountedRows{Of: rows.Of, Key: rows.Key, On: map[string]string{}, Where: rows.Where},
		Params:      json.RawMessage(en.ident.text), Limit: q.Definition.Limit,
		Counts: counted.Counts, Partial: len(counted.Counts) < len(q.Definition.Values),
	}
	for _, column := range counted.Group {
		s.On[column] = column
	}
	if len(counted.Group) > 0 {
		s.Order = q.Ordering()
	}
	encoded, _ := json.Marshal(s) // All of its fields have an encoding.
	return encoded
}
