package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/survey"
)

func TestFunctionsOffTheSearchPathAreReported(t *testing.T) {
	const ofRole = `ALTER ROLE tidewire SET search_path = "$user", public, extensions`
	for _, c := range []struct{ body, path, fix string }{
		{body: "SELECT salt()", fix: ofRole},
		{body: "SELECT salt()", path: `""`, fix: "ALTER FUNCTION public.f SET search_path = extensions"},
		{body: "SELECT salt()", path: "extensions"},
		{body: "SELECT extensions.salt()"},
		{body: "SELECT gen_random_uuid(), CAST(1 AS text)"},
		{body: "INSERT INTO salt (a) VALUES (1)"},
	} {
		f := survey.Function{Schema: "public", Name: "f", Language: "sql", Body: c.body}
		if c.path != "" {
			f.Settings = []string{"search_path=" + c.path}
		}
		db := &survey.Database{User: "tidewire", Names: survey.Names{Builtins: []string{"gen_random_uuid"}}, Functions: []survey.Function{f}}
		for _, name := range []string{"salt", "gen_random_uuid", "cast"} {
			db.Functions = append(db.Functions, survey.Function{Schema: "extensions", Name: name, Language: "c"})
		}
		docs, p, fix := table("public", "docs", "id"), &Plan{}, ""
		docs.Def.Columns[0].Default = "public.f()"
		(&planner{db: db}).reportSearchPath(p, docs)
		for _, finding := range p.Findings {
			fix += finding.Fix
		}
		if fix != c.fix {
			t.Errorf("%s with the path %q has the fix %q, want %q", c.body, c.path, fix, c.fix)
		}
	}
}

func TestUnqualifiedCallsFollowTheSearchPath(t *testing.T) {
	for _, c := range []struct{ body, path, want string }{
		{body: "SELECT allowed()", want: "public "},
		{body: "SELECT other.allowed()", want: "other "},
		{body: "SELECT allowed()", path: "other", want: "other "},
		{body: "SELECT allowed()", path: "other, public", want: "public other "},
		{body: "SELECT allowed()", path: `""`},
		{body: "SELECT switch(), allowed()", want: "public other "},
		{body: "SELECT allowed() FROM switch()", want: "public other "},
		{body: "SET SCHEMA 'other'; SELECT allowed()", want: "public other "},
		{body: "SELECT beside_a_type()", want: "other "},
	} {
		f := survey.Function{Schema: "public", Name: "f", Language: "sql", Body: c.body}
		if c.path != "" {
			f.Settings = []string{"search_path=" + c.path}
		}
		r := newReach(&survey.Database{
			Tables: []*survey.Table{table("public", "staff", "id"), table("other", "staff", "id")},
			Functions: []survey.Function{
				f,
				{Schema: "public", Name: "allowed", Language: "sql", Body: "SELECT id FROM public.staff"},
				{Schema: "other", Name: "allowed", Language: "sql", Body: "SELECT id FROM other.staff"},
				{Schema: "public", Name: "switch", Language: "sql", Body: "SELECT set_config('search_path', 'other', true)"},
				{Schema: "extensions", Name: "citext_eq", Language: "c"},
				{Schema: "extensions", Name: "beside_a_type", Language: "sql", Body: "SELECT id FROM other.staff"},
			},
		})
		r.follow("public.f()", scope{})
		got := ""
		for _, d := range r.dependencies() {
			got += d.Table.Schema + " "
		}
		if got != c.want {
			t.Errorf("%s with the path %q reads tables in %q, want %q", c.body, c.path, got, c.want)
		}
	}
}
