package write

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/rawjson"
)

// The functions of this file take valid JSON, and run for each row of a response.

// mapRows replaces each item of a JSON array, or a value that is none.
func mapRows(raw json.RawMessage, replace func(int, json.RawMessage) json.RawMessage) json.RawMessage {
	items, isArray := rawjson.Split(raw, '[')
	if !isArray {
		return replace(0, raw)
	}
	for i, item := range items {
		items[i] = replace(i, item)
	}
	return slices.Concat([]byte("["), bytes.Join(items, []byte(",")), []byte("]"))
}

// fields are the members of a JSON object, in their order.
type fields []field

type field struct {
	name  string
	value json.RawMessage
}

// fieldsOf returns nil for anything but an object with members.
func fieldsOf(raw json.RawMessage) fields {
	parts, _ := rawjson.Split(raw, '{')
	if len(parts) == 0 {
		return nil
	}
	all := make(fields, len(parts)/2)
	for i := range all {
		all[i] = field{decodeName(parts[2*i]), parts[2*i+1]}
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
	size := len("{}")
	for _, f := range all {
		size += len(`"":,`) + len(f.name) + len(f.value)
	}
	text := append(make([]byte, 0, size), '{')
	for i, f := range all {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(appendName(text, f.name), ':')
		text = append(text, f.value...)
	}
	return append(text, '}')
}

// mayBeRewritten is false for the characters that [json.Marshal] copies from any raw value.
func mayBeRewritten(c rune) bool {
	return c <= ' ' || c > '~' || c == '\\' || c == '<' || c == '>' || c == '&'
}

func decodeName(quoted []byte) string {
	if !bytes.ContainsFunc(quoted, mayBeRewritten) {
		return string(bytes.Trim(quoted, `"`))
	}
	var name string
	_ = json.Unmarshal(quoted, &name) // The object is valid.
	return name
}

func appendName(text []byte, name string) []byte {
	if !strings.ContainsFunc(name, mayBeRewritten) && !strings.Contains(name, `"`) {
		return append(text, `"`+name+`"`...)
	}
	quoted, _ := json.Marshal(name) // A string always has an encoding.
	return append(text, quoted...)
}

// marshaled returns a value as results have it: compact, and with HTML's characters escaped.
func marshaled(value json.RawMessage) json.RawMessage {
	if value != nil && !bytes.ContainsFunc(value, mayBeRewritten) {
		return value
	}
	text, _ := json.Marshal(value)
	return text
}
