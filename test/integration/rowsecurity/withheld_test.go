package rowsecurity_test

import (
	"encoding/json"
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// withheld gives signed-in users all grants. Of these tables, the other roles may read only topics.
const withheld = ungranted + `
CREATE TABLE topics (id int PRIMARY KEY);
CREATE TABLE cards (id int PRIMARY KEY, body text);
CREATE VIEW back.rates AS SELECT 'private' AS rate;
CREATE FUNCTION pack(c cards) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT c::text';
INSERT INTO topics VALUES (1);
INSERT INTO cards VALUES (1, 'private');
GRANT SELECT ON topics TO PUBLIC;
GRANT SELECT ON back.notes, back.rates TO authenticated;
REVOKE ALL ON cards FROM anon;
`

type withheldCase struct {
	query tidewire.Query
	want  string
}

// wantWithheld checks the rows of an anonymous user, an allowed role and a backend without an
// actor, also after the private tables have changed.
func wantWithheld(d *database, decl declarations, cases []withheldCase) {
	decl.options.AllowedRoles = []string{"viewer"}
	decl.sets = []query.Set{{Name: "noted", SQL: "SELECT doc FROM back.notes"}}
	decl.entities = append(decl.entities, tidewire.Entity{Name: "topics", From: "topics"})
	for _, c := range cases {
		decl.queries = append(decl.queries, c.query)
	}
	s, _ := d.serveLogged(decl)
	open := map[*result]withheldCase{}
	for _, u := range []*user{s.user(0), s.user(2, "role", "viewer")} {
		for _, c := range cases {
			open[u.follow(c.query.Name, nil)] = c
			u.reach() // Compiling all at once could exceed the timeout of a subscription.
		}
	}
	for _, change := range []string{"SELECT", "INSERT INTO back.notes VALUES (2, 2, 1, 'private'); UPDATE cards SET id = 2"} {
		d.exec(change)
		for r, c := range open {
			testenv.Eventually(d.t, c.query.Name+" to be live", func() bool { return r.Live() || r.refused() })
			r.u.reach()
			r.mu.Lock()
			refusal := r.refusal
			r.mu.Unlock()
			if got := r.text(); got != c.want || refusal != nil {
				d.t.Errorf("%s for %v = %s (refusal: %v), want %s", c.query.Name, r.u.claims, got, refusal, c.want)
			}
		}
		for _, c := range cases {
			status, body := s.readAs(c.query.Name, "")
			var snapshot struct{ Rows []any }
			check(json.Unmarshal([]byte(body), &snapshot))
			if status != http.StatusOK || canonical(snapshot.Rows) != c.want {
				d.t.Errorf("%s for a backend = %d %s, want %s", c.query.Name, status, body, c.want)
			}
		}
	}
}

func TestGrantsAreNotNeededForResultsThatRevealNothing(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const none, zero = `[]`, `[{"id":0}]`
	counted := query.Include{Count: "docs", On: map[string]string{"id": "id"}, Where: hasNote}
	cases := []withheldCase{
		{sql("join", "SELECT id, body FROM docs JOIN back.notes USING (id)"), none},
		{sql("count", "SELECT count(*) AS id FROM docs, back.notes"), zero},
		{sql("schema", "SELECT count(public.cards.id) AS id FROM docs, public.cards"), zero},
		{sql("view", "SELECT count(*) AS id FROM docs, public.as_invoker"), zero},
		{sql("row type", "SELECT count(pack(c)) AS id FROM docs, cards c"), zero},
		{sql("group by key", "SELECT c.id, c.body FROM docs, cards c GROUP BY c.id"), none},
		{sql("system column", "SELECT c.xmin::text FROM docs, cards c"), none},
		{whereCase("where", hasNote).query, none},
		{whereCase("set", "id IN SET noted").query, none},
		{fromCase(query.Definition{Name: "from"}, "").query, none},
		{fromCase(query.Definition{Name: "total", Values: map[string]string{"id": "count(*)"}}, "").query, zero},
		{over("topics", query.Definition{Name: "include", Include: map[string]query.Include{"n": counted}}), `[{"id":1,"n":0}]`},

		// These would reveal something if the private tables were read.
		{sql("left join", "SELECT body FROM cards LEFT JOIN docs USING (id)"), none},
		{sql("grouped left join", "SELECT body FROM cards c LEFT JOIN docs d ON false GROUP BY c.id"), none},
		{sql("union", "SELECT id FROM docs UNION SELECT id FROM public.cards"), none},
		{sql("scalar", "SELECT (SELECT count(*) FROM cards) + count(*) AS id FROM docs"), zero},
		{sql("not exists", "SELECT id FROM cards WHERE NOT EXISTS (SELECT FROM docs)"), none},
		{sql("deny list", "SELECT id FROM topics UNION SELECT id FROM docs EXCEPT SELECT doc FROM back.notes"), none},
		{sql("error", "SELECT id FROM docs UNION SELECT body::int FROM cards"), none},
		{sql("constant view", "SELECT id FROM docs UNION SELECT rate::int FROM back.rates"), none},
		{tidewire.Query{Definition: query.Definition{Name: "negated from", From: "cards", Where: "id NOT IN (SELECT id FROM VISIBLE docs)"}}, none},
	}
	for name, c := range map[string]struct{ schema, anonymous string }{
		"no grant":   {schema: policy("docs", "true") + "REVOKE ALL ON docs FROM anon, viewer"},
		"no role":    {schema: policy("docs", "translatable(team)"), anonymous: "nobody"},
		"translated": {schema: policy("docs", "translatable(team)")},
		"evaluated":  {schema: policy("docs", "opaque(team)")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			decl := docs()
			decl.options.AnonymousRole = c.anonymous
			wantWithheld(newDatabase(t, withheld+c.schema), decl, cases)
		})
	}
}

