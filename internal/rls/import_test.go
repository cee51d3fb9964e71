package rls_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls"
)

// These tests say what a policy becomes. Policies are written as PostgreSQL prints them. That the
// translations select PostgreSQL's rows is shown in test/integration/rowsecurity.

// newTable returns a table on which both client roles have every privilege.
func newTable(name string, policies ...survey.Policy) *survey.Table {
	t := &survey.Table{
		Name: row.Name{Schema: "public", Table: name}, Columns: map[string]survey.Column{},
		RowSecurity: len(policies) > 0, Policies: policies, Bypass: []string{"owner"}, Delete: survey.Everyone,
	}
	t.Def = &row.Table{Name: t.Name, Engine: row.PostgreSQL, Key: []int{0}}
	for _, c := range []struct {
		name, declared string
		kind           row.Kind
	}{
		{"id", "integer", row.Int},
		{"team", "integer", row.Int},
		{"who", "uuid", row.UUID},
		{"label", "text", row.Text},
		{"open", "boolean", row.Bool},
		{"at", "timestamp with time zone", row.TimestampTZ},
	} {
		t.Def.Columns = append(t.Def.Columns, row.Column{Name: c.name, Type: row.Type{Kind: c.kind, Engine: row.PostgreSQL}})
		t.Columns[c.name] = survey.Column{Type: c.declared, Select: survey.Everyone, Insert: survey.Everyone, Update: survey.Everyone}
	}
	return t
}

func permissive(command, using string) survey.Policy {
	return survey.Policy{Name: "p", Command: command, Permissive: true, Roles: survey.Everyone, Using: using}
}

func forRoles(roles survey.Roles, p survey.Policy) survey.Policy {
	p.Roles = roles
	return p
}

func restrictive(command, using string) survey.Policy {
	return survey.Policy{Name: "r", Command: command, Roles: survey.Everyone, Using: using}
}

func function(language, name, returns, body string, args ...string) survey.Function {
	f := survey.Function{Schema: "public", Name: name, Language: language, Returns: returns, Body: body, Args: args, Execute: survey.Everyone}
	for range args {
		f.ArgTypes = append(f.ArgTypes, "integer")
	}
	return f
}

var functions = []survey.Function{
	function("sql", "is_member", "boolean", "SELECT EXISTS (SELECT FROM members m WHERE m.team = t AND m.who = auth.uid())", "t"),
	function("plpgsql", "branching", "boolean", "BEGIN IF t = 1 THEN RETURN true; END IF; RETURN t = 3; END", "t"),
	function("sql", "my_teams", "integer[]", "SELECT array_agg(team) FROM members WHERE who = auth.uid()"),
	function("sql", "first_label", "text", "SELECT label FROM members WHERE who = auth.uid()"),
	function("plpgsql", "first_into", "boolean", "DECLARE o boolean; BEGIN SELECT open INTO o FROM members WHERE team = t; RETURN o; END", "t"),
	function("plpgsql", "handled", "boolean", "BEGIN RETURN t = 1; EXCEPTION WHEN others THEN RETURN false; END", "t"),
	function("plpgsql", "looping", "boolean", "BEGIN LOOP RETURN true; END LOOP; END"),
	function("sql", "calls_looping", "boolean", "SELECT looping()"),
	function("sql", "endless", "boolean", "SELECT endless()"),
	function("plpython3u", "foreign_code", "boolean", "return True"),
}

var options = rls.Options{Clock: true, Settings: map[string]any{
	"request.jwt.claims": "$claims", "app.label": "label", "app.team": "team",
	"app.mode": "'it''s'", "app.flag": "'off'", "app.bypass": "$unset",
}}

// importItems translates a table in a database that also has members without policies, own with a
// policy that can be translated, and odd with one that cannot.
func importItems(items *survey.Table, o rls.Options) (*rls.Table, []query.Rule) {
	db := &survey.Database{Engine: row.PostgreSQL, Roles: survey.Everyone, Functions: functions, Tables: []*survey.Table{
		items, newTable("members"), newTable("odd", permissive("ALL", "((id % 2) = 0)")), newTable("own", permissive("ALL", "(who = auth.uid())")),
	}}
	entities := map[row.Name]string{}
	for _, t := range db.Tables {
		entities[t.Name] = t.Table
	}
	tables, rules := rls.Import(db, entities, o)
	return tables[items.Name], rules
}

