package rowsecurity_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// ungranted adds tables without row-level security to teams. No client role may read them.
const ungranted = teams + `
GRANT SELECT ON docs TO viewer;
CREATE SCHEMA back;
GRANT USAGE ON SCHEMA back TO PUBLIC;
CREATE TABLE back.notes (id int PRIMARY KEY, doc int, other int, body text) PARTITION BY RANGE (id);
CREATE TABLE back.notes_rest PARTITION OF back.notes DEFAULT;
INSERT INTO back.notes VALUES (1, 1, 2, 'private');
CREATE VIEW as_invoker WITH (security_invoker) AS SELECT doc FROM back.notes;
CREATE VIEW as_owner AS SELECT doc, body FROM back.notes;
CREATE VIEW around_invoker AS SELECT doc FROM as_invoker;
CREATE VIEW around_owner WITH (security_invoker) AS SELECT doc FROM as_owner;
`

const (
	hasNote = "id IN (SELECT doc FROM back.notes)"
	denied  = "denied"
)

// idsAs returns the ids that PostgreSQL selects for a role, or denied.
func (d *database) idsAs(role, statement string) string {
	d.t.Helper()
	ids, _, err := run(d.owner, fmt.Sprintf("SET LOCAL ROLE %s; SELECT string_agg(id::text, ' ' ORDER BY id) FROM (%s) q", role, statement))
	if failure, ok := err.(interface{ SQLState() string }); ok && failure.SQLState() == "42501" {
		return denied
	}
	check(err)
	return ids
}

