package write

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/row"
)

// returnedRow is what the server knows of a RETURNING row besides its JSON.
type returnedRow struct {
	columns []tracedColumn // nil in a stored answer
	keys    []narrowing.Key
	in      *input
}

// rowFilter filters one RETURNING row, which may have values of several stored rows.
type rowFilter struct {
	returnedRow
	audience *audience
	keep     keeper
}

// tracedObject is the row or an object in one of its JSON values.
type tracedObject struct {
	fields fields
	reads  [][]tracedRead // for each field
	depth  int            // the length of the paths that end at its fields
}

// filterReturned filters the n-th RETURNING row.
func (a *audience) filterReturned(n int, r json.RawMessage, keep keeper) json.RawMessage {
	f := rowFilter{audience: a, keep: keep}
	if n < len(a.returned) {
		f.returnedRow = a.returned[n]
	}
	o := tracedObject{fields: fieldsOf(r)}
	if o.fields == nil {
		return r
	}
	for i, member := range o.fields {
		if len(f.columns) == len(o.fields) {
			o.reads = append(o.reads, f.columns[i].reads)
		} else {
			o.reads = append(o.reads, a.returning.readsNamed(member.name))
		}
	}
	return f.filterObject(o)
}

// readsNamed serves a stored answer, which does not say which statement has returned a row.
func (schema *returningSchema) readsNamed(name string) (reads []tracedRead) {
	for _, s := range schema.statements {
		for _, c := range s.columns {
			if c.Name == name {
				reads = append(reads, c.reads...)
			}
		}
	}
	return reads
}

func (f rowFilter) filterObject(o tracedObject) json.RawMessage {
	var kept fields
	for i, member := range o.fields {
		var inner []tracedRead
		isAllowed := true
		for _, r := range o.reads[i] { // All are asked, since the keeper may be collecting cells.
			if len(r.Path) > o.depth && !isText(member.value) {
				inner = append(inner, r)
			} else if !f.allows(r, member.value, o) {
				isAllowed = false
			}
		}
		if inner != nil {
			member.value = f.filterInside(member.value, inner, o.depth)
		}
		if isAllowed {
			kept = append(kept, member)
		}
	}
	return kept.encode()
}

// isText recognizes objects that have been cast to text, also in arrays.
func isText(value json.RawMessage) bool {
	for bytes.HasPrefix(value, []byte("[")) || bytes.HasPrefix(value, []byte("null,")) {
		value = bytes.TrimPrefix(bytes.TrimPrefix(value, []byte("[")), []byte("null,"))
	}
	return bytes.HasPrefix(value, []byte(`"`))
}

// filterInside filters the objects in the value of a field.
func (f rowFilter) filterInside(value json.RawMessage, reads []tracedRead, depth int) json.RawMessage {
	if bytes.HasPrefix(value, []byte("[")) {
		return mapRows(value, func(_ int, item json.RawMessage) json.RawMessage { return f.filterInside(item, reads, depth) })
	}
	o := tracedObject{fields: fieldsOf(value), depth: depth + 1}
	if o.fields == nil {
		return value
	}
	byName := map[string][]tracedRead{}
	for _, r := range reads {
		byName[r.Path[depth]] = append(byName[r.Path[depth]], r)
	}
	for _, member := range o.fields {
		o.reads = append(o.reads, byName[member.name])
	}
	return f.filterObject(o)
}

func (f rowFilter) allows(r tracedRead, value json.RawMessage, o tracedObject) bool {
	a := f.audience
	table := a.returning.tables[r.Table]
	if r.Key || r.Origin == "" {
		return true
	}
	if table == nil { // The statement has found another table than its description.
		return exposure.Views(a.shown, "", r.Table) == nil
	}
	valueOf := func(column string) json.RawMessage { return f.keyOf(r, column, o) }
	isNull := func(key int) bool { return string(valueOf(table.Columns[key].Name)) == "null" }
	// An outer join or another branch of a UNION has no row. SQLite also allows NULL as a key.
	if slices.ContainsFunc(table.Key, isNull) && (table.Engine == row.PostgreSQL || string(value) == "null" || isAskedFor(r.Read)) {
		return true
	}
	in := a.scopes[scopeName{table: r.Table}]
	switch {
	case f.in != nil && r.isSupplied(value, f.in):
		return true
	case in == nil, !a.w.shows(r.Column):
		return a.w.shows(r.Column)
	}
	s := a.subjectOf(in, valueOf)
	told := cellOf(r.Origin, r.storedForm(value))
	if f.columns != nil {
		s.predicted[told] = s.predicted[told] || r.isPredictable
		s.noteVersion(told, r.isReplaced)
	}
	return f.keep(s, told)
}

// keyOf returns a part of the key of the stored row from which a value comes, or nil.
func (f rowFilter) keyOf(r tracedRead, column string, o tracedObject) json.RawMessage {
	for _, key := range f.keys {
		if key.Alias == r.RowID && key.Table == r.Table.String() && key.Column == column {
			return key.Value
		}
	}
	for i, reads := range o.reads {
		for _, other := range reads {
			if len(other.Path) == o.depth && other.isKeyFor(r, column) {
				return other.storedForm(o.fields[i].value)
			}
		}
	}
	return nil
}

// isKeyFor reports whether a read is a column of another one's row, in the same object.
func (r tracedRead) isKeyFor(other tracedRead, column string) bool {
	parent := func(path []string) []string { return path[:max(len(path)-1, 0)] }
	isBeside := len(r.Path) == len(other.Path) && slices.Equal(parent(r.Path), parent(other.Path))
	return r.Origin == column && r.IsOfSameRow(other.Column) && r.Form <= lineage.Copied && isBeside
}
