package rlsplan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// typedTable takes columns in the form name:type.
func typedTable(name string, columns ...string) *survey.Table {
	t := table("public", name)
	for _, c := range columns {
		name, declared, _ := strings.Cut(c, ":")
		t.Def.Columns = append(t.Def.Columns, row.Column{Name: name})
		t.Columns[name] = survey.Column{Type: declared}
	}
	return t
}

func withPolicy(t *survey.Table, roles survey.Roles, using string) *survey.Table {
	t.RowSecurity = true
	t.Policies = append(t.Policies, survey.Policy{Command: "SELECT", Roles: roles, Using: using})
	return t
}

// tiesOf describes the ties of members under a policy of docs. The function f(wanted integer,
// person uuid DEFAULT auth.uid()) has a body. change, if not nil, alters the planner.
func tiesOf(policy, body string, change func(*planner)) string {
	f := survey.Function{
		Schema: "public", Name: "f", Language: "sql", Body: body, Returns: "boolean",
		Args: []string{"wanted", "person"}, ArgTypes: []string{"integer", "uuid"}, Optional: 1, Defaults: "auth.uid()",
	}
	if strings.Contains(body, "BEGIN") {
		f.Language = "plpgsql"
	}
	leads := table("public", "leads")
	leads.View = "SELECT m.who FROM public.members m"
	docs := withPolicy(typedTable("docs", "id:integer", "team:integer", "title:text"), survey.Everyone, policy)
	db := &survey.Database{
		Tables: []*survey.Table{
			docs, leads, typedTable("teams", "id:integer", "wanted:integer"),
			typedTable("members", "team:integer", "who:uuid", "name:character varying(20)", "rank:numeric"),
			withPolicy(typedTable("threads", "id:integer"), survey.Everyone, "(EXISTS ( SELECT FROM public.members m WHERE (m.team = threads.id)))"),
		},
		Functions: []survey.Function{
			f,
			{Schema: "auth", Name: "uid", Language: "sql", Returns: "uuid", Body: "SELECT (auth.jwt() ->> 'sub')::uuid"},
			{Schema: "auth", Name: "jwt", Language: "sql", Returns: "jsonb", Body: "SELECT current_setting('request.jwt.claims')::jsonb"},
			{Schema: "public", Name: "me", Language: "plpgsql", Returns: "uuid", Body: "BEGIN RETURN nullif(current_setting('app.me', true), '')::uuid; END"},
			{Schema: "public", Name: "size", Language: "sql", Args: []string{""}, ArgTypes: []string{"teams"}, Body: "SELECT count(*) FROM members"},
			{Schema: "public", Name: "crosstab", Language: "c", Args: []string{""}, ArgTypes: []string{"text"}},
		},
	}
	config := sqlrole.Config{Settings: map[string]any{sqlrole.ClaimsSetting: sqlrole.AllClaims, "app.me": "sub", "app.none": sqlrole.Unset}}
	pl := &planner{db: db, set: &Set{Config: config}}
	if change != nil {
		change(pl)
	}
	depends := []Dependency{{Table: row.Name{Schema: "public", Table: "members"}}}
	pl.tie("docs", depends, func(tr *tracer) { tr.readPolicies(docs) })
	var all []string
	for _, tie := range depends[0].Ties {
		to := strings.TrimPrefix(strings.Join(append([]string{tie.Setting}, tie.Path...), "/"), sqlrole.ClaimsSetting+"/")
		if !tie.ToActor() {
			to = "row." + tie.RowColumn
		}
		all = append(all, tie.Column+"="+to)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

const (
	toActor = "who=sub"
	toRow   = "team=row.team"
	untied  = ""
	callsF  = "public.f(team)"
)

func TestTiesInPolicies(t *testing.T) {
	const exists = "(EXISTS ( SELECT 1 FROM public.members m WHERE %s))"
	for condition, want := range map[string]string{
		"(m.who = auth.uid())":                                            toActor,
		"(( SELECT auth.uid() AS uid) = m.who)":                           toActor,
		"((m.team = docs.team) AND (m.who = auth.uid()))":                 toActor,
		"(m.team = docs.team)":                                            toRow,
		"((m.name)::text = docs.title)":                                   "name=row.title",
		"((m.who)::text = (auth.jwt() ->> 'sub'::text))":                  toActor,
		"(m.team = (((auth.jwt() -> 'a'::text) ->> 'b'::text))::integer)": "team=a/b",
		"(m.who = public.me())":                                           "who=app.me",
		"((m.who = auth.uid()) OR (m.team = docs.team))":                  untied,
		"(NOT (m.who = auth.uid()))":                                      untied,
		"(m.who <> auth.uid())":                                           untied,
		"((m.who = auth.uid()) IS NOT TRUE)":                              untied,
		"(m.team = (docs.team + 1))":                                      untied,
		"(m.rank = (docs.team)::numeric)":                                 untied,
		"((m.team)::text = docs.title)":                                   untied,
		"((m.name)::text = ((auth.jwt() -> 'a'::text))::text)":            untied,
		"(m.who = (current_setting('app.other'::text))::uuid)":            untied,
		"(m.who = (current_setting('app.none'::text))::uuid)":             untied,
		"(m.who = COALESCE(auth.uid(), m.who))":                           untied,
		"(docs.team = docs.id)":                                           untied,
		"((m.name)::text = (docs.title COLLATE public.loose))":            untied,
	} {
		if got := tiesOf(fmt.Sprintf(exists, condition), "SELECT true", nil); got != want {
			t.Errorf("%s has the ties %q, want %q", condition, got, want)
		}
	}
}

func TestTiesInFunctions(t *testing.T) {
	for body, want := range map[string]string{
		"SELECT 1 FROM members WHERE team = wanted":                                                     toRow,
		"SELECT 1 FROM members WHERE team = f.wanted ORDER BY 1 LIMIT 1":                                toRow,
		"SELECT 1 FROM members WHERE who = $2 GROUP BY team HAVING true OR false":                       toActor,
		"SELECT 1 case, 2 FROM members WHERE who = person":                                              toActor,
		"SELECT 1 FROM members WHERE team BETWEEN 1 AND 2 AND who = person":                             toActor,
		"SELECT 1 FROM members WHERE who = person UNION SELECT 1 FROM members WHERE team = $1":          toRow + " " + toActor,
		"SELECT 1 FROM teams t LEFT JOIN members m ON m.who = person AND m.team = t.id":                 toActor,
		"SELECT 1 FROM (members m JOIN teams t ON m.who = person), teams u":                             toActor,
		"SELECT 1 FROM teams t FULL JOIN members m ON true WHERE m.who = person":                        toActor,
		"WITH RECURSIVE up (id) AS (SELECT $1) SELECT 1 FROM up, members m WHERE m.who = auth.uid()":    toActor,
		"SELECT extract(day FROM now()) FROM members WHERE who = person AND 1 IS DISTINCT FROM 2":       toActor,
		"SELECT 1 FROM threads t WHERE t.id = wanted":                                                   toRow,
		"SELECT f(1, person => person) FROM members WHERE who = person":                                 toActor,
		"BEGIN PERFORM 1 FROM members WHERE team = wanted; RETURN FOUND; END":                           toRow,
		"DECLARE u uuid := auth.uid(); n int; BEGIN SELECT 1 FROM members WHERE who = u INTO n; END":    toActor,
		"DECLARE u uuid; BEGIN u := person; RETURN EXISTS (SELECT FROM members m WHERE m.who = u); END": toActor,
		"BEGIN FOR n IN SELECT 1 FROM members m WHERE m.who = person LOOP RETURN a OR b; END LOOP; END": toActor,

		// The condition does not limit the rows that count.
		"SELECT 1 FROM members WHERE who = person AND true OR true":                                       untied,
		"SELECT 1 case FROM members WHERE who = person":                                                   untied,
		"SELECT (SELECT 1 case), 2 FROM members":                                                          untied,
		"SELECT 1 FROM members WHERE true BETWEEN false AND who = person":                                 untied,
		"SELECT 1 FROM members WHERE CASE WHEN true AND who = person AND true THEN true END":              untied,
		"SELECT 1 FROM members m LEFT JOIN teams t ON m.who = person":                                     untied,
		"SELECT 1 FROM teams t RIGHT JOIN members m ON m.who = person":                                    untied,
		"SELECT 1 FROM teams t FULL JOIN members m ON m.who = person":                                     untied,
		"SELECT 1 FROM members a FULL JOIN members b USING (who) WHERE who = person":                      untied,
		"SELECT 1 FROM members a, members b WHERE a.who = person":                                         untied,
		"SELECT 1 FROM members m (who, team) WHERE m.team = $1":                                           untied,
		"SELECT 1 FROM (SELECT * FROM members LIMIT 1) m WHERE m.who = auth.uid()":                        untied,
		"SELECT 1 FROM members m WHERE EXISTS (SELECT FROM teams WHERE m.who = person)":                   untied,
		"SELECT 1 FROM members WHERE who = person UNION SELECT 1 FROM members":                            untied,
		"BEGIN FOR n IN SELECT 1 FROM members m WHERE true LOOP x := a AND m.who = person; END LOOP; END": untied,

		// The name means something else, or has another value.
		"SELECT 1 FROM members m, teams WHERE m.team = wanted":                       untied,
		"SELECT 1 FROM teams WHERE EXISTS (SELECT FROM members WHERE team = wanted)": untied,
		"SELECT 1 FROM members m, teams f WHERE m.team = f.wanted":                   untied,
		"SELECT 1 FROM members m, unnest('{1}'::int[]) wanted WHERE m.team = wanted": untied,
		"SELECT f(team + 1) FROM members WHERE team = wanted":                        untied,
		"SELECT f(1, person := who) FROM members WHERE who = person":                 untied,
		"SELECT 1 FROM threads": untied,
		"BEGIN wanted := 1; PERFORM 1 FROM members WHERE team = $1; END":                                          untied,
		"BEGIN $1 = 1; PERFORM 1 FROM members WHERE team = wanted; END":                                           untied,
		"BEGIN f.wanted := 1; PERFORM 1 FROM members WHERE team = wanted; END":                                    untied,
		"BEGIN SELECT 1, 2 INTO STRICT n, wanted; PERFORM 1 FROM members WHERE team = wanted; END":                untied,
		"BEGIN FOR wanted IN 1..3 LOOP PERFORM 1 FROM members WHERE team = wanted; END LOOP; END":                 untied,
		"DECLARE wanted int := 1; BEGIN PERFORM 1 FROM members WHERE team = wanted; END":                          untied,
		"DECLARE w ALIAS FOR $1; BEGIN w := 1; PERFORM 1 FROM members WHERE team = wanted; END":                   untied,
		"DECLARE u uuid := person; BEGIN IF a THEN u := b; END IF; PERFORM 1 FROM members WHERE who = u; END":     untied,
		"#variable_conflict use_variable\nDECLARE who uuid; BEGIN PERFORM 1 FROM members WHERE who = person; END": untied,
	} {
		if got := tiesOf(callsF, body, nil); got != want {
			t.Errorf("%s has the ties %q, want %q", body, got, want)
		}
	}
}

const tiedRead = "SELECT 1 FROM members WHERE who = auth.uid()"

func TestSQLThatCouldHideAReadLeavesNoTie(t *testing.T) {
	for _, sql := range []string{
		"SELECT 1 FROM leads", "SELECT 1 FROM teams, members_2030", "SELECT t.size FROM teams t", "TABLE members", "SELECT m.as FROM members m",
		"SELECT set_config('request.jwt.claims', '{}', true)", "SET LOCAL app.me = 1", "EXECUTE q", "CALL p()", "DELETE FROM teams",
		"SELECT crosstab('SELECT 1')", "SELECT query_to_xml('SELECT 1', true, true, '')", "RETURN team FROM members", "SELECT 'unterminated",
		"SELECT 1 FROM teams a JOIN teams b JOIN teams c ON true ON true", "WITH members AS (SELECT 1) SELECT 1 FROM members WHERE who = auth.uid()",
	} {
		if got := tiesOf(callsF, tiedRead+"; "+sql, nil); got != untied {
			t.Errorf("beside %s there are the ties %q, want none", sql, got)
		}
	}
}

func TestCatalogThatCouldHideAReadLeavesNoTie(t *testing.T) {
	if got := tiesOf(callsF, tiedRead, nil); got != toActor {
		t.Fatalf("the ties are %q, want %q", got, toActor)
	}
	for name, change := range map[string]func(*planner){
		"an operator that reads the table": func(pl *planner) { pl.db.Operators = []survey.Operator{{FunctionSchema: "public", Function: "size"}} },
		"another equality":                 func(pl *planner) { pl.db.Operators = []survey.Operator{{Name: "="}} },
		"an observed table":                func(pl *planner) { pl.Observed = map[string][]row.Name{"docs": {{Table: "teams"}}} },
		"a partition of the same name":     func(pl *planner) { pl.db.Shadows = []row.Name{{Schema: "app", Table: "members"}} },
		"a function with a setting":        func(pl *planner) { pl.db.Functions[0].Settings = []string{"request.jwt.claims={}"} },
		"another language":                 func(pl *planner) { pl.db.Functions[2].Language = "plpython3u" },
		"another auth.uid()": func(pl *planner) {
			pl.db.Functions[1].Body = "SELECT CASE WHEN true THEN NULL END"
			pl.unusual = []*survey.Function{&pl.db.Functions[1]}
		},
	} {
		if got := tiesOf(callsF, tiedRead, change); got != untied {
			t.Errorf("with %s there are the ties %q, want none", name, got)
		}
	}
}

func TestActorKey(t *testing.T) {
	const anyRow = "any row"
	for _, c := range []struct {
		value     string
		converted bool
		want      string
	}{
		{`{"a":"Ann"}`, false, "ann"},
		{`{"a":"007"}`, false, "007"},
		{`{"a":7}`, true, "7"},
		{`{"a":"0000000A-0000-4000-8000-000000000001"}`, true, "0000000a-0000-4000-8000-000000000001"},
		{`{"a":null}`, true, ""},
		{`{}`, true, ""},
		{`{"a":"007"}`, true, anyRow},
		{`{"a":" 7"}`, true, anyRow},
		{`{"a":"{0000000a-0000-4000-8000-000000000001}"}`, true, anyRow},
		{`{"a":"10000000000040008000000000000001"}`, true, anyRow},
		{`{"a":7e0}`, false, anyRow},
		{`{"a":{"b":1}}`, false, anyRow},
		{``, false, anyRow},
	} {
		tie := Tie{Setting: "app.claims", Path: []string{"a"}, Converted: c.converted}
		got, known := tie.ActorKey(sqlrole.Identity{Settings: []string{"App.Claims", c.value}})
		if !known {
			got = anyRow
		}
		if got != c.want {
			t.Errorf("the key of %s (converted: %t) is %q, want %q", c.value, c.converted, got, c.want)
		}
	}
}

func FuzzTies(f *testing.F) {
	f.Add("DECLARE u uuid := auth.uid(); BEGIN SELECT 1 INTO n FROM (members m LEFT JOIN teams t ON m.who = u) WHERE f($1, person => me()); END")
	f.Add("SELECT FROM ( JOIN members ON")
	f.Add("BEGIN x := (SELECT ; FOR")
	f.Fuzz(func(t *testing.T, body string) {
		if got := tiesOf(callsF, body, nil); got != untied && !strings.Contains(body, "=") && !strings.Contains(strings.ToLower(body), "threads") {
			t.Errorf("%s has the ties %q without a comparison", body, got)
		}
	})
}