// outcome returns the ids of a live result, or denied.
func (r *result) outcome() string {
	ids := r.ids()
	if r.Live() {
		return ids
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if ids == "" && r.refusal != nil && r.refusal.Code == wire.CodeTopicForbidden {
		return denied
	}
	return fmt.Sprintf("not live, with %q and %v", ids, r.refusal)
}

func (r *result) awaitOutcome(what, want string) {
	r.u.t.Helper()
	var got string
	defer func() {
		if got != want {
			r.u.t.Logf("%s = %q", what, got)
		}
	}()
	testenv.Eventually(r.u.t, fmt.Sprintf("%s to be %q", what, want), func() bool {
		got = r.outcome()
		return got == want
	})
}

// grantCase is a query, and a statement that needs the same grants.
type grantCase struct {
	query  tidewire.Query
	oracle string
}

func sqlCase(name, text string) grantCase { return grantCase{sql(name, text+" ORDER BY 1"), text} }

func viewCase(view string) grantCase {
	return sqlCase(view, "SELECT d.id FROM docs d JOIN "+view+" v ON v.doc = d.id")
}

func whereCase(name, where string) grantCase {
	return grantCase{over("docs", query.Definition{Name: name, Where: where}), "SELECT id FROM docs WHERE " + where}
}

func includeCase(name string, include query.Include, columns string) grantCase {
	def := query.Definition{Name: name, Include: map[string]query.Include{"related": include}}
	return grantCase{over("docs", def), "SELECT id FROM docs WHERE EXISTS (SELECT " + columns + " FROM back.notes)"}
}

func fromCase(def query.Definition, columns string) grantCase {
	def.From = "back.notes"
	def.Where = "doc IN (SELECT id FROM VISIBLE docs)"
	return grantCase{tidewire.Query{Definition: def}, "SELECT " + columns + " FROM back.notes WHERE doc IN (SELECT id FROM docs)"}
}

func grantCases() []grantCase {
	return []grantCase{
		sqlCase("join", "SELECT d.id FROM docs d JOIN back.notes n ON n.doc = d.id"),
		sqlCase("column", "SELECT d.id, n.body FROM docs d JOIN back.notes n ON n.doc = d.id"),
		sqlCase("whole row", "SELECT d.id, to_jsonb(n) AS note FROM docs d, back.notes n"),
		sqlCase("count", "SELECT count(*) AS id FROM docs, back.notes"),
		whereCase("where", hasNote),
		whereCase("negation", "NOT EXISTS (SELECT 1 FROM back.notes n WHERE n.doc = docs.id)"),
		whereCase("expression", "id IN (SELECT doc FROM back.notes WHERE lower(body) = 'private')"),
		whereCase("scalar", "id = (SELECT count(*) FROM back.notes)"),
		{over("docs", query.Definition{Name: "set", Where: "id IN SET noted"}), "SELECT id FROM docs WHERE " + hasNote},
		{
			over("docs", query.Definition{Name: "total", Where: hasNote, Values: map[string]string{"id": "count(*)"}}),
			"SELECT count(*) AS id FROM docs WHERE " + hasNote,
		},
		includeCase("through", query.Include{Many: "docs", Through: "back.notes (doc, other)"}, "doc, other"),
		includeCase("include", query.Include{Count: "docs", On: map[string]string{"id": "id"}, Where: hasNote}, "doc"),
		fromCase(query.Definition{Name: "from"}, "*"),
		fromCase(query.Definition{Name: "from with columns", Columns: []string{"doc"}}, "id"),
		fromCase(query.Definition{Name: "from with an order", Columns: []string{"doc"}, Order: "other"}, "id, other"),
		fromCase(query.Definition{Name: "from with a count", Values: map[string]string{"id": "count(*)"}}, "count(*) AS id"),
		fromCase(query.Definition{Name: "from with a sum", Values: map[string]string{"id": "sum(other)"}}, "sum(other) AS id"),
	}
}

// idsWithoutGrant returns what a role gets in place of a denial, unless it is the default one.
func (d *database) idsWithoutGrant(role string, c grantCase) string {
	switch c.query.Name {
	case "count", "total", "from with a count":
		return "0"
	case "from with a sum":
		return "null"
	case "through", "include":
		return d.idsAs(role, "SELECT id FROM docs")
	}
	return ""
}

// compareGrants keeps the queries open for three roles, and compares them with PostgreSQL at the
// start and after each change.
func compareGrants(d *database, evaluate bool, cases []grantCase, changes ...string) {
	decl := docs()
	decl.entities[0].EvaluatePolicies = evaluate
	decl.options.AllowedRoles = []string{"viewer"}
	decl.sets = []query.Set{{Name: "noted", SQL: "SELECT doc FROM back.notes"}}
	for _, c := range cases {
		decl.queries = append(decl.queries, c.query)
	}
	s, _ := d.serveLogged(decl)
	results := map[string][]*result{}
	for role, u := range map[string]*user{"authenticated": s.user(1), "anon": s.user(0), "viewer": s.user(2, "role", "viewer")} {
		for _, c := range cases {
			results[role] = append(results[role], u.follow(c.query.Name, nil))
		}
	}
	for _, change := range append([]string{"SELECT"}, changes...) {
		must(d.super.Exec(d.t.Context(), change).ReadAll())
		check(s.RefreshRowSecurity(d.t.Context()))
		for role, open := range results {
			for i, c := range cases {
				want := d.idsAs(role, c.oracle)
				lacksGrant := want == denied
				if lacksGrant && role != "authenticated" {
					want = d.idsWithoutGrant(role, c)
				}
				open[i].awaitOutcome(fmt.Sprintf("%q for %s after %q", c.query.Name, role, change), want)
				if text := open[i].text(); lacksGrant && (strings.Contains(text, `"related":[{`) || strings.Contains(text, `"related":1`)) {
					d.t.Errorf("%q for %s after %q = %s, want no related rows", c.query.Name, role, change, text)
				}
			}
		}
	}
}

func TestGrantsOfOtherTablesApplyWhateverThePlan(t *testing.T) {
	t.Parallel()
	const reset = "REVOKE ALL ON back.notes FROM authenticated, anon, viewer;"
	for name, evaluate := range map[string]bool{"translated": false, "evaluated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			changes := []string{
				"INSERT INTO docs VALUES (3); UPDATE back.notes SET doc = 3",
				"GRANT SELECT ON back.notes TO authenticated; GRANT SELECT ON back.notes_rest TO anon",
				reset + "GRANT SELECT (doc) ON back.notes TO authenticated, anon, viewer;" +
					"GRANT SELECT (id) ON back.notes TO anon; GRANT SELECT (other) ON back.notes TO viewer",
				reset + "GRANT SELECT ON back.notes TO PUBLIC",
				"REVOKE USAGE ON SCHEMA back FROM PUBLIC; GRANT USAGE ON SCHEMA back TO viewer",
			}
			compareGrants(newDatabase(t, ungranted+policy("docs", "true")), evaluate, grantCases(), testenv.Size(changes[1:2], changes)...)
		})
	}
}