func TestGrantsThatAreMissingKeepPublicRowsAndDenyLists(t *testing.T) {
	t.Parallel()
	keys := func(name, where string, includes map[string]query.Include) tidewire.Query {
		return over("docs", query.Definition{Name: name, Where: where, Columns: []string{"id"}, Include: includes})
	}
	const second = `[{"id":2}]`
	cases := []withheldCase{
		{keys("public or shared", "id = 2 OR "+hasNote, nil), second},
		{keys("set", "id = 2 OR id IN SET noted", nil), second},
		{keys("negated set", "id = 2 OR id NOT IN SET noted", nil), second},
		{keys("deny list", "id = 2 OR NOT "+hasNote, nil), second},
		{keys("scalar", "id = 2 OR (SELECT count(*) FROM back.notes) = 0", nil), second},
		{keys("through", "id = 1", map[string]query.Include{"n": {Many: "docs", Through: "back.notes (doc, other)"}}), `[{"id":1,"n":[]}]`},
		{keys("count", "id = 1", map[string]query.Include{"n": {Count: "docs", On: map[string]string{"id": "id"}, Where: hasNote}}), `[{"id":1,"n":0}]`},
		{sql("deny list in sql", "SELECT id FROM docs WHERE NOT "+hasNote), `[]`},
	}
	for name, evaluate := range map[string]bool{"translated": false, "evaluated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			decl := docs()
			decl.entities[0].EvaluatePolicies = evaluate
			wantWithheld(newDatabase(t, withheld+policy("docs", "true")), decl, cases)
		})
	}
}

func TestGrantsThatAreMissingKeepDenyListsOverConstants(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		codes    = "CREATE VIEW codes AS SELECT 1 AS id, 'private' AS code;"
		listed   = " FROM back.notes JOIN docs USING (id)"
		unlisted = " WHERE id NOT IN (SELECT id" + listed + ")"
	)
	wantWithheld(newDatabase(t, withheld+codes+policy("docs", "true")), docs(), []withheldCase{
		{sql("view", "SELECT * FROM codes"+unlisted), `[]`},
		{sql("values", "SELECT id FROM (VALUES (1)) v (id)"+unlisted), `[]`},
		{sql("series", "SELECT id FROM generate_series(1, 1) id"+unlisted), `[]`},
		{sql("except", "SELECT 1 AS id EXCEPT SELECT id"+listed), `[]`},
		{sql("no from", "SELECT 1 AS id WHERE NOT EXISTS (SELECT"+listed+")"), `[]`},
		{sql("having", "SELECT 1 AS id"+listed+" HAVING count(*) = 0"), `[]`},
		{sql("unnest", "SELECT id FROM (SELECT unnest(ARRAY[1, count(*)::int + 1]) AS id FROM docs) u"+unlisted), `[]`},
		{sql("tested total", "SELECT 1 AS id FROM (SELECT count(*)"+listed+") s WHERE count = 0"), `[]`},
		{sql("tested flag", "WITH s AS (SELECT EXISTS (SELECT"+listed+") AS banned) SELECT 1 AS id FROM s WHERE NOT banned"), `[]`},
		{sql("flag", "SELECT NOT EXISTS (SELECT"+listed+") AS id"), `[]`},
		{sql("case", "SELECT CASE count(*) WHEN 0 THEN 'private' END AS id"+listed), `[]`},
		{sql("joined total", "SELECT 1 AS id FROM (SELECT count(*)"+listed+") s JOIN (SELECT max(id) FROM docs) m ON count = 0"), `[]`},
		{sql("limit", "SELECT 1 AS id, count(*) FROM docs OFFSET (SELECT count(*)"+listed+")"), `[]`},
		{sql("labelled total", "SELECT 'all' AS id, count(*) AS n, max(id) AS top"+listed+" WHERE id > 0"), `[{"id":"all","n":0,"top":null}]`},
		{sql("labelled subquery", "WITH s AS (SELECT id"+listed+") SELECT 1::int8 AS id, (SELECT count(*) FROM s) AS n"), `[{"id":1,"n":0}]`},
		{sql("totals", "SELECT (SELECT count(*)"+listed+") AS id"), `[{"id":0}]`},
		{sql("total of a union", "SELECT count(*) AS id FROM (SELECT id FROM docs UNION SELECT id"+listed+`) "u}"`), `[{"id":0}]`},
	})
}
