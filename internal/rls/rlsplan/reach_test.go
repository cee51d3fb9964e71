package rlsplan

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

func table(schema, name string, columns ...string) *survey.Table {
	t := &survey.Table{Name: row.Name{Schema: schema, Table: name}, Def: &row.Table{}, Columns: map[string]survey.Column{}}
	for _, c := range columns {
		t.Def.Columns = append(t.Def.Columns, row.Column{Name: c})
		t.Columns[c] = survey.Column{}
	}
	return t
}

// reachOf follows the call of a function with a body.
func reachOf(f survey.Function) *reach {
	teams, leads := table("public", "teams", "id", "name"), table("public", "leads")
	teams.RowSecurity, teams.Bypass = true, []string{"owner"}
	teams.Policies = []survey.Policy{{Command: "SELECT", Roles: survey.Everyone, Using: "EXISTS (SELECT FROM auth.users u WHERE u.email = 'a')"}}
	leads.View = "SELECT m.who FROM public.members m WHERE m.rank > 1"
	f.Schema, f.Name, f.Language = "public", "f", "plpgsql"
	r := newReach(&survey.Database{
		Tables:    []*survey.Table{table("public", "members", "team", "who", "rank"), teams, leads, table("auth", "users", "email")},
		Functions: []survey.Function{f},
	})
	r.follow("public.f(team)", scope{})
	return r
}

func TestDependencies(t *testing.T) {
	const whole = "public.members "
	for _, c := range []struct {
		function survey.Function
		want     string
	}{
		{survey.Function{Body: "SELECT count(*) FROM members m WHERE m.who = $1 -- rank"}, "public.members[team who] "},
		{survey.Function{Body: `SELECT 1 FROM ONLY public."members" WHERE members.rank = f(1)`}, "public.members[team rank] "},
		{survey.Function{Body: "SELECT who FROM leads"}, "public.members[team who rank] "},
		{survey.Function{Body: "SELECT * INTO found FROM members"}, whole},
		{survey.Function{Body: "SELECT to_jsonb(m) FROM members AS m"}, whole},
		{survey.Function{Body: "SELECT members FROM members"}, whole},
		{survey.Function{Body: "SELECT m.full_name FROM members m"}, whole},
		{survey.Function{Body: "SELECT b FROM members m (a, b)"}, whole},
		{survey.Function{Body: "SELECT who FROM members; EXECUTE q"}, whole},
		{survey.Function{Body: "SELECT id FROM teams"}, "public.teams[id] auth.users[email] "},
		{survey.Function{Body: "SELECT id FROM teams", Definer: "owner"}, "public.teams[id] "},
		{survey.Function{Body: "SELECT 'FROM members', users FROM users"}, ""},
		{survey.Function{Body: "SELECT email FROM users", Settings: []string{"search_path=auth, public"}}, "auth.users[email] "},
	} {
		got := ""
		for _, d := range reachOf(c.function).dependencies() {
			got += d.Table.String()
			if d.Columns != nil {
				got += fmt.Sprint(d.Columns)
			}
			got += " "
		}
		if got != c.want {
			t.Errorf("%s reads %q, want %q", c.function.Body, got, c.want)
		}
	}
}

func TestClock(t *testing.T) {
	for _, c := range []struct {
		function survey.Function
		want     string
	}{
		{survey.Function{Body: "RETURN at < pg_catalog.NOW()"}, "now() in f()"},
		{survey.Function{Body: "RETURN at < CURRENT_DATE"}, "current_date in f()"},
		{survey.Function{Body: "RETURN at < 'today'::date"}, "'today' in f()"},
		{survey.Function{Body: "RETURN at < $2", Defaults: "now()"}, "now() in f()"},
		{survey.Function{Body: `RETURN age > 3 AND "current_date" IS NULL`}, ""},
	} {
		if got := reachOf(c.function).clock; got != c.want {
			t.Errorf("the clock of %s is %q, want %q", c.function.Body, got, c.want)
		}
	}
}

func FuzzFollow(f *testing.F) {
	f.Add("SELECT m.* FROM public.members AS m, teams WHERE f(current_setting('a.b', true))")
	f.Add("members")
	f.Add("FROM members AS")
	f.Fuzz(func(t *testing.T, body string) {
		r := reachOf(survey.Function{Body: body})
		if n := len(r.dependencies()); n > 3 {
			t.Errorf("%d dependencies on three tables", n)
		}
	})
}
