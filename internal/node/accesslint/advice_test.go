package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// advise returns the problems, each followed by "!" if it is a leak.
func advise(q declared.Query, m declared.Mutation) (problems string) {
	cfg := declared.All{
		Rules: []declared.Rule{
			{Name: "earns", Args: []string{"n"}, Where: "salary > $n"},
			{Name: "member", Args: []string{"o"}, Where: "$o IN (SELECT org FROM staff WHERE name = $actor.id)"},
			{Name: "loop", Args: []string{"o"}, Where: "loop($o)"},
		},
		Entities: []declared.Entity{
			{Name: "person", From: "public.staff", Visible: "org = $actor.org", Hide: []string{"salary"}, Writable: []string{"team", "bonus"}, Write: "bonus <= salary"},
			{Name: "team", From: "teams", Columns: []string{"name", "team"}},
			{Name: "tag", From: "tags"},
			{Name: "payGrade", From: "grades", Hide: []string{"salary"}},
		},
		Queries: []declared.Query{q}, Mutations: []declared.Mutation{m},
	}
	for _, a := range accesslint.Advise(cfg) {
		problems += a.Message
		if a.Code == accesslint.CodeLeak {
			problems += "!"
		}
	}
	return problems
}

func wantSuffix(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.HasSuffix(got, want) || want == "" && got != "" {
		t.Errorf("%s: got %q, want it to end in %q", what, got, want)
	}
}

func TestInputsThatProbeHiddenData(t *testing.T) {
	for _, c := range []struct{ entity, where, want string }{
		{"person", "salary > $n", "staff.salary with $n!"},
		{"person", `NOT (name = 'a' OR "salary" BETWEEN $a AND 9)`, "staff.salary with $a!"},
		{"person", "salary = $n", "staff.salary with $n"},
		{"person", "earns($n)", "staff.salary with $n!"},
		{"person", "salary > 5 AND name = $name", ""},
		{"person", "salary > $actor.level AND salary < $now", ""},
		{"person", "member($org)", ""},
		{"person", "loop($org)", ""},
		{"person", "name = 'salary > $n' -- salary > $n", ""},
		{"team", "budget > $n", "teams.budget with $n"},
		{"team", "id = $id AND lower(name) LIKE $p::text", ""},
		{"tag", "EXISTS (SELECT 1 FROM staff s WHERE s.name LIKE $p)", `"person" hides!`},
		{"tag", "EXISTS (SELECT 1 FROM staff s WHERE s.id = tags.owner AND s.name LIKE $p)", `"person" hides`},
		{"tag", "$p IN (SELECT name FROM public.staff)", `"person" hides`},
		{"tag", "(SELECT max(salary) FROM VISIBLE person) > $n", "staff.salary with $n!"},
		{"tag", "(SELECT max(salary) FROM VISIBLE payGrade) > $n", "grades.salary with $n!"},
		{"tag", "EXISTS (SELECT 1 FROM teams t JOIN staff AS s ON s.name = $p)", `"person" hides`},
		{"tag", "EXISTS (SELECT 1 FROM VISIBLE person s WHERE s.name LIKE $p)", ""},
		{"tag", "EXISTS (SELECT 1 FROM staff s WHERE s.org = $actor.org AND s.name LIKE $p)", ""},
		{"tag", "EXISTS (SELECT 1 FROM staff s WHERE s.id = owner AND tags.name = $p)", ""},
		{"tag", "owner IN (SELECT id FROM staff) AND name = $p", ""},
		{"tag", "EXISTS (SELECT", ""},
	} {
		wantSuffix(t, c.where, advise(declared.Query{Entity: c.entity, Where: c.where, Guard: "public"}, declared.Mutation{}), c.want)
	}
	include := map[string]declared.Include{"rich": {Many: "person", Where: "salary > $n"}}
	for name, c := range map[string]struct {
		query declared.Query
		want  string
	}{
		"include":    {declared.Query{Entity: "team", Include: include, Guard: "public"}, "with $n!"},
		"guarded":    {declared.Query{Entity: "person", Where: "salary > $n", Guard: "actor.claims.hr"}, "with $n"},
		"unfiltered": {declared.Query{SQL: "SELECT 1 FROM public.staff WHERE name = $p", Unfiltered: true}, "around its entity"},
		"policy":     {declared.Query{Entity: "tag", Where: "(meta->>'n')::int > 1", Policy: "row.a"}, "up to the limit of a policy"},
		"filtered":   {declared.Query{SQL: "SELECT 1 FROM staff WHERE name = $p"}, ""},
	} {
		wantSuffix(t, name, advise(c.query, declared.Mutation{}), c.want)
	}
	for column, want := range map[string]string{"bonus": "staff.salary with $bonus", "team": ""} {
		wantSuffix(t, column, advise(declared.Query{}, declared.Mutation{Entity: "person", Update: map[string]any{column: "$v"}}), want)
	}
}
