package documents

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/access"
)

func declared(pattern, updates string, key ...string) Declared {
	return Declared{Pattern: pattern, Options: Options{Row: &access.RowGuard{Entity: "page"}, Updates: updates}, Key: key}
}

func (d Declared) mapping(key, columns map[string]string) Declared {
	d.Row.Key = key
	d.Columns = columns
	return d
}

func TestConflictsAreFound(t *testing.T) {
	t.Parallel()
	part, renamed := map[string]string{"section": "part"}, map[string]string{"id": "page"}
	for _, c := range []struct {
		name      string
		engine    row.Engine
		all       []Declared
		want      string // the index and the start of the only problem
		undecided []string
	}{
		{"a table each", row.PostgreSQL, []Declared{declared("a.{id}", "x"), declared("b.{id}", "X")}, "", nil},
		{"one table", row.PostgreSQL, []Declared{declared("a.{id}", "x"), declared("b.{id}", "public.x")}, `1 the table public.x also stores "a.{id}"`, nil},
		{"SQLite ignores case", row.SQLite, []Declared{declared("a.{id}", "x"), declared("b.{id}", "main.X")}, "1 the table", nil},
		{"a wildcard", row.SQLite, []Declared{declared("a.{id}.v*", "x")}, "0 names that differ only at the wildcard", nil},
		{"a last wildcard", row.SQLite, []Declared{declared("a.{id}.**", "x")}, "0 names that differ only at the wildcard", nil},
		{"outside the key", row.SQLite, []Declared{declared("a.{id}.{part}", "x", "id")}, "0 {part} is not in the primary key", nil},
		{"a composite key", row.SQLite, []Declared{declared("{org}.{id}", "x", "org", "id")}, "", nil},
		{"a mapped column", row.SQLite, []Declared{declared("a.{id}.{part}", "x", "id").mapping(nil, part)}, "", nil},
		{"named like a renamed key", row.SQLite, []Declared{declared("a.{page}.{id}", "x", "id").mapping(renamed, nil)}, "0 {id} is not", nil},
		{"a misspelled key", row.SQLite, []Declared{declared("a.{page}", "x", "id")}, "", nil},
		{"an unknown key", row.SQLite, []Declared{declared("a.{id}.{part}", "x")}, "", []string{"id", "part"}},
		{"an unknown key with a column", row.SQLite, []Declared{declared("a.{id}.{part}", "x").mapping(nil, part)}, "", nil},
		{"an unknown, renamed key", row.SQLite, []Declared{declared("a.{page}.{part}", "x").mapping(renamed, nil)}, "", []string{"part"}},
	} {
		var got []string
		for i, d := range c.all {
			for _, conflict := range FindConflicts(c.engine, c.all[:i], d) {
				got = append(got, fmt.Sprint(i, " ", conflict.Message))
			}
		}
		if len(got) != min(1, len(c.want)) || !strings.HasPrefix(strings.Join(got, ""), c.want) {
			t.Errorf("%s: conflicts = %q, want %q", c.name, got, c.want)
		}
		if got := c.all[0].Undecided(); !slices.Equal(got, c.undecided) {
			t.Errorf("%s: undecided = %v, want %v", c.name, got, c.undecided)
		}
	}
}

func TestAPartHasOneSpelling(t *testing.T) {
	t.Parallel()
	text, small, uuid := row.Type{Kind: row.Text}, row.Type{Kind: row.Int, Bits: 16}, row.Type{Kind: row.UUID}
	for _, c := range []struct {
		typ        row.Type
		part, want string // want is the value, or a part of the error
	}{
		{text, "Title", "Title"},
		{text, "a=2Eb", "a.b"},
		{text, "a=b", `must be written "a=3Db"`},
		{text, "a=20", "ends in a space"},
		{text, "a=00", "cannot store"},
		{small, "-7", "-7"},
		{small, "07", `must be written "7"`},
		{small, "70000", "cannot store"},
		{uuid, "0B0E3F1C-0000-4000-8000-000000000000", `must be written "0b0e3f1c`},
	} {
		value, err := parsePart(c.typ, c.part)
		if err == nil && string(row.AppendText(nil, value)) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("parsePart(%q) = %v, %v, want %s", c.part, value, err, c.want)
		}
	}
}

func TestFillMatchesItsPattern(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]string{"doc:{id}": "doc:a=2Eb", "p.{id}.{part}": "p.a=2Eb._", "p.{id}.v*.**": "p.a=2Eb.v_._"} {
		if got := fill(pattern, map[string]string{"id": "a.b"}); got != want {
			t.Errorf("fill(%q) = %q, want %q", pattern, got, want)
		}
	}
}
