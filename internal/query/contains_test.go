package query_test

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Unknown leaves a row to the database.
func TestMemoryDecidesContainsWhereAllLocalesAgree(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		title, text string
		want        query.Truth
	}{
		{"Fix Login", "login", query.True},
		{"Fix Login", "logout", query.False},
		{"100%", "0%", query.True},
		{"1000", "0%", query.False},
		{"Issue", "bug", query.False},
		{"Issue", "issue", query.Unknown}, // In Turkish it does not match.
		{"issue", "Issue", query.Unknown},
		{"\u212aelvin", "kelvin", query.Unknown},
		{"kelvin", "\u212aelvin", query.Unknown},
	} {
		for where, want := range map[string]query.Truth{"contains(title, $t)": c.want, "NOT contains(title, $t)": query.True - c.want} {
			q, err := query.Compile(query.Definition{Name: "q", Where: where}, posts())
			if err != nil {
				t.Fatal(err)
			}
			input, _ := json.Marshal(map[string]string{"t": c.text})
			in, err := q.Input(input, nil)
			if err != nil {
				t.Fatal(err)
			}
			b, err := q.Bind(in)
			if err != nil {
				t.Fatal(err)
			}
			r := make(row.Row, len(q.Table.Columns))
			if got := b.NewSets().Match(r); got == query.True {
				t.Errorf("%s holds for NULL", where)
			}
			r[q.Table.Column("title")] = row.TextValue(c.title)
			if got := b.NewSets().Match(r); got != want || (b.Match(r) == query.True) == (want == query.False) {
				t.Errorf("%s for %q and %q = %v, and may match: %v; want %v", where, c.title, c.text, got, b.Match(r), want)
			}
		}
	}
}
