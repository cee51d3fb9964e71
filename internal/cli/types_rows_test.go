package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// hasType reports whether a JSON value has a TypeScript type of the forms that `types` generates.
func hasType(value any, typ string) bool {
	typ, nullable := strings.CutSuffix(typ, " | null")
	if typ == "unknown" {
		return true
	}
	alternatives := strings.Split(typ, " | ")
	switch v := value.(type) {
	case nil:
		return nullable
	case []any:
		element, ok := strings.CutPrefix(strings.TrimSuffix(typ, "[]"), "readonly ")
		return ok && !slices.ContainsFunc(v, func(e any) bool { return !hasType(e, strings.Trim(element, "()")) })
	case bool:
		return slices.Contains(alternatives, "boolean")
	case float64:
		return slices.Contains(alternatives, "number")
	case string:
		return slices.Contains(alternatives, "string") || slices.Contains(alternatives, "'"+v+"'")
	}
	return false
}

// mistyped serves the table t, and returns the values that lack their column's generated type.
func mistyped(t *testing.T, config string, wantRows int) (values []string) {
	t.Helper()
	config += "queries: [{name: all, from: t, guard: public}]\n"
	module, _, err := tw(t, nil, "types", "-c", writeConfig(t, config))
	if err != nil {
		t.Fatal(err)
	}
	members := regexp.MustCompile(`(?m)^  readonly (\w+): (.+)$`).FindAllStringSubmatch(module, -1)
	_, body := readQuery(t, serve(t, config, nil), "all", "{}", `{"id":"ann"}`)
	rows, _ := decoded(body).(map[string]any)["rows"].([]any)
	if len(rows) != wantRows {
		t.Fatalf("want %d rows in %s", wantRows, body)
	}
	for _, r := range rows {
		cells := r.(map[string]any)
		if len(cells) != len(members) {
			t.Fatalf("a row has %d columns, and its type %d", len(cells), len(members))
		}
		for _, m := range members {
			if value, ok := cells[m[1]]; !ok || !hasType(value, m[2]) {
				values = append(values, fmt.Sprintf("%v as %s", value, m[2]))
			}
		}
	}
	return values
}

// The query language reference lists the exceptions.
// Shows F12.
func TestGeneratedTypesAgreeWithRows(t *testing.T) {
	t.Parallel()
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		db := newAppDB(t, testenv.Postgres(t), "CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE pair AS (n int, at timestamptz)")
		for name := range strings.FieldsSeq("citext hstore ltree cube seg intarray lo isn") {
			db.super("CREATE EXTENSION " + name)
		}
		var columns, first, second string
		for i, sample := range strings.Split(typeSamples+"\nint8 | 9007199254740993 | 0", "\n") {
			f := strings.Split(sample, " | ")
			values := func(v string) string { return fmt.Sprintf(", '%s', array_fill('%[1]s'::%s, '{1}')", v, f[0]) }
			columns += fmt.Sprintf(", c%d %s, a%[1]d %[2]s[]", i, f[0])
			first, second = first+values(f[1]), second+values(f[2])
		}
		db.sql("CREATE DOMAIN email AS citext; CREATE TABLE t (id int PRIMARY KEY" + columns + ", holes int[]); " +
			"INSERT INTO t VALUES (1" + first + ", '{1,NULL}'), (2" + second + ", '{}'); INSERT INTO t VALUES (3)")
		want := []string{
			"[1 <nil>] as readonly number[] | null",
			"NaN as number | null", "[NaN] as readonly number[] | null",
		}
		if got := mistyped(t, db.config(""), 3); !slices.Equal(got, want) {
			t.Errorf("mistyped values = %q, want %q", got, want)
		}
	})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		var columns, first, second string
		for i, f := range [][3]string{
			{"INTEGER", "1", "'2'"},
			{"BIGINT", "-1", "0"},
			{"REAL", "0.5", "1"},
			{"DECIMAL(9, 2)", "1.5", "'2.25'"},
			{"BOOLEAN", "1", "0"},
			{"TEXT", "'a'", "1"},
			{"VARCHAR(3)", "'a'", "1.5"},
			{"BLOB", "x'00ff'", "x''"},
			{"DATETIME", "'2026-01-02 03:04:05'", "1798159633"},
			{"DATE", "'2026-01-02'", "2461042.5"},
			{"UUID", "'f0000000-0000-0000-0000-000000000001'", "'1'"},
			{"JSON", `'{"a":[1]}'`, "'1'"},
			{"", "'a'", "x'00'"},
		} {
			columns += fmt.Sprintf(", c%d %s", i, f[0])
			first, second = first+", "+f[1], second+", "+f[2]
		}
		path, _ := sqliteFile(t, "CREATE TABLE t (id INTEGER PRIMARY KEY"+columns+"); "+
			"INSERT INTO t VALUES (1"+first+"), (2"+second+"); INSERT INTO t (id) VALUES (3)")
		if got := mistyped(t, openConfig+"streams: {objects: memory}\ndatabase: sqlite:"+path+"\n", 3); got != nil {
			t.Errorf("mistyped values = %q", got)
		}
	})
}