func TestImportTranslatesExpressions(t *testing.T) {
	for _, c := range []struct{ policy, want string }{
		{"true", "TRUE"},
		{"(who = auth.uid())", "who = $actor.id"},
		{"(who = ( SELECT auth.uid() AS uid))", "who = $actor.id"},
		{"(auth.role() = 'authenticated'::text)", "$actor.id IS NOT NULL"},
		{"(label = (auth.jwt() ->> 'plan'::text))", "label = $actor.plan"},
		{"(label = ((auth.jwt() -> 'app_metadata'::text) ->> 'org'::text))", "label = $actor.app_metadata.org"},
		{"(team = (NULLIF(current_setting('app.team'::text, true), ''::text))::integer)", "team = $actor.team"},
		{"(open AND (NOT (team = 1)))", "open AND NOT (team = 1)"},
		{"(team = ANY (ARRAY[1, 2]))", "team IN (1, 2)"},
		{"(label = 'it''s'::text)", "label = 'it''s'"},
		{"(at < now())", "at < $now"},
		{"(team = ANY (public.my_teams()))", "team IN (SELECT members.team FROM public.members WHERE members.who = $actor.id)"},
		{"public.branching(team)", "branching(team)"},
		{"(team IN ( SELECT members.team FROM public.members WHERE (members.who = auth.uid())))", "team IN (SELECT members.team FROM public.members WHERE members.who = $actor.id)"},
		{"(EXISTS ( SELECT 1 FROM public.own o WHERE (o.id = items.team)))", "EXISTS (SELECT 1 FROM VISIBLE own o WHERE o.id = items.team)"},
		{"(label = current_setting('app.mode'::text))", "label = 'it''s'"},
		{"(open OR (current_setting('app.flag'::text, true) = 'on'::text))", "open"},
		{"(open OR (NULLIF(current_setting('app.flag'::text), ''::text))::boolean)", "open"},
		{"(open OR (current_setting('app.bypass'::text, true) = 'on'::text))", "open"},
		{"(open AND (current_setting('app.bypass'::text, true) IS NULL))", "open"},
		{
			"(EXISTS ( SELECT FROM (public.members m LEFT JOIN public.own o ON ((o.id = m.id))) WHERE (m.team = items.team)))",
			"EXISTS (SELECT 1 FROM public.members m WHERE m.team = items.team)",
		},
		{
			"(EXISTS ( SELECT FROM (public.members m LEFT JOIN public.own o ON ((o.id = m.id))) WHERE ((m.team = items.team) AND (m.open OR o.open))))",
			"EXISTS (SELECT 1 FROM public.members m WHERE m.team = items.team AND (EXISTS (SELECT 1 FROM VISIBLE own o WHERE o.id = m.id AND (m.open OR o.open))" +
				" OR (m.open AND NOT (EXISTS (SELECT 1 FROM VISIBLE own o WHERE o.id = m.id)))))",
		},
	} {
		got, _ := importItems(newTable("items", permissive("SELECT", c.policy)), options)
		if got.Select.Condition != c.want || got.Select.Problem != "" {
			t.Errorf("%s\n got %s (%s)\nwant %s", c.policy, got.Select.Condition, got.Select.Problem, c.want)
		}
	}
}

func TestColumnComparedWithItselfIsTranslatedWithAWarning(t *testing.T) {
	served := options
	served.Token = true
	for condition, want := range map[string]string{
		"(m.team = m.team)":                " WHERE m.team IS NOT NULL",
		"((m.team >= m.team) IS NOT TRUE)": " WHERE m.team IS NULL",
		"((m.team < m.team) IS NOT TRUE)":  "",
		"(NOT (m.team <> m.team))":         " WHERE m.team IS NOT NULL",
	} {
		got, _ := importItems(newTable("items", permissive("SELECT", "(EXISTS ( SELECT FROM public.members m WHERE "+condition+"))")), served)
		if want = "EXISTS (SELECT 1 FROM public.members m" + want + ")"; got.Select.Condition != want {
			t.Errorf("%s\n got %s (%s)\nwant %s", condition, got.Select.Condition, got.Select.Problem, want)
		}
		if w := got.Select.Warnings; len(w) != 1 || !strings.HasPrefix(w[0], "m.team is compared with itself") {
			t.Errorf("%s has the warnings %q, want one about m.team", condition, w)
		}
	}
}

