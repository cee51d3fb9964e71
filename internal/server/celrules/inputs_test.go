package celrules

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

func TestNoSpellingOfAnInputEvadesAGuard(t *testing.T) {
	t.Parallel()
	env, err := GuardEnv()
	if err != nil {
		t.Fatal(err)
	}
	const (
		lower = `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`
		upper = `"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"`
	)
	integer, text := row.Type{Kind: row.Int}, row.Type{Kind: row.Text, Collation: row.Locale}
	sevens := []string{`7`, `"7"`, `"007"`, `7.0`, `0.7e1`}
	eights := []string{`8`, `"8"`}
	actor := tidewire.Actor{ID: "7", Claims: map[string]any{
		"banned": []any{int64(7)}, "texts": []any{"7"}, "keyed": map[string]any{"7": true}, "teams": []any{"7", "8"},
	}}
	for _, c := range []struct {
		guard           string
		typ             row.Type
		denied, allowed []string
	}{
		{`input.x != 7`, integer, sevens, eights},
		{`"7" != input["x"]`, integer, sevens, eights},
		{`input.x != actor.id`, integer, sevens, eights},
		{`string(input.x) != "7"`, integer, sevens, eights},
		{`input.?x.orValue(0) != 7`, integer, sevens, eights},
		{`input.?x != optional.of(7)`, integer, sevens, eights},
		{`input.?x.optMap(v, v != 7).orValue(true)`, integer, sevens, eights},
		{`input.all(name, name == "code" || input[name] != 7)`, integer, sevens, eights},
		{`input.x == 7 ? has(actor.claims.admin) : true`, integer, sevens, eights},
		{`!(input.x in actor.claims.banned)`, integer, sevens, eights},
		{`!(input.x in actor.claims.texts)`, integer, sevens, eights},
		{`!(input.x in actor.claims.keyed)`, integer, sevens, eights},
		{`!actor.claims.banned.exists(b, b == input.x)`, integer, sevens, eights},
		{`!(7 in input.x)`, integer, []string{`[8, 7]`, `[8, "7"]`}, []string{`[]`, `["8"]`}},
		{`input.x.all(i, i != 7)`, integer, []string{`[8, 7]`, `[8, "7"]`}, []string{`[]`, `["8"]`}},
		{`input.x != 1.5`, row.Type{Kind: row.Numeric}, []string{`1.5`, `"1.50"`}, []string{`"1.51"`}},
		{`input.x != ` + lower, row.Type{Kind: row.UUID}, []string{lower, upper}, []string{`"b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`}},
		{`input.x != "2030-01-01T00:00:00Z"`, row.Type{Kind: row.TimestampTZ}, []string{`"2030-01-01T01:00:00+01:00"`}, []string{`"2030-01-01T01:00:00Z"`}},
		{`input.x != "hr"`, row.Type{Kind: row.Opaque, Name: "citext"}, []string{`"HR"`}, []string{`"it"`}},
		{`input.x != "hr"`, row.SQLiteType("TEXT", "", false), []string{`{"$text":"hr"}`}, []string{`"HR"`}},
		{`input.x != "hr"`, row.SQLiteType("TEXT", "NOCASE", false), []string{`"HR"`}, []string{`"it"`}},
		{`input.x != true`, row.SQLiteType("BOOLEAN", "", false), []string{`true`, `1`}, []string{`false`, `0`}},
		{`input.x != 7`, row.SQLiteType("INTEGER", "", false), append(sevens, `{"$int":"7"}`), eights},
		{`input.x != 7`, row.SQLiteType("NUMERIC", "", false), append(sevens, `" 7.0 "`), eights},

		// Values that the query tells apart stay apart, and no spelling gains access.
		{`input.x != "7"`, text, []string{`"7"`}, []string{`"007"`, `"7 "`}},
		{`input.x != "hr"`, text, []string{`"hr"`}, []string{`"HR"`}},
		{`input.x != 8 && input.code != "7"`, integer, eights, sevens},
		{`input.x != null`, integer, []string{`null`}, sevens},
		{`input.x == 7`, integer, []string{`"7"`, `8`}, []string{`7`}},
		{`input.x == ` + upper, row.Type{Kind: row.UUID}, []string{lower}, []string{upper}},
		{`input.x in actor.claims.teams && input.x != 7`, integer, append(sevens, `8`), []string{`"8"`}},
	} {
		guard, err := NewQueryGuard(env, "q", c.guard, []query.InputParam{{Name: "code", Type: text}, {Name: "x", Type: c.typ}})
		if err != nil {
			t.Errorf("%s: %v", c.guard, err)
			continue
		}
		ask := func(value string) error {
			input := fmt.Appendf(nil, `{"code": "007", "x": %s}`, value)
			return guard(t.Context(), tidewire.Access{Actor: actor, Action: tidewire.ActionQuery, Channel: "q", Input: input})
		}
		for _, value := range c.denied {
			if err := ask(value); !errors.Is(err, tidewire.ErrDenied) {
				t.Errorf("%s for %s = %v, want a denial", c.guard, value, err)
			}
		}
		for _, value := range c.allowed {
			if err := ask(value); err != nil {
				t.Errorf("%s for %s = %v, want nil", c.guard, value, err)
			}
		}
	}
}
