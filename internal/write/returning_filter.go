package write

import (
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/base/narrowing"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// returnedRow is what the server knows of a RETURNING row besides its JSON.
type returnedRow struct {
	columns []returnedColumn // one for each member; nil in a stored answer
	keys    []narrowing.Key  // those that the server has added
	in      *input           // nil in a stored answer
}

// rowFilter filters one RETURNING row.
type rowFilter struct {
	returnedRow
	audience *audience
	keep     keeper
	fields   fields
}

// filterReturned filters the n-th RETURNING row.
func (a *audience) filterReturned(n int, r json.RawMessage, keep keeper) json.RawMessage {
	f := rowFilter{audience: a, keep: keep, fields: fieldsOf(r)}
	if f.fields == nil {
		return r
	}
	if n < len(a.returned) {
		f.returnedRow = a.returned[n]
	}
	var kept fields
	for i, member := range f.fields {
		isAllowed := true
		for _, c := range f.columnsOf(i) { // All are asked, since the keeper may be collecting cells.
			isAllowed = f.allows(c, member.value) && isAllowed
		}
		if isAllowed {
			kept = append(kept, member)
		}
	}
	return kept.encode()
}

// columnsOf returns the columns that member i may be. A stored answer does not say which statement
// has returned a row, so there it is each column of that name.
func (f rowFilter) columnsOf(i int) (columns []returnedColumn) {
	if len(f.columns) == len(f.fields) {
		return f.columns[i : i+1]
	}
	for _, s := range f.audience.returning.statements {
		for _, c := range s.columns {
			if c.Name == f.fields[i].name {
				columns = append(columns, c)
			}
		}
	}
	return columns
}

func (f rowFilter) allows(c returnedColumn, value json.RawMessage) bool {
	a := f.audience
	table := a.returning.tables[c.Table]
	in := a.scopes[scopeName{table: c.Table}]
	switch {
	case c.Key || c.Origin == "":
		return true
	case table == nil: // If it has views, the statement has found another table than its description.
		return exposure.Views(a.shown, "", c.Table) == nil
	case f.in != nil && c.isSupplied(value, f.in):
		return true
	case in == nil, !a.w.shows(c.Column):
		return a.w.shows(c.Column)
	}
	key := f.keyOf(c.Table, table)
	if hasAmbiguousKey(table, key) {
		key = nil
	}
	s := a.subjectOf(in, key.value)
	told := cellOf(c.Origin, value)
	if f.columns != nil {
		if c.isPredictable {
			s.predicted[told] = true
		}
		s.noteVersion(told, c.isReplaced)
	}
	return f.keep(s, told)
}

// keyOf returns the key of the written row. An unknown part has no value.
func (f rowFilter) keyOf(name row.Name, table *row.Table) (key fields) {
	for _, i := range table.Key {
		column := table.Columns[i].Name
		key = append(key, field{column, f.valueOf(name, column)})
	}
	return key
}

// valueOf returns a column that the server has added or the statement has returned, or nil.
func (f rowFilter) valueOf(table row.Name, column string) json.RawMessage {
	for _, added := range f.keys {
		if added.Column == column && added.Table == table.String() {
			return added.Value
		}
	}
	isWanted := func(c returnedColumn) bool { return c.Table == table && c.Origin == column }
	for i, member := range f.fields {
		if slices.ContainsFunc(f.columnsOf(i), isWanted) {
			return member.value
		}
	}
	return nil
}

// isSupplied reports whether a returned value is one that the client has sent for its column.
func (c returnedColumn) isSupplied(value json.RawMessage, in *input) bool {
	if c.params == nil || slices.ContainsFunc(c.params, isUnknownToClient) {
		return false
	}
	stored, invalid := valueOf(withoutLabels(c.Type), value)
	return slices.ContainsFunc(c.params, func(param string) bool {
		sent, err := in.value(param)
		return err == nil && (isSameJSON(sent, value) || invalid == nil && isStoredAs(withoutLabels(c.Type), sent, stored))
	})
}