func TestImportReturnsTheRulesThatConditionsCall(t *testing.T) {
	got, rules := importItems(newTable("items", permissive("SELECT", "public.is_member(team)")), options)
	want := []query.Rule{{
		Name: "is_member", Args: []string{"t"},
		Where: "EXISTS (SELECT 1 FROM public.members m WHERE m.team = $t AND m.who = $actor.id)",
	}}
	if diff := cmp.Diff(want, rules); diff != "" || got.Select.Condition != "is_member(team)" {
		t.Errorf("condition %s, rules (-want +got):\n%s", got.Select.Condition, diff)
	}
}

func TestImportClosesWhatItCannotTranslate(t *testing.T) {
	for _, c := range []struct{ policy, problem string }{
		{"((id % 2) = 0)", `policy "p": arithmetic (%) is not supported`},
		{"(public.first_label() IS NOT NULL)", "in first_label(): it takes the first of several rows"},
		{"(public.first_into(team) OR true)", "in first_into(): o is selected from the first of several rows"},
		{"public.handled(team)", "in handled(): an EXCEPTION handler is not supported"},
		{"public.calls_looping()", `policy "p": in looping(): the statement LOOP is not supported`},
		{"(( SELECT count(DISTINCT m.team) AS count FROM public.members m) > 1)", "DISTINCT in an aggregate is not supported"},
		{"(team IN ( SELECT DISTINCT ON (m.who) m.team FROM public.members m))", "DISTINCT ON is not supported"},
		{"(at < LOCALTIMESTAMP)", "LOCALTIMESTAMP is not supported"},
		{"public.endless()", "endless()"},
		{"public.foreign_code()", "plpython3u"},
		{"(NOT (team = ANY (public.my_teams())))", "the negation of"},
		{"(at > (now() - '1 day'::interval))", "the interval '1 day' is not in hours"},
		{"(current_setting('app.label'::text, true) IS NULL)", "whether $actor.label is NULL could differ"},
		{"(label = current_setting('app.bypass'::text))", "is declared unset"},
		{"(team IN ( SELECT o.team FROM (public.members m LEFT JOIN public.own o ON (true))))", "selecting team from the right side"},
		{"(( SELECT count(*) AS count FROM (public.members m LEFT JOIN public.own o ON (true))) > 1)", "count() over an outer join"},
		{"(team = ( SELECT m.team FROM (public.members m LEFT JOIN public.own o ON (true))))", "in a subquery for one value"},
		{"(EXISTS ( SELECT FROM ((public.members m LEFT JOIN public.own o ON (true)) JOIN public.own p ON (o.open))))", "an inner join after"},
		{"(EXISTS ( SELECT FROM (public.members m LEFT JOIN public.own o ON (true)), public.own p))", "a table after an outer join"},
		{"(EXISTS ( SELECT FROM (public.members m FULL JOIN public.own o ON (true))))", "FULL JOIN is not supported"},
		{"(EXISTS ( SELECT FROM public.members m WHERE (m.team = m.team)))", "is compared with itself"},
		{"(label = current_setting('app.unmapped'::text))", "app.unmapped"},
		{"(EXISTS ( SELECT FROM public.odd))", `it depends on public.odd: policy "p": arithmetic (%) is not supported`},
	} {
		got, _ := importItems(newTable("items", permissive("SELECT", c.policy)), options)
		if got.Select.Condition != rls.Closed || !strings.Contains(got.Select.Problem, c.problem) {
			t.Errorf("%s is %s with the problem %q, want it closed with %q", c.policy, got.Select.Condition, got.Select.Problem, c.problem)
		}
	}
}

// conditions is what a table allows, without the columns.
type conditions struct{ Select, Insert, Update, UpdateCheck, Delete string }

