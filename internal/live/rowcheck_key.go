package live

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// A key has one spelling in a channel's name: the one in a live query's rows, without quotes. With
// several, one row would have several channels, and its users would not hear each other.

// keyParam names the parameter of a hidden query for one column of the key.
func keyParam(i int) string { return "row_guard_key_" + strconv.Itoa(i) }

func isKeyParam(name string, columns int) bool {
	for i := range columns {
		if name == keyParam(i) {
			return true
		}
	}
	return false
}

// keyValues returns the columns of a key as JSON.
func keyValues(p *plan, key rowcheck.Key) ([]json.RawMessage, error) {
	table := p.q.Table
	values := make([]json.RawMessage, len(p.t.checkedKey))
	for i, name := range p.t.checkedKey {
		text, mapped := key.Column(name)
		if !mapped {
			return nil, fmt.Errorf("%w: the key column %q has no placeholder", rowcheck.ErrInvalid, name)
		}
		typ := table.Columns[table.Column(name)].Type
		value, err := parseKey(typ, text)
		if err != nil {
			return nil, &rowcheck.KeyError{Reason: fmt.Sprintf("%q is not a value of the key column %s", text, name)}
		}
		if usual := spell(typ, value); usual != text {
			return nil, &rowcheck.KeyError{Reason: fmt.Sprintf("write the key column %s as %q, as live queries return it, not as %q", name, usual, text)}
		}
		values[i] = row.AppendJSON(nil, typ, value)
	}
	return values, nil
}

func parseKey(typ row.Type, text string) (row.Value, error) {
	if !row.Valid(text) {
		return row.Value{}, row.ErrSyntax
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err == nil && typ.Kind == row.Dynamic { // such a column of SQLite can hold both 7 and "7"
		return row.IntValue(n), nil
	}
	switch typ.Kind {
	case row.Bool, row.Int, row.Float:
		return row.ParseText(typ, text)
	}
	quoted, err := json.Marshal(text)
	if err != nil {
		return row.Value{}, err
	}
	return row.ParseJSON(typ, quoted)
}

func spell(typ row.Type, value row.Value) string {
	if value.Kind() == row.Text {
		return value.Text()
	}
	encoded := row.AppendJSON(nil, typ, value)
	var text string
	if json.Unmarshal(encoded, &text) != nil {
		return string(encoded)
	}
	return text
}

// spellsKey reports whether a row has a key letter for letter. The database also finds it by other
// spellings if a collation ignores case, or if a number has trailing zeros.
func spellsKey(table *row.Table, r row.Row, key rowcheck.Key) bool {
	for _, i := range table.Key {
		if kind := r[i].Kind(); kind == row.Int || kind == row.UUID {
			continue
		}
		column := &table.Columns[i]
		if text, _ := key.Column(column.Name); text != spell(column.Type, r[i]) {
			return false
		}
	}
	return true
}