func TestGrantsOfViewsApply(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	cases := []grantCase{
		viewCase("as_invoker"), viewCase("as_owner"), viewCase("around_invoker"), viewCase("around_owner"),
		sqlCase("view and table", "SELECT d.id, v.body FROM docs d JOIN as_owner v ON v.doc = d.id JOIN back.notes n ON n.doc = d.id"),
	}
	compareGrants(newDatabase(t, ungranted+policy("docs", "true")), false, cases,
		"GRANT SELECT (doc) ON back.notes TO authenticated, viewer",
		"REVOKE ALL ON as_owner FROM anon; GRANT SELECT (doc) ON as_owner, around_invoker TO viewer",
		"REVOKE USAGE ON SCHEMA back FROM PUBLIC",
		"ALTER VIEW as_owner SET (security_invoker)",
	)
}

func TestGrantsOfUnusualTablesApply(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const everyone = " ON back.notes TO PUBLIC;"
	for name, c := range map[string]struct {
		schema  string
		read    grantCase
		changes []string
	}{
		"table of an extension": {"", whereCase("q", hasNote), []string{
			"ALTER EXTENSION plpgsql ADD TABLE back.notes", "GRANT SELECT ON back.notes TO anon",
		}},
		"inherited grant": {"GRANT SELECT ON back.notes TO pg_database_owner", whereCase("q", hasNote), []string{
			"DO $$ BEGIN EXECUTE format('ALTER DATABASE %I OWNER TO viewer', current_database()); END $$",
		}},
		"new column": {"GRANT SELECT (id, doc, other, body)" + everyone, fromCase(query.Definition{Name: "q"}, "*"), []string{
			"ALTER TABLE back.notes ADD extra int; UPDATE back.notes SET extra = 1", "GRANT SELECT (extra)" + everyone,
		}},
		"view without a table": {"CREATE VIEW back.rates AS SELECT 1 AS doc", viewCase("back.rates"), []string{
			"GRANT SELECT ON back.rates TO anon",
		}},
		"column of a table with policies": {
			"ALTER TABLE back.notes ENABLE ROW LEVEL SECURITY; GRANT SELECT (id)" + everyone + policy("back.notes", "true"),
			whereCase("q", hasNote),
			[]string{"GRANT SELECT (doc) ON back.notes TO anon"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compareGrants(newDatabase(t, ungranted+policy("docs", "true")+c.schema), false, []grantCase{c.read}, c.changes...)
		})
	}
}

func TestGrantsAreNotNeededByRulesAndExemptReads(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, ungranted+policy("docs", "id = 2 OR translatable(team)")+`
		CREATE TABLE back.tags (id int PRIMARY KEY); INSERT INTO back.tags VALUES (1);
		CREATE TABLE open (id int PRIMARY KEY); INSERT INTO open VALUES (1); REVOKE ALL ON open, members FROM anon;
		CREATE VIEW back.first_doc AS SELECT id FROM docs WHERE id = 1`)
	queries := []tidewire.Query{
		over("docs", query.Definition{Name: "visible", Visible: hasNote}),
		over("docs", query.Definition{Name: "set in visible", Visible: "id IN SET noted"}),
		over("docs", query.Definition{Name: "deny list", Visible: "id NOT IN (SELECT other FROM back.notes)"}),
		over("docs", query.Definition{Name: "unfiltered", Where: hasNote, Unfiltered: true}),
		over("docs", query.Definition{Name: "unfiltered set", Where: "id IN SET whole"}),
		whereCase("table of an entity", "id IN (SELECT id FROM back.tags)").query,
		whereCase("rule of an entity", "id IN (SELECT id FROM VISIBLE tags)").query,
		whereCase("write rule of an entity", "id IN WRITABLE tags").query,
		signedIn(whereCase("granted to one role", "id IN (SELECT id FROM open)").query),
		sql("entity in sql", "SELECT id FROM docs JOIN back.tags USING (id)"),
		sql("view of an entity", "SELECT id FROM back.first_doc"),
		sql("no row security", "SELECT id FROM back.notes"),
		viewCase("as_owner").query,
	}
	decl := docs(queries...)
	decl.entities = append(decl.entities, tidewire.Entity{Name: "tags", From: "back.tags", Visible: hasNote, Write: hasNote})
	decl.sets = []query.Set{{Name: "noted", SQL: "SELECT doc FROM back.notes"}, {Name: "whole", SQL: "SELECT doc FROM back.notes", Unfiltered: true}}
	s := d.serve(decl)
	u := s.user(1)
	for _, q := range queries {
		u.follow(q.Name, nil).awaitOutcome(q.Name, "1")
		if compiled := must(s.CompiledQuery(t.Context(), q.Name)); compiled.Role != "" {
			t.Errorf("%s runs as %s, want it translated", q.Name, compiled.Role)
		}
	}
	wantWarnings(t, s)
}