func TestImportCombinesPoliciesAndGrants(t *testing.T) {
	const (
		closed       = rls.Closed
		untranslated = "((id % 2) = 0)"
	)
	reads := func(condition string) conditions { return conditions{condition, closed, closed, "", closed} }
	checked := permissive("ALL", "open")
	checked.Check = "(team = 1)"
	for _, c := range []struct {
		name     string
		policies []survey.Policy
		change   func(*survey.Table)
		want     conditions
	}{
		{name: "one command", policies: []survey.Policy{permissive("DELETE", "open")}, want: conditions{closed, closed, closed, "", "open"}},
		{name: "all commands", policies: []survey.Policy{permissive("ALL", "open")}, want: conditions{"open", "open", "open", "", "open"}},
		{name: "WITH CHECK", policies: []survey.Policy{checked}, want: conditions{"open", "team = 1", "open", "team = 1", "open"}},
		{
			name: "permissive policies", want: reads("open OR team = 1"),
			policies: []survey.Policy{permissive("SELECT", "open"), permissive("SELECT", "(team = 1)")},
		},
		{
			name: "restrictive policy", want: reads("open AND team = 1"),
			policies: []survey.Policy{permissive("SELECT", "open"), restrictive("SELECT", "(team = 1)")},
		},
		{name: "restrictive policy alone", policies: []survey.Policy{restrictive("SELECT", "true")}, want: reads(closed)},
		{
			name: "untranslated permissive policy", want: reads("open"),
			policies: []survey.Policy{permissive("SELECT", "open"), permissive("SELECT", untranslated)},
		},
		{
			name: "untranslated restrictive policy", want: reads(closed),
			policies: []survey.Policy{permissive("SELECT", "open"), restrictive("SELECT", untranslated)},
		},
		{
			name: "policy for signed-in users", want: reads("$actor.id IS NOT NULL AND open"),
			policies: []survey.Policy{forRoles(survey.SignedIn, permissive("SELECT", "open"))},
		},
		{
			name: "restriction for anonymous users", want: reads("$actor.id IS NOT NULL OR open"),
			policies: []survey.Policy{permissive("SELECT", "true"), forRoles(survey.Anonymous, restrictive("SELECT", "open"))},
		},
		{name: "policy for another role", policies: []survey.Policy{forRoles(0, permissive("SELECT", "true"))}, want: reads(closed)},
		{
			name: "privilege of one role", policies: []survey.Policy{permissive("DELETE", "open")},
			change: func(t *survey.Table) { t.Delete = survey.SignedIn },
			want:   conditions{closed, closed, closed, "", "$actor.id IS NOT NULL AND open"},
		},
		{
			name: "key that no role may read", policies: []survey.Policy{permissive("SELECT", "true")},
			change: func(t *survey.Table) { t.Columns["id"] = survey.Column{Type: "integer"} }, want: reads(closed),
		},
		{
			name: "role that bypasses the policies", policies: []survey.Policy{permissive("ALL", "true")},
			change: func(t *survey.Table) { t.Exempt = survey.SignedIn }, want: reads(closed),
		},
	} {
		items := newTable("items", c.policies...)
		if c.change != nil {
			c.change(items)
		}
		out, _ := importItems(items, options)
		got := conditions{out.Select.Condition, out.Insert.Condition, out.Update.Condition, out.Update.Check, out.Delete.Condition}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestImportKeepsTheColumnsThatEveryRoleWasGranted(t *testing.T) {
	items := newTable("items", permissive("ALL", "true"))
	items.Columns["label"] = survey.Column{Type: "text", Select: survey.SignedIn, Update: survey.Everyone}
	items.Columns["who"] = survey.Column{Type: "uuid", Select: survey.Everyone}
	got, _ := importItems(items, options)
	if diff := cmp.Diff([]string{"id", "team", "who", "open", "at"}, got.Select.Columns); diff != "" {
		t.Errorf("readable columns (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"id", "team", "label", "open", "at"}, got.Update.Columns); diff != "" {
		t.Errorf("writable columns (-want +got):\n%s", diff)
	}
}

func TestImportOptionsCloseTables(t *testing.T) {
	items := newTable("items", permissive("SELECT", "(at < now())"))
	for name, o := range map[string]rls.Options{
		"no clock":       {},
		"failing policy": {Clock: true, Failing: map[row.Name]string{items.Name: "it raises"}},
	} {
		if got, _ := importItems(items, o); got.Select.Condition != rls.Closed || got.Select.Problem == "" {
			t.Errorf("%s: %+v, want it closed with a problem", name, got.Select)
		}
	}
}
