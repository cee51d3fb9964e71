package scaffold

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

func TestViewsThatCouldShowMoreAreOnlySuggested(t *testing.T) {
	docs, plain, failing := policedTable("docs", "true", "title", "password", "salary"), policedTable("plain", "true"), policedTable("failing", "true")
	docs.Columns["salary"] = survey.Column{}
	plain.RowSecurity = false
	name := func(table string) row.Name { return row.Name{Schema: "public", Table: table} }
	p := &Plan{db: &survey.Database{Tables: []*survey.Table{
		docs, plain, failing, policedTable("sessions", "true", "expires_at"),
		{Name: name("as_user"), View: "SELECT", Invoker: true},
		{Name: name("as_owner"), View: "SELECT"},
		{Name: name("materialized"), Problem: "it is a view"},
	}}}
	o := Options{Plans: &rlsplan.Set{Plans: map[string]*rlsplan.Plan{"public.docs": {Reads: rlsplan.Reads{Readers: survey.SignedIn}}}}}
	reads := func(table string, columns ...string) sqlinfo.Select {
		return sqlinfo.Select{Relations: []sqlinfo.Relation{{Name: name(table), Columns: columns}}}
	}
	for i, c := range []struct {
		info sqlinfo.Select
		want string
	}{
		{reads("docs", "id", "title"), ""},
		{reads("as_user"), ""},
		{sqlinfo.Select{Functions: []row.Name{{Schema: "auth", Table: "uid"}}}, ""},
		{reads("as_owner"), "ALTER VIEW public.as_owner SET (security_invoker = true)"},
		{reads("docs", "password"), "password looks secret"},
		{sqlinfo.Select{Relations: []sqlinfo.Relation{{Name: name("docs"), Whole: true}}}, "password looks secret"},
		{reads("docs", "salary"), "salary is not granted"},
		{reads("plain"), "has no row-level security"},
		{reads("failing"), "is closed"},
		{reads("sessions"), "was skipped"},
		{reads("materialized"), "cannot be followed"},
		{reads("unknown"), "no table of the application"},
		{sqlinfo.Select{Functions: []row.Name{name("uid")}}, "it calls public.uid()"},
		{sqlinfo.Select{Unrepeatable: "random()"}, "it uses random()"},
	} {
		if got := p.viewCaution(&c.info, o); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%d: the caution is %q, want %q", i, got, c.want)
		}
	}
}

func TestViewKeepsItsOwnOrder(t *testing.T) {
	id, total, data := row.Column{Name: "id"}, row.Column{Name: "total"}, row.Column{Name: "data", Type: row.Type{Kind: row.JSON}}
	for _, c := range []struct {
		view    string
		columns []row.Column
		want    string
	}{
		{"SELECT id FROM t ORDER BY total", []row.Column{id}, ""},
		{`SELECT rank() OVER (ORDER BY id), "order", 'order' FROM t`, []row.Column{total, id}, ` ORDER BY "id"`},
		{"SELECT", []row.Column{total, data, total}, " ORDER BY 1, 3"},
		{"SELECT", []row.Column{data}, ""},
	} {
		if got := viewOrder(&survey.Table{View: c.view}, c.columns); got != c.want {
			t.Errorf("viewOrder(%s) = %q, want %q", c.view, got, c.want)
		}
	}
}
