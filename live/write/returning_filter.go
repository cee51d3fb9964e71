package write

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write/internal/lineage"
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
	// lists has the verdicts so far in the answer, whose rows may all have the same list.
	lists listVerdicts
}

// tracedObject is the row or an object in one of its JSON values.
type tracedObject struct {
	fields fields
	reads  [][]tracedRead // for each field
	depth  int            // the length of the paths that end at its fields
	parent *tracedObject  // nil for the row
}

// filterReturned filters the n-th RETURNING row.
func (a *audience) filterReturned(n int, r json.RawMessage, keep keeper, lists listVerdicts) json.RawMessage {
	f := rowFilter{audience: a, keep: keep, lists: lists}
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
		for n, r := range o.reads[i] { // All are asked, since the keeper may be collecting cells.
			if len(r.Path) > o.depth && hasMembers {
				inner = append(inner, r)
				continue
			}
			isReadAllowed := f.allowsOnce(&o.reads[i][n], member.value, o)
			if r.item != nil && hasMembers {
				item := *r.item
				item.isListAllowed = isReadAllowed
				inner = append(inner, item)
				continue
			}
			isAllowed = isAllowed && (isReadAllowed || r.isListAllowed)
		}
		if inner != nil {
			parent := o // Only this copy goes to the heap, so plain rows cost no allocation.
			member.value = f.filterInside(member.value, inner, &parent)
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
func (f rowFilter) filterInside(value json.RawMessage, reads []tracedRead, parent *tracedObject) json.RawMessage {
	if inner := jsonInText(value); inner != nil {
		if filtered := f.filterInside(inner, reads, parent); !isSameJSON(filtered, inner) {
			value, _ = json.Marshal(string(filtered)) // A string always has an encoding.
		}
		return value
	}
	if bytes.HasPrefix(value, []byte("[")) {
		return mapRows(value, func(_ int, item json.RawMessage) json.RawMessage { return f.filterInside(item, reads, parent) })
	}
	o := tracedObject{fields: fieldsOf(value), depth: parent.depth + 1, parent: parent}
	if o.fields == nil {
		return value
	}
	byName := map[string][]tracedRead{}
	for _, r := range reads {
		byName[r.Path[parent.depth]] = append(byName[r.Path[parent.depth]], r)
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
	keys, areAdded := f.keysOf(r, value, table, o)
	conversions := a.returning.conversionsToCheck(r, areAdded)
	isNoRow := hasNull
	if conversions != nil { // Only the first column is known to have no JSONB null.
		isNoRow = beginsWithNull
	}
	if string(value) == "null" || !mayStoreNullKey(table) {
		keys = slices.DeleteFunc(keys, isNoRow)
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
		if hasAmbiguousKey(table, key) {
			key = nil
		}
		s := a.subjectOf(in, key.value)
		if conversions != nil {
			s = a.subjectOfConverted(s, conversions)
		}
		if f.columns != nil {
			if r.isPredictable {
				s.predicted[told] = true
			}
			s.noteVersion(told, r.isReplaced)
			if a.examines == afterCommit && r.Form != lineage.Plain && !slices.Contains(s.derived, told) {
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

func beginsWithNull(key fields) bool { return len(key) > 0 && hasNull(key[:1]) }

// keysOf returns the keys of the stored rows from which a value comes. An unknown one lacks values.
func (f rowFilter) keysOf(r tracedRead, value json.RawMessage, table *row.Table, o tracedObject) (keys []fields, areAdded bool) {
	if r.foreignKey != nil {
		return []fields{o.foreignKeyOf(r, value)}, false
	}
	isItemOfList := r.IsAggregated() && r.Path != nil
	if packed := f.addedKey(r, packedColumn); packed != nil && !isItemOfList {
		var objects []json.RawMessage
		if err := json.Unmarshal(packed, &objects); err != nil {
			return []fields{nil}, true
		}
		for _, object := range objects {
			keys = append(keys, fieldsOf(object))
		}
		// An object may have its own key where a repeated subquery has found another row.
		isUnknown := len(keys) == 1 && keys[0] == nil
		if !isUnknown {
			return keys, true
		}
	}
	var key fields
	areAdded = true
	for _, i := range table.Key {
		column := table.Columns[i].Name
		part := f.addedKey(r, column)
		if part == nil {
			part = o.returnedKey(r, column)
			areAdded = false
		}
		key = append(key, field{column, part})
	}
	return []fields{key}, areAdded
}

// addedKey returns nil if the server has not added a column for the row of a value.
func (f rowFilter) addedKey(r tracedRead, column string) json.RawMessage {
	for _, key := range f.keys {
		if key.Alias == r.RowID && key.Column == column && key.Table == r.Table.String() {
			return key.Value
		}
	}
	return nil
}

// returnedKey returns nil unless the object, or one around it, has a column of a value's row.
func (o tracedObject) returnedKey(r tracedRead, column string) json.RawMessage {
	for i, reads := range o.reads {
		for _, other := range reads {
			if len(other.Path) == o.depth && other.isKeyFor(r, column) && !mayReplaceKey(reads, r) {
				return other.storedForm(o.fields[i].value)
			}
		}
	}
	if o.depth > 1 {
		return o.parent.returnedKey(r, column)
	}
	return nil
}

// mayReplaceKey reports whether another value may stand in the place of a key beside a value.
func mayReplaceKey(beside []tracedRead, r tracedRead) bool {
	return slices.ContainsFunc(beside, func(other tracedRead) bool {
		return other.IdentifiesRow() && other.MayBeReplaced && other.IsOfSameRow(r.Column)
	})
}

// isKeyFor reports whether a read is a column of another one's row, in an object around that one.
func (r tracedRead) isKeyFor(other tracedRead, column string) bool {
	if r.Origin != column || !r.IsOfSameRow(other.Column) || r.MayBeReplaced {
		return false
	}
	isReadable := r.Form <= lineage.Recast || r.Form == lineage.Copied && r.Type.Kind != row.Bytes && r.Type.Kind != row.JSON
	return isReadable && (r.Path == nil && other.Path == nil || other.IsInObjectOf(r.Read))
}
