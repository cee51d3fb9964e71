package write

import (
	"bytes"
	"encoding/json"
	"maps"
	"testing"
)

func FuzzMembers(f *testing.F) {
	for _, seed := range []string{`{"a":[{"b":1e-5}],"c":"[["}`, `{"a":1,"a":2}`, `{"a":`, `{}x`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		got, err := members(raw)
		if err != nil || len(got) == 0 {
			return
		}
		raw = bytes.TrimSpace(raw)
		var want map[string]json.RawMessage
		same := func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }
		if err := json.Unmarshal(raw, &want); err != nil || !maps.EqualFunc(got, want, same) {
			t.Errorf("members = %s, want %s (%v)", got, want, err)
		}
		if depth, _ := measure(raw); depth < 1 || depth > len(raw)/2 {
			t.Errorf("depth = %d", depth)
		}
	})
}
