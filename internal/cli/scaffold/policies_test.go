package scaffold

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// policedTable returns a table with the key id, which both client roles may read under one policy.
func policedTable(name, using string, columns ...string) *survey.Table {
	t := &survey.Table{Name: row.Name{Schema: "public", Table: name}, Columns: map[string]survey.Column{}, RowSecurity: true}
	t.Policies = []survey.Policy{{Command: "SELECT", Permissive: true, To: "public", Roles: survey.Everyone, Using: using}}
	t.Def = &row.Table{Name: t.Name, Engine: row.PostgreSQL, Key: []int{0}}
	for _, c := range append([]string{"id"}, columns...) {
		t.Def.Columns = append(t.Def.Columns, row.Column{Name: c, Type: row.Type{Kind: row.Text, Engine: row.PostgreSQL}})
		t.Columns[c] = survey.Column{Type: "text", Select: survey.Everyone}
	}
	return t
}

func TestTablesWithPoliciesAreNotSkippedForTheirNames(t *testing.T) {
	withoutPolicies, forBackend := policedTable("api_keys", "true", "label"), policedTable("api_keys", "true", "label")
	withoutPolicies.RowSecurity = false
	forBackend.Policies[0].Roles = 0
	for i, c := range []struct {
		table   *survey.Table
		preview bool
		skipped bool
	}{
		{table: policedTable("api_keys", "true", "label")},
		{table: policedTable("oauth_apps", "true", "label")},
		{table: policedTable("user_sessions", "true", "minutes")},
		{table: policedTable("django_notes", "true", "label")},
		{table: policedTable("user_sessions", "true", "expires_at"), skipped: true},
		{table: policedTable("_prisma_migrations", "false"), skipped: true},
		{table: policedTable("api_keys", "true", "label"), preview: true, skipped: true}, // It ignores policies.
		{table: withoutPolicies, skipped: true},
		{table: forBackend, skipped: true},
	} {
		p := &Plan{db: &survey.Database{Tables: []*survey.Table{c.table}}}
		if reason := p.skipReason(c.table, Options{Preview: c.preview}); (reason != "") != c.skipped {
			t.Errorf("%d: skipReason(%s) = %q, want skipped %t", i, c.table.Table, reason, c.skipped)
		}
	}
}

func TestAdviceFitsThePolicies(t *testing.T) {
	const tenant, supabase = "(id = current_setting('app.tenant'::text))", "(id = current_setting('request.jwt.claims'::text))"
	mapped := map[string]any{"app.tenant": "org"}
	for _, c := range []struct {
		name, using, grants string
		config              sqlrole.Config
		want                string
	}{
		{name: "the defaults", using: supabase, grants: "anon SELECT ,authenticated SELECT "},
		{name: "a role that the default one inherits", using: supabase, grants: "readers SELECT "},
		{name: "another role and setting", using: tenant, grants: "app INSERT ,app SELECT ", want: "--role app --setting app.tenant=CLAIM,"},
		{name: "several roles", using: tenant, grants: "a SELECT ,b SELECT id,tidewire SELECT ", want: "for a user, such as a or b, and CLAIM"},
		{name: "only PUBLIC", using: tenant, grants: "SELECT ", want: "with --role ROLE --setting app.tenant=CLAIM,"},
		{name: "only the setting", using: tenant, grants: "authenticated SELECT ", want: "with --setting app.tenant=CLAIM,"},
		{name: "a setting that the policy sets", using: tenant + " AND set_config('app.tenant'::text, 'x', true) = 'x'", grants: "authenticated SELECT "},
		{name: "a chosen role", using: tenant, grants: "app SELECT ", config: sqlrole.Config{Role: "app"}, want: "with --setting app.tenant=CLAIM,"},
		{name: "all flags", using: tenant, grants: "app SELECT ", config: sqlrole.Config{Role: "app", Settings: mapped}},
	} {
		table := policedTable("docs", c.using)
		table.Grants = c.grants
		db := &survey.Database{User: "tidewire", Tables: []*survey.Table{table}}
		if got := adviseFlags(db, db.Tables, c.config).String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the advice is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestServingIsThatOfSignedInUsers(t *testing.T) {
	fails := []finding.Finding{{Code: rlsplan.CodeClosed, Message: "it fails", Fix: "correct it"}}
	noRole := []finding.Finding{{Code: rlsplan.CodeRole, Message: "no role", Fix: "GRANT"}}
	evaluated := func(readers survey.Roles) rlsplan.Reads {
		return rlsplan.Reads{Kind: rlsplan.Evaluated, Reason: "a loop", Readers: readers}
	}
	closed := rlsplan.Reads{Kind: rlsplan.Closed, Reason: "no role"}
	for _, c := range []struct {
		plan   rlsplan.Plan
		advice flagAdvice
		want   string
	}{
		{plan: rlsplan.Plan{Reads: evaluated(survey.Anonymous), Findings: fails}, want: "closed: it fails; fix: correct it"},
		{plan: rlsplan.Plan{Reads: evaluated(survey.SignedIn), Findings: fails}, want: "evaluated: a loop"},
		{plan: rlsplan.Plan{Reads: evaluated(survey.Anonymous)}, want: "evaluated: a loop"},
		{plan: rlsplan.Plan{Reads: closed, Findings: noRole}, want: "closed: no role; fix: GRANT"},
		{
			plan: rlsplan.Plan{Reads: closed, Findings: noRole}, advice: flagAdvice{otherRole: true, roles: []string{"app"}},
			want: "closed: its policies are not for the default role; fix: run init with --role app",
		},
	} {
		e := &Entity{}
		e.servePlan(&c.plan, c.advice)
		if got := string(e.Serving) + ": " + e.Cause; got != c.want {
			t.Errorf("servePlan(%+v) = %q, want %q", c.plan, got, c.want)
		}
	}
}
