package rls_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls"
)

func TestNamesInFunctionsAreResolvedAsInPostgreSQL(t *testing.T) {
	const readsStaff, inPublic, inApp = "SELECT EXISTS (SELECT FROM staff)", "FROM public.staff", "FROM app.staff"
	const appFirst = "app, public"
	anonymousLacks := map[string]survey.Roles{"app": survey.Anonymous}
	ownerLacks := func(d survey.Denied) survey.Names { return survey.Names{Owners: map[string]survey.Denied{"owner": d}} }
	for _, c := range []struct {
		body, path, definer string
		names               survey.Names
		want                string // in the rules, or in the problem
	}{
		{body: readsStaff, want: inPublic},
		{body: readsStaff, names: survey.Names{SearchPath: appFirst}, want: inApp},
		{body: readsStaff, names: survey.Names{SearchPath: appFirst}, path: "public", want: inPublic},
		{body: readsStaff, path: `APP, "public"`, want: inApp},
		{body: readsStaff, path: `"public, app"`, want: "staff is not a supported table"},
		{body: readsStaff, definer: "app", want: inApp},
		{body: readsStaff, names: survey.Names{ClientRoles: []string{"app"}}, want: "only one client role has the schema app"},
		{body: readsStaff, names: survey.Names{SearchPath: appFirst, Unusable: anonymousLacks}, want: "lacks USAGE on the schema app"},
		{body: readsStaff, path: "ext, public", names: survey.Names{Shadows: []row.Name{{Schema: "ext", Table: "staff"}}}, want: "not a supported table"},
		{body: "SELECT EXISTS (SELECT FROM pg_roles)", want: "may be a system catalog"},
		{body: "SELECT app.yes()", names: survey.Names{Unusable: anonymousLacks}, want: "lacks USAGE on the schema app"},
		{body: "RETURN app.yes()", names: survey.Names{Unusable: anonymousLacks}, want: "yes()"},
		{body: "SELECT yes()", path: "app", names: survey.Names{Builtins: []string{"yes"}}, want: "yes() is overloaded"},
		{body: "SELECT app.yes()", definer: "owner", names: ownerLacks(survey.Denied{Schemas: []string{"app"}}), want: "lacks USAGE on the schema app"},
		{body: "SELECT app.yes()", definer: "owner", names: ownerLacks(survey.Denied{Functions: []string{"app.yes"}}), want: "may not call yes()"},
		{body: readsStaff, definer: "owner", names: ownerLacks(survey.Denied{Tables: []string{"public.staff"}}), want: "may not read all of public.staff"},
		{body: "SELECT EXISTS (SELECT FROM staff WHERE lower(label) = 'a')", path: "app", want: "lower() may be the function of the schema app"},
		{
			body:  "SELECT EXISTS (SELECT FROM staff WHERE id IN (1, 2))",
			names: survey.Names{Operators: []survey.Operator{{Schema: "public", Name: "="}}}, want: "= may be the operator of the schema public",
		},
		{body: "SELECT 'a'::rank = 'a'", path: `""`, want: "the type rank is not on the search path"},
		{body: "SELECT EXISTS (SELECT FROM staff WHERE app.takes_int(label))", want: "PostgreSQL cannot compare staff.label (text) with the argument 1"},
		{body: "SELECT EXISTS (SELECT FROM staff WHERE at < 'now'::timestamptz)", want: "the cast of 'now' to timestamptz is not supported"},
	} {
		f := function("sql", "f", "boolean", c.body)
		f.Definer = c.definer
		if c.path != "" {
			f.Settings = []string{"search_path=" + c.path}
		}
		db := &survey.Database{Engine: row.PostgreSQL, Roles: survey.Everyone, Names: c.names, Enums: []string{"public.rank"}}
		db.Functions = []survey.Function{
			function("sql", "yes", "boolean", "SELECT true"), function("sql", "takes_int", "boolean", "SELECT true", "n"),
			function("sql", "lower", "text", "SELECT 'a'", "n"),
		}
		for i := range db.Functions {
			db.Functions[i].Schema = "app"
		}
		db.Functions = append(db.Functions, f)
		items, other := newTable("items", permissive("SELECT", "public.f()")), newTable("staff")
		other.Schema, other.Def.Schema = "app", "app"
		db.Tables = []*survey.Table{items, newTable("staff"), other}
		tables, rules := rls.Import(db, map[row.Name]string{items.Name: "items"}, options)
		if got := fmt.Sprint(tables[items.Name].Select.Problem, rules); !strings.Contains(got, c.want) {
			t.Errorf("%+v\n got %s", c, got)
		}
	}
}

func TestClaimsAreReadAsPostgreSQLReadsTheToken(t *testing.T) {
	o := options
	o.Token = true
	o.DecidesRole = func(name string) bool { return name == "anon" }
	for _, c := range []struct{ policy, want, casts string }{
		{"(label = (auth.jwt() ->> 'jti'::text))", `label = $actor.jti."::text"`, "[]"},
		{"((auth.jwt() ->> 'id'::text) <> '7'::text)", `$actor.id."::text" <> '7'`, "[]"},
		{"(team = ((auth.jwt() ->> 'team'::text))::integer)", "team = $actor.team", "[{[team] integer}]"},
		{"(((auth.jwt() ->> 'exp'::text))::bigint > 5)", `$actor.exp."::text" > 5`, "[{[tidewire.token exp] bigint}]"},
		{"(label = (auth.uid())::text)", "label = $actor.id", "[{[id] uuid} {[id] uuid::text}]"},
		{"(EXISTS ( SELECT FROM public.own))", "EXISTS (SELECT 1 FROM VISIBLE own own)", "[{[id] uuid}]"},
		{"(label = current_setting('request.jwt.claim.org'::text, true))", rls.Closed, "[]"},
		{"(auth.role() <> 'anon'::text)", "$actor.id IS NOT NULL", "[]"},
		{"(auth.role() <> 'guest'::text)", rls.Closed, "[]"},
	} {
		got, _ := importItems(newTable("items", permissive("SELECT", c.policy)), o)
		if got.Select.Condition != c.want || fmt.Sprint(got.Select.Casts) != c.casts {
			t.Errorf("%s\n got %s with %v (%s)\nwant %s with %s", c.policy, got.Select.Condition, got.Select.Casts, got.Select.Problem, c.want, c.casts)
		}
	}
}

func TestCastFits(t *testing.T) {
	const id = "00000000-0000-4000-8000-00000000000A"
	for _, c := range []struct {
		typ   string
		value any
		want  bool
	}{
		{"integer", nil, true},
		{"integer", json.Number("7"), true},
		{"integer", "7", true},
		{"integer", json.Number("2.5"), false},
		{"integer", []any{}, false},
		{"smallint", json.Number("40000"), false},
		{"numeric", json.Number("2.5"), true},
		{"numeric", true, false},
		{"boolean", true, true},
		{"boolean", "yes", false},
		{"uuid", id, true},
		{"uuid", "ann", false},
		{"uuid::text", id, false},
	} {
		if got := (rls.Cast{Type: c.typ}).Fits(c.value); got != c.want {
			t.Errorf("%#v fits %s = %t, want %t", c.value, c.typ, got, c.want)
		}
	}
}
