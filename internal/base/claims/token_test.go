package claims_test

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/base/claims"
)

func TestTokenTravelsBesideTheAttributes(t *testing.T) {
	const attributes = `{"id":"ann","org":7}`
	with := claims.WithToken([]byte(attributes), map[string]any{"id": "u", "jti": "a", "org": 7})
	if want := `{"id":"ann","org":7,"tidewire.token":{"id":"u","jti":"a"}}`; string(with) != want {
		t.Errorf("WithToken = %s, want %s", with, want)
	}
	if got := claims.WithoutToken(with); string(got) != attributes {
		t.Errorf("WithoutToken = %s, want %s", got, attributes)
	}
	for _, c := range []struct{ attributes, name, want string }{
		{string(with), "id", `"u"`},
		{string(with), "org", "7"},
		{string(with), "exp", ""},
		{`{"id":"ann","jti":"a"}`, "jti", `"a"`},
		{`{"id":"ann","jti":"a"}`, "id", ""},
	} {
		var all map[string]json.RawMessage
		if err := json.Unmarshal([]byte(c.attributes), &all); err != nil {
			t.Fatal(err)
		}
		if got := claims.FromToken(all, c.name); string(got) != c.want {
			t.Errorf("FromToken(%s, %s) = %s, want %s", c.attributes, c.name, got, c.want)
		}
	}
}

func TestText(t *testing.T) {
	for value, want := range map[string]string{
		`7`: `"7"`, `-1.5`: `"-1.5"`, `true`: `"true"`, `false`: `"false"`, `"e"`: `"e"`, `null`: `null`, ``: ``,
		`["a"]`: `["a"]`, `{"a":1}`: `{"a":1}`, `1e+21`: `[1e+21]`,
	} {
		if got := claims.Text([]byte(value)); string(got) != want {
			t.Errorf("Text(%s) = %s, want %s", value, got, want)
		}
	}
}
