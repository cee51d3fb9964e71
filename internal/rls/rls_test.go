package rls_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/rls"
)

// The comparison with PostgreSQL is in test/integration/rowsecurity and internal/cli.
func FuzzImport(f *testing.F) {
	f.Add("public.f(id) AND NOT (id = ANY (ARRAY[1, '2'::integer]))", "SELECT EXISTS (SELECT 1 FROM t x JOIN t y ON x.id = $1 WHERE y.id IN (SELECT n))")
	f.Add("(auth.jwt() -> 'a' ->> 'b')::int > 1 OR f(1) IS TRUE", "BEGIN RETURN f(n) OR f(n); END")
	f.Add("f(CASE id WHEN 1 THEN 2 END) IS NOT TRUE", "DECLARE c int := 1; BEGIN SELECT count(*) INTO c FROM t; IF c > 0 THEN RETURN n = 1; END IF; RETURN NULL; END")
	f.Add(strings.Repeat("(", 1000), `/* /* */ " '`)
	f.Fuzz(func(t *testing.T, policy, body string) {
		name := row.Name{Schema: "public", Table: "t"}
		table := &survey.Table{
			Name: name, RowSecurity: true, Bypass: []string{"owner"},
			Def:      &row.Table{Name: name, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}}},
			Columns:  map[string]survey.Column{"id": {Type: "integer", Select: survey.Everyone}},
			Policies: []survey.Policy{{Command: "SELECT", Permissive: true, Roles: survey.Everyone, Using: policy}},
		}
		language := "sql"
		if strings.Contains(body, "END") {
			language = "plpgsql"
		}
		db := &survey.Database{Roles: survey.Everyone, Tables: []*survey.Table{table}, Functions: []survey.Function{
			{Schema: "public", Name: "f", Language: language, Returns: "boolean", Args: []string{"n"}, Body: body, Definer: "owner", Execute: survey.Everyone},
		}}
		tables, _ := rls.Import(db, map[row.Name]string{name: "t"}, rls.Options{Clock: true})
		got := tables[name]
		if got.Select.Condition == "" || got.Select.Problem != "" && got.Select.Condition != rls.Closed || got.Insert.Condition != rls.Closed {
			t.Errorf("not closed: %+v", got)
		}
		rls.Fingerprint(db, table)
	})
}