func TestGrantsThatAreMissingAreReported(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, ungranted+policy("docs", "true")+"GRANT SELECT ON back.notes TO viewer")
	decl := docs(signedIn(whereCase("q", hasNote).query))
	decl.options.AllowedRoles = []string{"viewer"}
	s := d.serve(decl)
	const closed = "query q ROW_SECURITY_CLOSED: the role authenticated may not "
	for _, step := range []struct{ change, warning, fix string }{
		{"SELECT", closed + "read back.notes,", "GRANT SELECT ON back.notes TO authenticated"},
		{"GRANT SELECT (id) ON back.notes TO authenticated", closed + "read back.notes.doc,", "GRANT SELECT (doc) ON back.notes TO authenticated"},
		{
			"GRANT SELECT ON back.notes TO authenticated; REVOKE USAGE ON SCHEMA back FROM PUBLIC; GRANT USAGE ON SCHEMA back TO authenticated",
			"query q ROW_SECURITY_ALLOWED_ROLE: the role viewer may not use the schema of back.notes", "GRANT USAGE ON SCHEMA back TO viewer",
		},
	} {
		d.exec(step.change)
		check(s.Redeclare(t.Context(), s.declare(decl, slog.New(slog.DiscardHandler)), nil))
		wantWarnings(t, s, step.warning)
		for _, w := range s.RowSecurityWarnings() {
			if !strings.Contains(w.Fix, step.fix) || !strings.Contains(w.Fix, "unfiltered: true") {
				t.Errorf("fix = %q, want %s and unfiltered", w.Fix, step.fix)
			}
		}
	}
}

func TestGrantsThatAnExtensionLacksAreReported(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, ungranted+policy("docs", "true"))
	must(d.super.Exec(t.Context(), "ALTER EXTENSION plpgsql ADD TABLE back.notes").ReadAll())
	s := d.serve(docs(signedIn(whereCase("q", hasNote).query)))
	s.user(1).follow("q", nil).wantEmptied(wire.CodeTopicForbidden)
	wantWarnings(t, s, "query q ROW_SECURITY_CLOSED: the role authenticated may not read back.notes,")
}

func TestGrantsOfANewTableApplyAtOnce(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "true"))
	s := d.serve(docs())
	s.user(1).follow("docs", nil).wantIDs("1 2")
	d.exec("CREATE TABLE pins (id int PRIMARY KEY); INSERT INTO pins VALUES (1)")
	decl := docs(whereCase("pinned", "id IN (SELECT id FROM pins)").query)
	check(s.Redeclare(t.Context(), s.declare(decl, slog.New(slog.DiscardHandler)), nil))
	s.user(1).follow("pinned", nil).wantIDs("1")
}

func TestGrantsLimitTheResponsesOfMutations(t *testing.T) {
	t.Parallel()
	for _, c := range []grantCase{
		whereCase("where", hasNote),
		whereCase("negation", "id NOT IN (SELECT other FROM back.notes)"),
		includeCase("through", query.Include{Many: "docs", Through: "back.notes (other, doc)"}, "doc"),
	} {
		for _, evaluate := range []bool{false, true} {
			t.Run(fmt.Sprint(c.query.Name, " evaluated=", evaluate), func(t *testing.T) {
				t.Parallel()
				d := newDatabase(t, ungranted+policy("docs", "true"))
				decl := docs()
				decl.entities[0].EvaluatePolicies = evaluate
				decl.queries = []tidewire.Query{c.query, over("docs", query.Definition{Name: "titles", Columns: []string{"title"}})}
				decl.writes = map[string]tidewire.Write{"rename": {Entity: "docs", Update: object{"title": "$title"}}}
				s, _ := d.serveLogged(decl)
				u := s.user(1)
				for _, change := range []string{"SELECT", "GRANT SELECT ON back.notes TO authenticated", "REVOKE ALL ON back.notes FROM authenticated"} {
					d.exec(change)
					check(s.RefreshRowSecurity(t.Context()))
					response := canonical(u.wantWrite("rename", object{"id": 1, "title": change}, "ok"))
					if want := d.idsAs("authenticated", c.oracle) != denied; strings.Contains(response, `"team"`) != want {
						t.Errorf("after %s the response is %s, want the team: %t", change, response, want)
					}
				}
			})
		}
	}
}

