package rowsecurity_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// secrets adds a table without an entity to teams. User 1 sees both documents and one secret.
const secrets = teams + `
INSERT INTO members VALUES (2, '00000000-0000-4000-8000-000000000001');
CREATE TABLE secrets (id int PRIMARY KEY, doc int REFERENCES docs, who uuid, body text);
CREATE TABLE tags (id int PRIMARY KEY);
CREATE TABLE doc_tags (doc int REFERENCES docs, tag int REFERENCES tags, who uuid, PRIMARY KEY (doc, tag));
ALTER TABLE secrets ENABLE ROW LEVEL SECURITY;
ALTER TABLE doc_tags ENABLE ROW LEVEL SECURITY;
CREATE FUNCTION is_me(who uuid) RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN
	FOR i IN 1..1 LOOP RETURN who = auth.uid(); END LOOP; END $$;
INSERT INTO secrets VALUES (1, 1, '00000000-0000-4000-8000-000000000001', 'mine'), (2, 2, '00000000-0000-4000-8000-000000000002', 'theirs');
INSERT INTO tags VALUES (1), (2);
INSERT INTO doc_tags SELECT 1, id, who FROM secrets;
CREATE VIEW doc_secrets WITH (security_invoker) AS SELECT s.id, s.body FROM docs d JOIN secrets s ON s.doc = d.id;
`

func sql(name, text string) tidewire.Query {
	return tidewire.Query{Definition: query.Definition{Name: name, SQL: text}}
}

func asRole(name, text string) tidewire.Query {
	q := sql(name, text)
	q.RowSecurity = true
	return q
}

