package write

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzFieldsAgreeWithTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{`{}`, ` [ ] `, `null`, `"{"`, `{"":1,"a\"":[1,{"b":"]\\"}],"<é":"a: b, &"}`, ` [ { "\u0061" : 1 } ,2] `} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		all := fieldsOf(text)
		want, err := json.Marshal(json.RawMessage(text))
		if err != nil {
			return
		}
		if got := marshaled(text); !bytes.Equal(got, want) {
			t.Errorf("marshaled = %s, want %s", got, want)
		}
		if got := mapRows(text, func(_ int, item json.RawMessage) json.RawMessage { return marshaled(item) }); !bytes.Equal(got, want) {
			t.Errorf("mapRows = %s, want %s", got, want)
		}
		byName := map[string]json.RawMessage{}
		for _, member := range all {
			byName[member.name] = member.value
		}
		var decoded map[string]json.RawMessage
		_ = json.Unmarshal(text, &decoded) // Other values than objects have no members.
		if len(byName)+len(decoded) > 0 && (!reflect.DeepEqual(byName, decoded) || !isSameJSON(all.encode(), text)) {
			t.Errorf("fieldsOf = %s, want %s", all.encode(), text)
		}
	})
}
