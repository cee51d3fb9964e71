package celrules

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
)

// typesTable has a column of each type, with one row of values and one of NULLs.
func typesTable(t *testing.T) (table *row.Table, full, null row.Row) {
	t.Helper()
	table = &row.Table{Name: row.Name{Schema: "public", Table: "things"}, Key: []int{0}}
	add := func(name string, typ row.Type, text string) {
		v, err := row.ParseText(typ, text)
		if err != nil {
			t.Fatal(err)
		}
		table.Columns = append(table.Columns, row.Column{Name: name, Type: typ})
		full, null = append(full, v), append(null, row.Value{})
	}
	for _, c := range []struct {
		name string
		oid  uint32
		text string
	}{
		{"id", 20, "9223372036854775807"},
		{"b", 16, "true"},
		{"f", 701, "NaN"},
		{"t", 25, "é"},
		{"u", 2950, "F0000000-0000-0000-0000-00000000000a"},
		{"ts", 1114, "2026-11-30 12:00:00.25"},
		{"tz", 1184, "2026-11-30 13:00:00+01"},
		{"d", 1082, "2026-11-30"},
		{"y", 17, `\x6162`},
		{"n", 1700, "1.5"},
		{"j", 3802, "{}"},
		{"end", 1184, "infinity"},
	} {
		typ, _ := row.PostgresType(c.oid, row.C)
		add(c.name, typ, c.text)
	}
	add("e", row.Type{Kind: row.Enum, Name: "mood", Labels: []string{"sad", "ok"}}, "ok")
	return table, full, null
}

const (
	shows = "shows"
	hides = "hides"
	fails = "fails"
)

func outcome(policy live.Policy, actor string, r live.PolicyRow) string {
	switch visible, err := policy(json.RawMessage(actor), r); {
	case err != nil:
		return fails
	case visible:
		return shows
	}
	return hides
}

// Shows S04 and S05.
func TestPoliciesInCELDecide(t *testing.T) {
	t.Parallel()
	table, full, null := typesTable(t)
	const ann = `{"id":"ann","org":"o1","level":3,"roles":["editor"],"nested":{"x":true}}`
	for _, c := range []struct {
		policy, actor string
		full, null    string
	}{
		{"true", "", shows, shows},
		{"row.id == 9223372036854775807", "", shows, hides},
		{"row.id > 9223372036854775806", "", shows, hides},
		{"row.b", "", shows, hides},
		{"!row.b", "", hides, hides},
		{"row.f != row.f", "", shows, hides}, // CEL's NaN
		{`row.t == "é" && row.t.size() == 1`, "", shows, hides},
		{`row.u == "f0000000-0000-0000-0000-00000000000a"`, "", shows, hides},
		{`row.ts == timestamp("2026-11-30T12:00:00.25Z")`, "", shows, hides},
		{`row.tz < timestamp("2026-11-30T12:00:01Z") && row.tz.getFullYear() == 2026`, "", shows, hides},
		{`row.d == timestamp("2026-11-30T00:00:00Z")`, "", shows, hides},
		{`row.y == b"ab"`, "", shows, hides},
		{`row.e in ["ok", "happy"]`, "", shows, hides},
		// NULL is neither true nor false.
		{`row.t != "x"`, "", shows, hides},
		{`!(row.t == "x")`, "", shows, hides},
		{`row.t == "x" || true`, "", shows, shows},
		{"row.id > 3 || row.b", "", shows, hides},
		{"has(row.t)", "", shows, hides},
		{"!has(row.t)", "", hides, shows},
		{`!has(row.t) || row.t == "é"`, "", shows, shows},
		{`row.?t.orValue("none") == "none"`, "", hides, shows},
		{`row.t == row.t`, "", shows, hides},
		// The actor, as guards see it.
		{`actor.id == "ann"`, ann, shows, shows},
		{`actor.id == ""`, `{"id":null}`, shows, shows},
		{`actor.id == ""`, "null", shows, shows},
		{`actor.id == ""`, "", shows, shows},
		{`actor.claims.org == "o1" && row.id >= actor.claims.level`, ann, shows, hides},
		{`"editor" in actor.claims.roles && actor.claims.nested.x == true`, ann, shows, shows},
		{`actor.claims.org == "o1"`, `{"id":"bob"}`, hides, hides},
		{`!(actor.claims.org == "o1")`, `{"id":"bob"}`, hides, hides},
		{`actor.claims.admin == true || row.t == "é"`, ann, shows, hides},
		{`has(actor.claims.id)`, ann, hides, hides},
		// The policy cannot decide.
		{`1 / (row.id - row.id) == 1`, "", fails, hides},
		{`actor.claims.org > 3`, ann, fails, fails},
		{`actor.id == ""`, `{"id":7}`, fails, fails},
		{`actor.id == ""`, `[]`, fails, fails},
		{`row.end > timestamp("2026-01-01T00:00:00Z")`, "", fails, hides},
		{strings.Repeat("[1,2,3,4,5,6,7,8,9,0].all(x, ", 7) + "row.id > 0" + strings.Repeat(")", 7), "", fails, fails},
	} {
		policy, err := NewPolicy(table, c.policy)
		if err != nil {
			t.Errorf("%s: %v", c.policy, err)
			continue
		}
		if got := outcome(policy, c.actor, live.PolicyRow{Table: table, Row: full}); got != c.full {
			t.Errorf("%s for %s %s the row, want %s", c.policy, c.actor, got, c.full)
		}
		if got := outcome(policy, c.actor, live.PolicyRow{Table: table, Row: null}); got != c.null {
			t.Errorf("%s for %s %s the row of NULLs, want %s", c.policy, c.actor, got, c.null)
		}
	}
}

