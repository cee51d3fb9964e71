package query

import (
	"bytes"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/base/rawjson"
)

// readPlain fills empty values from a JSON object in the form that [Query.Input] writes: without
// spaces between its members, and without escapes in their names. It returns false for any other
// text, and may have added some members then. Reads bind thousands of such inputs, which a
// [json.Decoder] takes many times longer to split.
func (in values) readPlain(text []byte) (ok bool) {
	if len(text) < 2 || text[0] != '{' || text[len(text)-1] != '}' || !json.Valid(text) {
		return false
	}
	for rest := text[1 : len(text)-1]; len(rest) > 0; {
		name, after, found := bytes.Cut(rest[1:], []byte(`":`))
		if rest[0] != '"' || !found || !plainName(name) || in[string(name)] != nil {
			return false
		}
		end := rawjson.ValueEnd(after, 0)
		if value := after[:end]; len(bytes.TrimSpace(value)) < len(value) {
			return false
		}
		in[string(name)] = after[:end:end]
		rest = after[min(end+1, len(after)):]
	}
	return true
}

func plainName(name []byte) bool {
	return !bytes.ContainsFunc(name, func(r rune) bool { return r == '"' || r == '\\' || r >= 0x80 })
}
