package candidates_test

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/candidates"
)

func encode(t *testing.T, all []candidates.Candidate) string {
	text, err := json.Marshal(append([]candidates.Candidate{}, all...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAValueHasTheRelationToItsSource(t *testing.T) {
	for _, c := range []struct {
		kind         row.Kind
		relation     candidates.Relation
		stored, want string
	}{
		{row.Int, candidates.AtMost, `7`, `[{"x":7}]`},
		{row.Int, candidates.AtLeast, `7`, `[{"x":8},{"x":7}]`},
		{row.Text, candidates.Member, `"[\"a\", \"b\"]"`, `[{"x":"a"},{"x":"b"}]`},
		{row.Text, candidates.Member, `"{\"key\": 1}"`, `[{"x":"key"}]`},
		{row.Text, candidates.Member, `"plain"`, `[]`},
		{row.Int, candidates.Less, `7`, `[{"x":6}]`},
		{row.Int, candidates.Equal, `null`, `[]`},
		{row.Float, candidates.Less, `2.5`, `[{"x":2}]`},
		{row.Numeric, candidates.Greater, `"2.50"`, `[{"x":"3"}]`},
		{row.Date, candidates.Greater, `"2024-02-29"`, `[{"x":"2024-03-01"}]`},
		{row.TimestampTZ, candidates.Less, `"2024-01-01T00:00:00Z"`, `[{"x":"2023-12-31T23:59:59Z"}]`},
		{row.UUID, candidates.Greater, `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`, `[{"x":"ffffffff-ffff-ffff-ffff-ffffffffffff"}]`},
		{row.Text, candidates.Greater, `"2024-12-31"`, `[{"x":"2025-01-01"}]`},
		{row.Text, candidates.Less, `"2024-01-01T10:00:00.000Z"`, `[{"x":"2024-01-01T09:59:59.000Z"}]`},
		{row.Text, candidates.Greater, `"a1"`, `[{"x":"a10"}]`},
		{row.Text, candidates.Part, `"A title that is too long is cut after the preceding word"`, `[{"x":"A title that is too long is cut after the"},{"x":""}]`},
		{row.Text, candidates.Pattern, `"ann"`, `[{"x":"ann%"},{"x":"%"}]`},
	} {
		typ := row.Type{Kind: c.kind}
		stored, err := row.ParseJSON(typ, []byte(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		in := candidates.Input{Name: "x", Type: typ, Determined: true, Sources: []candidates.Source{{Type: typ, Relation: c.relation}}}
		if got := encode(t, candidates.For([]candidates.Input{in}, [][]row.Value{{stored}}, []string{"9"})); got != c.want {
			t.Errorf("%s with relation %d: got %s, want %s", c.stored, c.relation, got, c.want)
		}
	}
}

func TestAnUndeterminedInputHasFurtherChoices(t *testing.T) {
	integer := row.Type{Kind: row.Int}
	equal, bound := []candidates.Source{{Type: integer}}, []candidates.Source{{Type: integer, Relation: candidates.AtMost}}
	for _, c := range []struct {
		in   candidates.Input
		want string
	}{
		{candidates.Input{Type: integer, Sources: equal}, `[{"x":7},{"x":9}]`},
		{candidates.Input{Type: integer, Sources: equal, List: true, Optional: true}, `[{"x":[7]},{"x":[9]},{}]`},
		{candidates.Input{Type: integer, Sources: bound, Optional: true}, `[{},{"x":7}]`},
		{candidates.Input{Type: integer}, `[{"x":9},{"x":0}]`},
		{candidates.Input{Type: row.Type{Kind: row.Date}}, `[{"x":"1970-01-01"},{"x":"2100-01-01"}]`},
		{candidates.Input{Type: row.Type{Kind: row.Bool}}, `[{"x":false},{"x":true}]`},
		{candidates.Input{Type: row.Type{Kind: row.Bytes}, List: true, Determined: true}, `[{"x":[]}]`},
		{candidates.Input{Type: integer, Sources: equal, Determined: true, Nullable: true}, `[{"x":7},{"x":null}]`},
		{candidates.Input{Type: integer, Sources: bound, Unguarded: true}, `[{"x":7},{"x":null},{"x":0},{"x":9}]`},
	} {
		c.in.Name = "x"
		got := encode(t, candidates.For([]candidates.Input{c.in}, [][]row.Value{{row.IntValue(7)}}, []string{`"ann"`, `"09"`}))
		if got != c.want {
			t.Errorf("%+v: got %s, want %s", c.in, got, c.want)
		}
	}
}

func TestCandidatesAreBoundedAndVaryEachInputEarly(t *testing.T) {
	var many []row.Value
	for n := range int64(100) {
		many = append(many, row.IntValue(n))
	}
	var inputs []candidates.Input
	for _, name := range []string{"a", "b"} {
		integer := row.Type{Kind: row.Int}
		inputs = append(inputs, candidates.Input{Name: name, Type: integer, Sources: []candidates.Source{{Type: integer}}})
	}
	all := candidates.For(inputs, [][]row.Value{many}, nil)
	const want = `[{"a":0,"b":0},{"a":1,"b":0},{"a":0,"b":1}]`
	if got := encode(t, all[:3]); len(all) != candidates.Max || got != want {
		t.Errorf("got %d candidates that begin with %s, want %d and %s", len(all), got, candidates.Max, want)
	}
}