func TestGrantsOfColumnsApplyToAnEntityInASubquery(t *testing.T) {
	t.Parallel()
	const hasTitle = "id IN (SELECT id FROM %s docs d WHERE title IS NOT NULL)"
	for name, evaluate := range map[string]bool{"translated": false, "evaluated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := whereCase("q", fmt.Sprintf(hasTitle, "VISIBLE"))
			c.oracle = whereCase("q", fmt.Sprintf(hasTitle, "")).oracle
			compareGrants(newDatabase(t, ungranted+policy("docs", "team > 0")), evaluate, []grantCase{c, whereCase("key", "id IN (SELECT id FROM docs)")},
				"REVOKE ALL ON docs FROM authenticated; GRANT SELECT (id) ON docs TO authenticated",
				"GRANT SELECT (title) ON docs TO authenticated",
			)
		})
	}
}

// A page that is signed out gets an empty list, which reveals nothing of the other tables.
func TestGrantsAreNotNeededByARoleThatGetsNoRows(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, ungranted+policy("docs", "true")+"GRANT SELECT ON back.notes TO authenticated; REVOKE ALL ON docs FROM anon, viewer")
	decl := docs(whereCase("q", hasNote).query)
	decl.options.AllowedRoles = []string{"viewer"}
	s, _ := d.serveLogged(decl)
	r := s.user(0).follow("q", nil)
	r.awaitOutcome("the list", "")
	check(s.RefreshRowSecurity(t.Context()))
	for _, w := range s.RowSecurityWarnings() {
		t.Errorf("got the warning %+v", w)
	}
	d.exec("GRANT SELECT ON docs TO anon")
	check(s.RefreshRowSecurity(t.Context()))
	if status, body := s.readAs("q", ""); status != http.StatusOK || !strings.Contains(body, `"rows":[]`) {
		t.Errorf("got %d %s, want no rows", status, body)
	}
	d.exec("GRANT SELECT ON back.notes TO anon")
	r.awaitOutcome("the list", "1")
}

// The feed announces a new column before the next check of the catalog does.
func TestGrantsOfANewColumnCauseNoFalseDenial(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, ungranted+policy("docs", "true")+"GRANT SELECT (id, doc, other, body) ON back.notes TO PUBLIC")
	s, _ := d.serveLogged(docs(fromCase(query.Definition{Name: "from"}, "*").query, sql("whole", "SELECT d.id, to_jsonb(n) AS note FROM docs d, back.notes n ORDER BY 1")))
	u := s.user(1)
	u.neverShow("from", "secret")
	u.neverShow("whole", "secret")
	from, whole := u.follow("from", nil), u.follow("whole", nil)
	from.wantIDs("1")
	whole.wantIDs("1 2")
	d.exec("ALTER TABLE back.notes ADD shown text; GRANT SELECT (shown) ON back.notes TO PUBLIC; UPDATE back.notes SET shown = 'granted'")
	testenv.Eventually(t, "the granted column", func() bool {
		if from.outcome() == denied {
			t.Fatal("the query is denied")
		}
		return strings.Contains(from.text(), "granted") && strings.Contains(whole.text(), "granted")
	})
	d.exec("ALTER TABLE back.notes ADD hidden text; UPDATE back.notes SET hidden = 'secret'")
	whole.awaitOutcome("the whole rows", denied)
	from.awaitOutcome("all columns", denied)
}

func TestGrantsThatAreMissingAreExplained(t *testing.T) {
	t.Parallel()
	s := newDatabase(t, ungranted+policy("docs", "true")).serve(docs(whereCase("q", hasNote).query))
	response := s.request(http.MethodGet, "/v1/queries/q/explain?row=1", "", http.Header{"Authorization": {"Bearer " + backendKey}})
	if got := string(must(io.ReadAll(response.Body))); !strings.Contains(got, "the role anon may not read back.notes") {
		t.Errorf("got %s, want the missing grant", got)
	}
	const cause = "the database's policies or grants deny this query"
	if status, body := s.readAs("q", `{"id":"1"}`); status != http.StatusForbidden || !strings.Contains(body, cause) || strings.Contains(body, "notes") {
		t.Errorf("got %d %s, want a denial that names no table", status, body)
	}
}