// Shows S05.
func TestValuesThatAreNotTheColumnsAreFailures(t *testing.T) {
	t.Parallel()
	column := func(name, declared string) row.Column {
		return row.Column{Name: name, Type: row.SQLiteType(declared, "", false)}
	}
	table := &row.Table{Name: row.Name{Schema: "main", Table: "t"}, Engine: row.SQLite, Key: []int{0}, Columns: []row.Column{column("i", "INTEGER"), column("b", "BOOLEAN"), column("t", "TEXT"), column("x", "")}}
	for _, c := range []struct {
		policy string
		row    row.Row
		want   string
	}{
		{"row.i > 0", row.Row{row.IntValue(1)}, shows},
		{"row.i > 0", row.Row{row.TextValue("1")}, fails},
		{"row.i > 0", row.Row{row.FloatValue(1.5)}, fails},
		{"row.b", row.Row{{}, row.IntValue(1)}, shows},
		{"row.b", row.Row{{}, row.IntValue(0)}, hides},
		{"row.b", row.Row{{}, row.IntValue(2)}, fails},
		{`row.t == "a"`, row.Row{{}, {}, row.BytesValue([]byte("a"))}, fails},
		{`row.x == "a"`, row.Row{{}, {}, {}, row.TextValue("a")}, shows},
		{`row.x == 1`, row.Row{{}, {}, {}, row.FloatValue(1)}, shows},
		{`row.x == "a"`, row.Row{{}, {}, {}, row.IntValue(1)}, hides},
		{`row.x > "a"`, row.Row{{}, {}, {}, row.IntValue(1)}, fails},
		{`row.x > "a"`, row.Row{{}, {}, {}, {}}, hides},
	} {
		policy, err := NewPolicy(table, c.policy)
		if err != nil {
			t.Fatal(err)
		}
		if got := outcome(policy, "", live.PolicyRow{Table: table, Row: c.row}); got != c.want {
			t.Errorf("%s %s %v, want %s", c.policy, got, c.row, c.want)
		}
	}
	policy, err := NewPolicy(table, "row.i > 0")
	if err != nil {
		t.Fatal(err)
	}
	// A new column before it changes nothing, but another type does.
	moved := &row.Table{Name: table.Name, Engine: row.SQLite, Key: []int{0}, Columns: []row.Column{column("new", "TEXT"), column("i", "INTEGER")}}
	retyped := &row.Table{Name: table.Name, Engine: row.SQLite, Key: []int{0}, Columns: []row.Column{column("i", "TEXT")}}
	dropped := &row.Table{Name: table.Name, Engine: row.SQLite, Key: []int{0}, Columns: []row.Column{column("x", "")}}
	for _, c := range []struct {
		r    live.PolicyRow
		want string
	}{
		{live.PolicyRow{Table: moved, Row: row.Row{row.TextValue("a"), row.IntValue(1)}}, shows},
		{live.PolicyRow{Table: retyped, Row: row.Row{row.TextValue("1")}}, fails},
		{live.PolicyRow{Table: dropped, Row: row.Row{row.IntValue(1)}}, fails},
	} {
		if got := outcome(policy, "", c.r); got != c.want {
			t.Errorf("%v %s, want %s", c.r.Row, got, c.want)
		}
	}
}

// A policy caches a bounded number of actors.
// Shows S05.
func TestPolicyActorsAreBounded(t *testing.T) {
	t.Parallel()
	a := &actors{known: map[string]Actor{}}
	for i := range 3 * maxActors {
		actor, err := a.read(json.RawMessage(fmt.Sprintf(`{"id":"%d"}`, i)))
		if err != nil || actor.ID != fmt.Sprint(i) {
			t.Fatalf("%+v, %v", actor, err)
		}
	}
	if len(a.known) > maxActors {
		t.Errorf("%d actors", len(a.known))
	}
}