func TestPoliciesOfOtherTablesApplyWhateverThePlan(t *testing.T) {
	t.Parallel()
	const join = "SELECT s.id FROM docs d JOIN secrets s ON s.doc = d.id ORDER BY s.id"
	const hasSecret = "id IN (SELECT doc FROM secrets)"
	keys := []string{}
	cases := []struct {
		query      tidewire.Query
		one, both  string // the rows while user 1 has one secret, and both
		translated bool   // the case needs the translated plan of docs
	}{
		{query: sql("join", join), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{query: sql("view", "SELECT id FROM doc_secrets ORDER BY id"), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{query: sql("with a schema", strings.Replace(join, "secrets", "public.secrets", 1)), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{
			query: sql("grouped by the key", "SELECT s.id, s.body FROM docs d JOIN secrets s ON s.doc = d.id GROUP BY s.id ORDER BY s.id"),
			one:   `[{"body":"mine","id":1}]`, both: `[{"body":"mine","id":1},{"body":"theirs","id":2}]`,
		},
		{query: over("docs", query.Definition{Name: "where", Columns: keys, Where: hasSecret}), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{query: over("docs", query.Definition{Name: "visible", Columns: keys, Visible: hasSecret}), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{query: over("docs", query.Definition{Name: "negation", Columns: keys, Where: "NOT " + hasSecret}), one: `[{"id":2}]`, both: `[]`},
		{query: over("docs", query.Definition{Name: "set", Columns: keys, Where: "id IN SET with_secret"}), one: `[{"id":1}]`, both: `[{"id":1},{"id":2}]`},
		{query: over("docs", query.Definition{Name: "total", Where: hasSecret, Values: map[string]string{"n": "count(*)"}}), one: `[{"n":1}]`, both: `[{"n":2}]`},
		{
			query: over("docs", query.Definition{Name: "through", Columns: keys, Where: "id = 1", Include: map[string]query.Include{
				"tags": {Many: "tags", Through: "doc_tags (doc, tag)"},
			}}),
			one: `[{"id":1,"tags":[{"id":1}]}]`, both: `[{"id":1,"tags":[{"id":1},{"id":2}]}]`,
		},
		{
			query: over("links", query.Definition{Name: "own table", Columns: keys, Include: map[string]query.Include{"n": {Count: "docs", On: map[string]string{"id": "doc"}}}}),
			one:   `[{"doc":1,"n":1,"tag":1}]`, both: `[{"doc":1,"n":1,"tag":1},{"doc":1,"n":1,"tag":2}]`,
		},
		{
			query: over("docs", query.Definition{Name: "include", Columns: keys, Where: "id = 1", Include: map[string]query.Include{"n": {Count: "links", By: "doc"}}}),
			one:   `[{"id":1,"n":1}]`, both: `[{"id":1,"n":2}]`,
		},
		{
			query: over("docs", query.Definition{Name: "unfiltered", Columns: keys, Where: hasSecret, Unfiltered: true}),
			one:   `[{"id":1},{"id":2}]`, both: `[{"id":1},{"id":2}]`, translated: true,
		},
		{query: over("docs", query.Definition{Name: "deny list", Columns: keys, Visible: "NOT " + hasSecret}), one: `[]`, both: `[]`, translated: true},
	}
	for name, plan := range map[string]struct{ docs, others string }{
		"translated":            {"translatable(team)", "who = auth.uid()"},
		"evaluated":             {"opaque(team)", "who = auth.uid()"},
		"evaluated other table": {"translatable(team)", "is_me(who)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, secrets+policy("docs", plan.docs)+policy("secrets", plan.others)+policy("doc_tags", plan.others))
			decl := docs()
			decl.entities = append(decl.entities, tidewire.Entity{Name: "tags", From: "tags"}, tidewire.Entity{Name: "links", From: "doc_tags"})
			decl.sets = []query.Set{{Name: "with_secret", SQL: "SELECT doc FROM secrets"}}
			cases := slices.Clone(cases)
			for i := len(cases) - 1; i >= 0; i-- {
				if cases[i].translated && name == "evaluated" {
					cases = slices.Delete(cases, i, i+1)
				} else {
					decl.queries = append(decl.queries, cases[i].query)
				}
			}
			s := d.serveThenSecure(decl, "secrets", "doc_tags")
			u := s.user(1)
			var results []*result
			for _, c := range cases {
				results = append(results, u.follow(c.query.Name, nil))
			}
			want := func(rows func(i int) string) {
				t.Helper()
				u.reach()
				for i, r := range results {
					if got := r.text(); got != rows(i) || r.refused() {
						t.Errorf("%s = %s (refused: %t), want %s", cases[i].query.Name, got, r.refused(), rows(i))
					}
				}
			}
			want(func(i int) string { return cases[i].one })
			d.exec(fmt.Sprintf("UPDATE secrets SET who = '%s'; UPDATE doc_tags SET who = '%[1]s'", uuid(1)))
			want(func(i int) string { return cases[i].both })
			d.exec(fmt.Sprintf("UPDATE secrets SET who = '%s' WHERE id = 2; UPDATE doc_tags SET who = '%[1]s' WHERE tag = 2", uuid(2)))
			want(func(i int) string { return cases[i].one })
			if q := must(s.CompiledQuery(t.Context(), "join")); (q.Role == "") != (name == "translated") {
				t.Errorf("the join has the role %q: %q", q.Role, q.RowSecurity)
			}
		})
	}
}

func TestTableThatGetsPoliciesLaterIsFiltered(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, secrets+policy("docs", "true")+"ALTER TABLE secrets DISABLE ROW LEVEL SECURITY")
	s := d.serve(docs(sql("join", "SELECT s.id FROM docs d JOIN secrets s ON s.doc = d.id ORDER BY s.id")))
	r := s.user(1).follow("join", nil)
	r.wantIDs("1 2")
	d.exec("ALTER TABLE secrets ENABLE ROW LEVEL SECURITY")
	check(s.RefreshRowSecurity(t.Context()))
	r.awaitIDs("")
	wantWarnings(t, s, "query join ROW_SECURITY_CLOSED: it sees no row of public.secrets")
	d.exec(policy("secrets", "who = auth.uid()"))
	check(s.RefreshRowSecurity(t.Context()))
	r.awaitIDs("1")
	wantWarnings(t, s)
}

const views = secrets + `
CREATE VIEW all_bodies AS SELECT id, body FROM secrets;
CREATE VIEW staff_only AS SELECT id FROM secrets;
REVOKE ALL ON staff_only FROM anon, authenticated;
REVOKE ALL ON all_bodies FROM anon;
CREATE FUNCTION secrets_of(wanted int) RETURNS TABLE (id int) LANGUAGE plpgsql AS $$ BEGIN
	RETURN QUERY SELECT s.id FROM secrets s WHERE s.doc = wanted; END $$;
CREATE FUNCTION all_secrets() RETURNS TABLE (id int) STABLE SECURITY DEFINER LANGUAGE sql AS $$ SELECT id FROM secrets $$;
`

func TestSQLWithRowSecurityReadsViewsAndCallsFunctionsAsTheUser(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, views+policy("docs", "translatable(team)")+policy("secrets", "who = auth.uid()"))
	s := d.serve(declarations{queries: []tidewire.Query{ // no entity has row security
		asRole("invoker", "SELECT id FROM public.doc_secrets ORDER BY id"),
		unfiltered(asRole("owner", "SELECT id FROM all_bodies ORDER BY id")),
		asRole("function", "SELECT id FROM secrets_of($doc) ORDER BY id"),
		asRole("me", "SELECT auth.uid() AS id"),
		unfiltered(asRole("ungranted", "SELECT id FROM staff_only WHERE id > $least")),
	}})
	one, two, anonymous := s.user(1), s.user(2), s.user(0)
	invoker, function := one.follow("invoker", nil), one.follow("function", object{"doc": 2})
	invoker.wantIDs("1")
	function.wantIDs("")
	two.follow("invoker", nil).wantIDs("") // user 2 has a secret, but does not see its document
	two.follow("function", object{"doc": 2}).wantIDs("2")
	two.follow("me", nil).wantIDs(`"` + uuid(2) + `"`)
	one.follow("owner", nil).wantIDs("1 2") // as in PostgreSQL, such a view has the rights of its owner
	anonymous.follow("owner", nil).wantIDs("")
	one.follow("ungranted", object{"least": 0}).wantIDs("")

	d.exec("INSERT INTO secrets VALUES (3, 2, '" + uuid(1) + "')")
	invoker.wantIDs("1 3")
	function.wantIDs("3")
	d.exec("DELETE FROM members WHERE team = 1") // only the policy of a table in the view reads this
	invoker.wantIDs("3")
	wantWarnings(t, s, "query ungranted ROW_SECURITY_CLOSED: the statement fails for the role authenticated: permission denied for view staff_only")

	ungranted := one.follow("ungranted", object{"least": 1})
	d.exec("GRANT SELECT ON staff_only TO authenticated")
	check(s.RefreshRowSecurity(t.Context()))
	ungranted.awaitIDs("2 3")
}

func TestSQLWithRowSecurityKeepsWhatAnEntityHides(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, views+policy("docs", "true")+policy("secrets", "true"))
	narrowed := tidewire.Entity{Name: "secrets", From: "secrets", RowSecurity: true, Visible: "id = 2"}
	allowed := asRole("allowed", "SELECT id FROM all_bodies ORDER BY id")
	allowed.Unfiltered = true
	s := d.serve(declarations{entities: []tidewire.Entity{narrowed}, queries: []tidewire.Query{asRole("table", "SELECT id FROM secrets"), allowed}})
	s.user(1).follow("table", nil).wantIDs("2")
	s.user(1).follow("allowed", nil).wantIDs("1 2")
	for text, want := range map[string]string{
		"SELECT id FROM all_bodies":    `entity "secrets" hides rows or columns of public.secrets, and cannot apply within a view`,
		"SELECT id FROM secrets_of(1)": `a function reads public.secrets, and entity "secrets" cannot hide`,
		"SELECT random() AS id":        "random() is volatile",
	} {
		q := asRole(text, text)
		q.Guard = tidewire.Public
		check(s.Query(q))
		if _, err := s.CompiledQuery(t.Context(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %s", text, err, want)
		}
	}
}

func TestSQLWithRowSecurityReadsAroundAnEntityThatHidesNothing(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, views+policy("docs", "true")+policy("secrets", "true"))
	open := tidewire.Entity{Name: "secrets", From: "secrets", RowSecurity: true, Visible: "TRUE"}
	s := d.serve(declarations{entities: []tidewire.Entity{open}, queries: []tidewire.Query{
		asRole("schema", "SELECT id FROM public.secrets ORDER BY id"),
		asRole("function", "SELECT id FROM secrets_of(1)"),
	}})
	s.user(1).follow("schema", nil).wantIDs("1 2")
	s.user(1).follow("function", nil).wantIDs("1")
}

// wantWarnings compares the beginnings of the warnings.
func wantWarnings(t *testing.T, s *server, want ...string) {
	t.Helper()
	check(s.RefreshRowSecurity(context.Background()))
	var got []string
	for i, w := range s.RowSecurityWarnings() {
		text := fmt.Sprintf("%s %s %s: %s", w.Kind, w.Name, w.Code, w.Message)
		if i < len(want) && strings.HasPrefix(text, want[i]) {
			text = want[i]
		}
		got = append(got, text)
		bothFixes := strings.Contains(w.Fix, "row_security") && strings.Contains(w.Fix, "unfiltered: true")
		if w.Code == "ROW_SECURITY_BYPASSED" && !bothFixes {
			t.Errorf("%s: the fix is %q, want both row_security and unfiltered", text, w.Fix)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

func TestDeclarationsThatGetPastAPolicyAreNamed(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, views+policy("docs", "true")+policy("secrets", "who = auth.uid()"))
	const hasSecret = "id IN (SELECT doc FROM secrets)"
	meant := sql("meant", "SELECT id FROM secrets")
	meant.Unfiltered = true
	decl := declarations{
		entities: []tidewire.Entity{
			{Name: "docs", From: "docs"},
			{Name: "meant", From: "docs", Visible: hasSecret, Unfiltered: true},
			{Name: "tags", From: "tags", Delete: hasSecret},
		},
		queries: []tidewire.Query{
			list("docs"), meant, sql("view", "SELECT id FROM all_bodies ORDER BY id"),
			{Definition: query.Definition{Name: "from", From: "secrets"}},
			over("tags", query.Definition{Name: "where", Where: hasSecret}),
			asRole("owner's view", "SELECT id FROM all_bodies"),
			asRole("owner's function", "SELECT id FROM all_secrets()"),
			asRole("user's function", "SELECT id FROM secrets_of(1)"),
		},
		writes: map[string]tidewire.Write{
			"update":       {SQL: []string{"UPDATE secrets SET body = $body"}},
			"insert":       {SQL: []string{"INSERT INTO public.secrets (id) VALUES ($id)"}},
			"function":     {SQL: []string{"INSERT INTO tags SELECT id FROM secrets_of($doc)"}},
			"meant":        {SQL: []string{"DELETE FROM secrets"}, Unfiltered: true},
			"as role":      {SQL: []string{"DELETE FROM secrets"}, RowSecurity: true},
			"owner's view": {SQL: []string{"UPDATE all_bodies SET body = $body"}, RowSecurity: true},
			"harmless":     {SQL: []string{"DELETE FROM tags"}},
		},
	}
	s := d.serveThenSecure(decl, "docs", "secrets")
	s.user(1).follow("view", nil).wantIDs("1 2") // A node that already runs only warns.
	const code = " ROW_SECURITY_BYPASSED: "
	wantWarnings(t, s,
		"entity docs"+code+"it reads and writes public.docs past its policies",
		"entity tags"+code+"its rules read public.secrets past its policies",
		"mutation function"+code+"it writes or reads public.secrets",
		"mutation insert"+code+"it writes or reads public.secrets",
		"mutation owner's view"+code+"the view public.all_bodies has its owner's rights, and takes it to public.secrets",
		"mutation update"+code+"it writes or reads public.secrets",
		"query from"+code+"it reads public.secrets",
		"query owner's function"+code+"the function public.all_secrets has its owner's rights, and takes it to public.secrets",
		"query owner's view"+code+"the view public.all_bodies has its owner's rights, and takes it to public.secrets",
		"query view"+code+"it reads public.secrets",
		"query where"+code+"it reads public.secrets",
	)
}

func TestTableWithoutAPolicyGetsNoWarningWithoutRowSecurity(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, secrets+policy("docs", "true"))
	entities := []tidewire.Entity{{Name: "docs", From: "docs"}, {Name: "links", From: "doc_tags"}}
	s := d.serveThenSecure(declarations{entities: entities}, "docs")
	wantWarnings(t, s, "entity docs ROW_SECURITY_BYPASSED")
}

// A Go program adds an entity without row security to a running node. It must not serve the rows
// that the table's policy hides.
func TestRedeclareRefusesADeclarationThatGetsPastAPolicy(t *testing.T) {
	t.Parallel()
	s := newDatabase(t, secrets+policy("docs", "true")).serve(declarations{})
	redeclare := func(e tidewire.Entity) error {
		next := app.NewNode(t, tidewire.Options{Database: s.db})
		check(next.Entity(e))
		return s.Redeclare(t.Context(), next, nil)
	}
	err := redeclare(tidewire.Entity{Name: "docs", From: "docs", Visible: "TRUE"})
	if err == nil || !strings.Contains(err.Error(), "past its policies") {
		t.Errorf("Redeclare = %v, want a refusal of the bypass", err)
	}
	for _, e := range []tidewire.Entity{
		{Name: "docs", From: "docs", RowSecurity: true},
		{Name: "docs", From: "docs", Visible: "TRUE", Unfiltered: true},
	} {
		if err := redeclare(e); err != nil {
			t.Errorf("Redeclare of %+v = %v, want nil", e, err)
		}
	}
}
