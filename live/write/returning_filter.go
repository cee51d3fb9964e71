package write

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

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
		hasMembers := !isText(member.value) || jsonInText(member.value) != nil
		isAllowed := true
		for _, r := range o.reads[i] { // All are asked, since the keeper may be collecting cells.
			if len(r.Path) > o.depth && hasMembers {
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

// jsonInText returns the object or array that a string holds, or nil. SQLite's JSON has that form.
func jsonInText(value json.RawMessage) json.RawMessage {
	var text string
	mayBeJSON := bytes.HasPrefix(value, []byte(`"{`)) || bytes.HasPrefix(value, []byte(`"[`))
	if !mayBeJSON || json.Unmarshal(value, &text) != nil || !json.Valid([]byte(text)) {
		return nil
	}
	return json.RawMessage(text)
}

// filterInside filters the objects in the value of a field.
func (f rowFilter) filterInside(value json.RawMessage, reads []tracedRead, depth int) json.RawMessage {
	if inner := jsonInText(value); inner != nil {
		if filtered := f.filterInside(inner, reads, depth); !isSameJSON(filtered, inner) {
			value, _ = json.Marshal(string(filtered)) // A string always has an encoding.
		}
		return value
	}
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
	keys := f.keysOf(r, table, o)
	if len(keys) >= lineage.MaxAggregated {
		keys = []fields{nil}
	}
	if r.nullKeyMeansNoRow(table.Engine, value) {
		keys = slices.DeleteFunc(keys, hasNull)
	}
	in := a.scopes[scopeName{table: r.Table}]
	switch {
	case len(keys) == 0, f.in != nil && r.isSupplied(value, f.in):
		return true
	case in == nil, !a.w.shows(r.Column):
		return a.w.shows(r.Column)
	}
	told := cellOf(r.Origin, r.storedForm(value))
	keepsAll := true
	for _, key := range keys {
		s := a.subjectOf(in, key.value)
		if f.columns != nil {
			s.predicted[told] = s.predicted[told] || r.isPredictable
			s.noteVersion(told, r.isReplaced)
			if r.Form != lineage.Plain && !slices.Contains(s.derived, told) {
				s.derived = append(s.derived, told)
			}
		}
		keepsAll = f.keep(s, told) && keepsAll
	}
	return keepsAll
}

func hasNull(key fields) bool {
	return slices.ContainsFunc(key, func(part field) bool { return string(part.value) == "null" })
}

// nullKeyMeansNoRow is usually true, as in an outer join or another branch of a UNION. But SQLite
// can store such a key, and a scalar subquery has one if it has not found its row again.
func (r tracedRead) nullKeyMeansNoRow(engine row.Engine, value json.RawMessage) bool {
	mayBeDefault := r.Form == lineage.Converted || r.IsAggregated || r.Row.IsInBranch() || r.isInDefault(value)
	return string(value) == "null" || mayBeDefault || engine == row.PostgreSQL && !r.Row.IsChosen()
}

// isInDefault reports whether the statement itself spells a value out, in a default object.
func (r tracedRead) isInDefault(value json.RawMessage) bool {
	text := string(value)
	_ = json.Unmarshal(value, &text) // Only a string loses its quotes.
	return r.Default != "" && strings.Contains(r.Default, text)
}

// keysOf returns the keys of the stored rows from which a value comes. An unknown one lacks fields.
func (f rowFilter) keysOf(r tracedRead, table *row.Table, o tracedObject) []fields {
	keys := []fields{nil}
	for _, i := range table.Key {
		column := table.Columns[i].Name
		for n, value := range f.partsOfKeys(r, column, o) {
			if n == len(keys) {
				keys = append(keys, nil)
			}
			keys[n] = append(keys[n], field{column, value})
		}
	}
	return keys
}

func (f rowFilter) partsOfKeys(r tracedRead, column string, o tracedObject) (parts []json.RawMessage) {
	for _, key := range f.keys {
		switch {
		case key.Alias != r.RowID, key.Table != r.Table.String(), key.Column != column:
		case !r.IsAggregated, string(key.Value) == "null":
			return []json.RawMessage{key.Value}
		case r.Path == nil && json.Unmarshal(key.Value, &parts) == nil:
			return parts
		}
	}
	isReplaceable := func(other tracedRead) bool { return other.MayBeReplaced && other.IsOfSameRow(r.Column) }
	for i, reads := range o.reads {
		if slices.ContainsFunc(reads, isReplaceable) {
			continue
		}
		for _, other := range reads {
			if len(other.Path) == o.depth && other.isKeyFor(r, column) {
				return []json.RawMessage{other.storedForm(o.fields[i].value)}
			}
		}
	}
	return nil
}

// isKeyFor reports whether a read is a column of another one's row, in the same object.
func (r tracedRead) isKeyFor(other tracedRead, column string) bool {
	parent := func(path []string) []string { return path[:max(len(path)-1, 0)] }
	isBeside := len(r.Path) == len(other.Path) && slices.Equal(parent(r.Path), parent(other.Path))
	isReadable := r.Form == lineage.Plain || r.Form == lineage.Copied && r.Type.Kind != row.Bytes
	return r.Origin == column && r.IsOfSameRow(other.Column) && isReadable && isBeside && !r.MayBeReplaced
}
