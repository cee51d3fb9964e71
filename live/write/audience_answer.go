package write

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/narrowing"
	"github.com/tidewire/tidewire/mutation"
)

// Answers are narrowed as JSON, so that fresh and stored ones take the same path.

// keeper decides whether a cell of a subject stays in an answer.
type keeper func(*subject, cell) bool

// subjectsOf returns the restricted rows of an answer, and gives them their cells.
func (a *audience) subjectsOf(answer mutation.Answer) (subjects []*subject) {
	a.filter(answer, func(s *subject, c cell) bool {
		if s.cells == nil {
			subjects = append(subjects, s)
		}
		s.cells = append(s.cells, c)
		return true
	})
	return subjects
}

// narrowed returns a copy of an answer with the cells that are known to be allowed.
func (a *audience) narrowed(answer mutation.Answer) mutation.Answer {
	return a.filter(answer, func(s *subject, c cell) bool { return a.verdictOn(s, c) == exposure.Allowed })
}

func (a *audience) filter(answer mutation.Answer, keep keeper) mutation.Answer {
	answer.Records = slices.Clone(answer.Records)
	for i, record := range answer.Records {
		answer.Records[i].Row = a.filterRecord(record.Of, record.Row, keep)
	}
	if answer.Row != nil && len(answer.Records) > 0 {
		answer.Row = a.filterRecord(answer.Records[0].Of, answer.Row, keep)
	}
	if a.w.def.SQL != nil {
		answer.Result = mapRows(answer.Result, func(i int, r json.RawMessage) json.RawMessage { return a.filterReturned(i, r, keep) })
		return answer
	}
	named := fieldsOf(answer.Result)
	for i, f := range named {
		for _, s := range a.w.steps {
			if s.Name == f.name && s.Where == "" {
				named[i].value = mapRows(f.value, func(_ int, r json.RawMessage) json.RawMessage { return a.filterRecord(s.Entity, r, keep) })
			}
		}
	}
	if named != nil {
		answer.Result = named.encode()
	}
	return answer
}

// filterRecord filters the row of an entity, which may be missing or null.
func (a *audience) filterRecord(entity string, r json.RawMessage, keep keeper) json.RawMessage {
	in := a.scopes[scopeName{entity: entity}]
	if in == nil || !bytes.HasPrefix(r, []byte("{")) {
		return r
	}
	all := fieldsOf(r)
	s := a.subjectOf(in, all.value)
	kept := slices.DeleteFunc(all, func(f field) bool { return !keep(s, cellOf(f.name, f.value)) })
	if len(kept) == len(all) {
		return r
	}
	return kept.encode()
}

// returnedRow is what the server knows of a RETURNING row besides its JSON.
type returnedRow struct {
	origins []sqltx.Column // nil in a stored answer
	keys    []narrowing.Key
	// These are nil in a stored answer.
	known    knownColumns
	supplied []returnedName
}

func (a *audience) returnedAt(n int) returnedRow {
	if n >= len(a.returned) {
		return returnedRow{}
	}
	return a.returned[n]
}

// filterReturned filters the n-th RETURNING row, which may have columns of several tables.
func (a *audience) filterReturned(n int, r json.RawMessage, keep keeper) json.RawMessage {
	all := fieldsOf(r)
	if all == nil {
		return r
	}
	returned := a.returnedAt(n)
	origins := a.originsOf(n, all)
	var kept fields
	for i, f := range all {
		forbids := func(c sqltx.Column) bool {
			in := a.scopes[scopeName{table: c.Table}]
			if in == nil { // A migration may have brought in a table that was not prepared.
				return c.Origin != "" && !c.Key && a.returning.tables[c.Table] == nil && exposure.Views(a.shown, "", c.Table) != nil
			}
			valueOf := func(column string) json.RawMessage { return returned.valueBeside(c, column, all, origins) }
			isNull := func(key int) bool { return string(valueOf(in.table.Columns[key].Name)) == "null" }
			hasNoRow := string(f.value) == "null" && slices.ContainsFunc(in.table.Key, isNull) // as in an outer join
			if hasNoRow {
				return false
			}
			s := a.subjectOf(in, valueOf)
			told := cellOf(c.Origin, f.value)
			if returned.known[returnedNameOf(c)].isPredictable {
				s.predicted[told] = true
			}
			return !slices.Contains(returned.supplied, returnedNameOf(c)) && !keep(s, told)
		}
		if !slices.ContainsFunc(origins[i], forbids) {
			kept = append(kept, f)
		}
	}
	return kept.encode()
}

// valueBeside returns another column of the stored row from which a returned one comes, or nil.
func (r returnedRow) valueBeside(c sqltx.Column, column string, all fields, origins [][]sqltx.Column) json.RawMessage {
	isWanted := func(other sqltx.Column) bool { return c.IsOfSameRow(other) && other.Origin == column }
	for i, f := range all {
		if slices.ContainsFunc(origins[i], isWanted) {
			return f.value
		}
	}
	for _, key := range r.keys {
		if key.Alias == c.Alias && key.Table == c.Table.String() && key.Column == column {
			return key.Value
		}
	}
	return nil
}

// originsOf returns the columns that each field of a RETURNING row may be. A stored answer does not
// say which statement has returned the row, so there all columns of the field's name count.
func (a *audience) originsOf(n int, all fields) [][]sqltx.Column {
	statements := a.returning.statements
	if known := a.returnedAt(n).origins; known != nil {
		statements = [][]sqltx.Column{known}
	}
	origins := make([][]sqltx.Column, len(all))
	for i, f := range all {
		if len(statements) == 1 && len(statements[0]) == len(all) && statements[0][i].Name == f.name {
			origins[i] = statements[0][i : i+1]
			continue
		}
		origins[i] = slices.DeleteFunc(slices.Concat(statements...), func(c sqltx.Column) bool { return c.Name != f.name })
	}
	return origins
}

// mapRows replaces each item of a JSON array, or a value that is none.
func mapRows(raw json.RawMessage, replace func(int, json.RawMessage) json.RawMessage) json.RawMessage {
	var items []json.RawMessage
	if json.Unmarshal(raw, &items) != nil || items == nil {
		return replace(0, raw)
	}
	replaced := make([][]byte, len(items))
	for i, item := range items {
		replaced[i] = replace(i, item)
	}
	return slices.Concat([]byte("["), bytes.Join(replaced, []byte(",")), []byte("]"))
}

// fields are the members of a JSON object, in their order.
type fields []field

type field struct {
	name  string
	value json.RawMessage
}

// fieldsOf returns nil for anything but an object with members.
func fieldsOf(raw json.RawMessage) (all fields) {
	d := json.NewDecoder(bytes.NewReader(raw))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil
	}
	for d.More() {
		name, err := d.Token()
		var value json.RawMessage
		if err != nil || d.Decode(&value) != nil {
			break
		}
		all = append(all, field{name.(string), value})
	}
	return all
}

// value returns that of the first field with a name, or nil.
func (all fields) value(name string) json.RawMessage {
	if i := slices.IndexFunc(all, func(f field) bool { return f.name == name }); i >= 0 {
		return all[i].value
	}
	return nil
}

func (all fields) encode() json.RawMessage {
	encoded := make([][]byte, len(all))
	for i, f := range all {
		name, _ := json.Marshal(f.name) // A string always has an encoding.
		encoded[i] = slices.Concat(name, []byte(":"), f.value)
	}
	return slices.Concat([]byte("{"), bytes.Join(encoded, []byte(",")), []byte("}"))
}
