package exposure_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/write/exposure"
	"github.com/tidewire/tidewire/mutation"
)

func TestOtherSpellingsMeanTheSameValue(t *testing.T) {
	const upper = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
	actor := mutation.Actor{ID: "7", Claims: map[string]any{
		"org": upper, "mail": "Ann", "name": "a<b", "verified": true, "roles": map[string]any{"08": "admin", "7": "guest"},
	}}
	integer, text := row.Type{Kind: row.Int}, row.Type{Kind: row.Text, Collation: row.Locale}
	for _, c := range []struct {
		typ     row.Type
		isCheap bool
		input   string
		want    string
	}{
		{integer, false, `{"a":7}`, `[{"a":"7"}]`},
		{integer, false, `{"a":9,"b":5}`, `[{"a":"9","b":"5"}]`},
		{integer, true, `{"a":9}`, `[{"a":"9"}]`},
		{integer, true, `{"a":[9]}`, `[{"a":["9"]}]`},
		{integer, true, `{"a":null}`, `[]`},
		{integer, false, `{"a":7,"b":8}`, `[{"a":"7","b":8} {"a":7,"b":"08"} {"a":"7","b":"08"} {"a":"7","b":"8"}]`},
		{row.Type{Kind: row.Numeric}, true, `{"a":"1.5"}`, `[{"a":1.5}]`},
		{row.Type{Kind: row.UUID}, false, `{"a":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}`, `[{"a":"` + upper + `"}]`},
		{text, true, `{"a":"8","b":"ann"}`, `[]`},
		{text, true, `{"a":"a\u003cb"}`, `[]`},
		{row.SQLiteType("TEXT", "", false), true, `{"a":"8","b":"ann"}`, `[]`},
		{row.SQLiteType("TEXT", "NOCASE", false), false, `{"a":"ann"}`, `[{"a":"Ann"}]`},
		{row.SQLiteType("INTEGER", "", false), false, `{"a":1}`, `[{"a":"1"}]`},
	} {
		var q exposure.Query
		if c.isCheap {
			q.GuardInputs = []string{"a", "b"}
		}
		in := exposure.RowInput{JSON: []byte(c.input), Types: map[string]row.Type{"a": c.typ, "b": c.typ}}
		if got := fmt.Sprintf("%s", q.OtherSpellings(in, actor, false)); got != c.want {
			t.Errorf("%s as %v: got %s, want %s", c.input, c.typ.Kind, got, c.want)
		}
	}
}

func TestOtherSpellingsAreBounded(t *testing.T) {
	integer := row.Type{Kind: row.Int}
	in := exposure.RowInput{JSON: []byte(`{"a":7,"b":7,"c":7}`), Types: map[string]row.Type{"a": integer, "b": integer, "c": integer}}
	actor := mutation.Actor{ID: "7", Claims: map[string]any{"padded": "07"}}
	if got := new(exposure.Query).OtherSpellings(in, actor, false); len(got) != 7 {
		t.Errorf("got %s, want 7 inputs", got)
	}
}
