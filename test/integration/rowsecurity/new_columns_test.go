package rowsecurity_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// byColumn has a table and a view of which the client roles were granted each present column.
const byColumn = ungranted + `
CREATE POLICY p ON docs USING (true);
CREATE TABLE cards (id int PRIMARY KEY, body text);
INSERT INTO cards VALUES (1, 'plain');
CREATE VIEW faces AS SELECT 1 AS id;
CREATE VIEW packed WITH (security_invoker) AS SELECT to_jsonb(c) AS card FROM cards c;
CREATE FUNCTION pack(c cards) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT c::text';
CREATE FUNCTION deck() RETURNS text STABLE LANGUAGE sql AS 'SELECT json_agg(s)::text FROM (SELECT * FROM cards) s';
CREATE FUNCTION pile() RETURNS text STABLE LANGUAGE sql AS 'SELECT json_agg(c)::text FROM cards c';
REVOKE ALL ON cards, faces FROM anon, authenticated;
GRANT SELECT (id, body) ON cards TO PUBLIC;
GRANT SELECT (id) ON faces TO PUBLIC;
`

// addSecret changes no row, so the feed does not announce the columns.
const addSecret = `ALTER TABLE cards ADD title text DEFAULT 'secret';
	CREATE OR REPLACE VIEW faces AS SELECT 1 AS id, 'secret' AS title`

// neverShow fails the test if any state of a live query has a text.
func (u *user) neverShow(name, text string) {
	must(u.Query(name, object{}, client.QueryOptions{OnChange: func(r client.Result) {
		if rows := canonical(r.Rows); strings.Contains(rows, text) {
			u.t.Errorf("%s has shown %s", name, rows)
		}
	}}))
}

// readAs returns the status and the body of a backend's read. The actor may be empty.
func (s *server) readAs(name, actor string) (int, string) {
	path := "/v1/queries/" + url.PathEscape(name)
	if actor != "" {
		path += "?actor=" + url.QueryEscape(actor)
	}
	response := s.request(http.MethodGet, path, "", http.Header{"Authorization": {"Bearer " + backendKey}})
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

// The statements run here as they would in a read whose snapshot and plan are both older than the
// migration, so no check of the catalog can come between.
func TestGrantsHoldForAStatementThatPredatesAColumn(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	anywhere := []string{
		"SELECT to_jsonb(c) FROM docs, cards c",
		"SELECT row_to_json(c.*) FROM docs, cards c",
		"SELECT c::text FROM docs, cards c",
		"SELECT c.* FROM docs, cards c",
		"SELECT to_jsonb(s) FROM docs, (SELECT * FROM cards) s",
		"SELECT pack(c) FROM docs, cards c",
		"SELECT card FROM docs, packed",
	}
	const captured = "SELECT (SELECT title FROM cards) FROM docs"
	const qualified = "SELECT to_jsonb(c) FROM docs, public.cards c"
	const system = "SELECT to_jsonb(c), c.xmin::text FROM docs, cards c"
	policed := "ALTER TABLE cards ENABLE ROW LEVEL SECURITY;" + policy("cards", "true")
	listed := []tidewire.Entity{{Name: "cards", From: "cards", Columns: []string{"id", "body"}}}
	for name, c := range map[string]struct {
		schema   string
		entities []tidewire.Entity
		asRole   bool
		more     []string
	}{
		"plain table": {more: []string{
			captured, qualified,
			"SELECT c.*, count(*) FROM docs, cards c GROUP BY c.id",
			"SELECT to_jsonb(f) FROM docs, public.faces f",
		}},
		"generated column": {schema: "ALTER TABLE cards ADD twice int GENERATED ALWAYS AS (2 * id) STORED; GRANT SELECT (twice) ON cards TO PUBLIC"},
		"policies":         {schema: policed, more: []string{captured, qualified}},
		"row_security":     {schema: policed, entities: []tidewire.Entity{secured("cards")}, more: []string{captured}},
		"columns":          {entities: listed},
		"columns as role":  {schema: "GRANT SELECT ON cards TO PUBLIC", entities: listed, asRole: true, more: []string{qualified, system, "SELECT deck()", "SELECT pile()"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, byColumn+c.schema)
			decl := docs()
			decl.entities = append(decl.entities, c.entities...)
			decl.sets = []query.Set{{Name: "telling", SQL: "SELECT id FROM cards c WHERE c::text LIKE '%secret%'"}}
			decl.queries = []tidewire.Query{whereCase("set", "id IN SET telling").query}
			for _, text := range append(c.more, anywhere...) {
				q := sql(text, text)
				q.Key = nil
				q.RowSecurity = c.asRole
				decl.queries = append(decl.queries, q)
			}
			s, _ := d.serveLogged(decl)
			statements := map[string]string{}
			for _, q := range decl.queries {
				if status, body := s.readAs(q.Name, `{"id":"1"}`); status != http.StatusOK {
					t.Errorf("%s = %d %s, want a result", q.Name, status, body)
				}
				statements[q.Name] = statementOf(must(s.CompiledQuery(t.Context(), q.Name)))
				d.exec(statements[q.Name])
			}
			d.exec("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; SAVEPOINT unread")
			must(d.super.Exec(t.Context(), addSecret).ReadAll())
			for name, statement := range statements {
				rows, _, _ := run(d.owner, statement) // A statement that fails shows nothing.
				if strings.Contains(rows, "secret") || name == "set" && rows != "" {
					t.Errorf("%s = %s", name, rows)
				}
				d.exec("ROLLBACK TO unread")
			}
			d.exec("ROLLBACK")
		})
	}
}

// statementOf returns SQL that selects the result of a query without inputs as one value.
func statementOf(q *query.Query) string {
	bound := must(q.Bind(must(q.Input([]byte("{}"), []byte("{}")))))
	text := "SELECT json_agg(q) FROM (" + bound.SQL(query.Read{}).SQL + ") q"
	if q.Role != "" {
		return fmt.Sprintf("SET LOCAL ROLE %s; %s", q.Role, text)
	}
	return text
}

func TestGrantsHoldForReadsRightAfterANewColumn(t *testing.T) {
	t.Parallel()
	from := query.Definition{Name: "q", From: "cards", Where: "id IN (SELECT id FROM VISIBLE docs)"}
	including := query.Definition{Name: "q", From: "cards", Include: map[string]query.Include{"docs": {Many: "docs", On: map[string]string{"id": "id"}}}}
	for name, q := range map[string]tidewire.Query{
		"sql":     sql("q", "SELECT d.id, to_jsonb(c) AS card FROM docs d JOIN cards c USING (id)"),
		"from":    {Definition: from},
		"include": {Definition: including},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "from" {
				testenv.Rare(t)
			}
			t.Parallel()
			d := newDatabase(t, byColumn)
			keys := from
			keys.Name = "keys"
			keys.Columns = []string{"id"}
			s, _ := d.serveLogged(docs(q, tidewire.Query{Definition: keys}))
			u := s.user(1)
			u.neverShow("q", "secret")
			open := u.follow("q", nil)
			open.wantIDs("1")
			d.exec(addSecret + "; INSERT INTO docs VALUES (3)")
			s.readAs("keys", "") // The first use by a role describes the table again.
			if status, body := s.readAs("q", `{"id":"2"}`); strings.Contains(body, "secret") || status >= 500 {
				t.Errorf("got %d %s", status, body)
			}
			open.awaitOutcome("the result", denied)
			d.exec("UPDATE cards SET title = 'shown'; GRANT SELECT (title) ON cards TO PUBLIC")
			open.awaitOutcome("the result", "1")
			if !strings.Contains(open.text(), "shown") {
				t.Errorf("got %s, want the granted column", open.text())
			}
		})
	}
}

func TestGrantsLetStatementsOutliveAColumnThatTheyDoNotRead(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, byColumn+`
		CREATE TABLE tags (id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED);
		CREATE FUNCTION most() RETURNS int STABLE LANGUAGE sql AS 'SELECT max(twice) FROM tags';
		INSERT INTO tags VALUES (1)`)
	calling := sql("calling", "SELECT most() AS id")
	calling.RowSecurity = true
	decl := docs(calling, sql("joining", "SELECT id FROM docs JOIN cards USING (id) ORDER BY 1"))
	decl.entities = append(decl.entities, tidewire.Entity{Name: "tags", From: "tags", Columns: []string{"id", "twice"}})
	s, _ := d.serveLogged(decl)
	u := s.user(1)
	called, joined := u.follow("calling", nil), u.follow("joining", nil)
	called.wantIDs("2")
	joined.wantIDs("1")
	d.exec(addSecret + "; ALTER TABLE tags ADD hidden text; INSERT INTO tags VALUES (2); INSERT INTO cards VALUES (2)")
	called.awaitOutcome("the call", "4")
	joined.awaitOutcome("the join", "1 2")
	d.exec("ALTER TABLE tags DROP hidden; ALTER TABLE cards DROP title; INSERT INTO tags VALUES (3); DELETE FROM cards WHERE id = 1")
	called.awaitOutcome("the call", "6")
	joined.awaitOutcome("the join", "2")
	if called.refused() || joined.refused() {
		t.Error("a subscription was refused")
	}
}

func TestGrantsHoldForANewColumnInASchemaThatTheRoleCannotUse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, text := range map[string]string{"view": "SELECT 1 AS id, card FROM boxed", "function": "SELECT 1 AS id, unbox()"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, byColumn+`
				CREATE SCHEMA vault;
				CREATE TABLE vault.cards (id int PRIMARY KEY, body text);
				INSERT INTO vault.cards VALUES (1, 'plain');
				CREATE VIEW boxed AS SELECT to_jsonb(c) AS card FROM vault.cards c;
				CREATE FUNCTION unbox() RETURNS text STABLE SECURITY DEFINER LANGUAGE sql
					AS 'SELECT json_agg(c)::text FROM vault.cards c'`)
			q := sql("q", text)
			q.RowSecurity = true
			decl := docs(q)
			decl.entities = append(decl.entities, tidewire.Entity{Name: "cards", From: "vault.cards", Columns: []string{"id", "body"}})
			s, _ := d.serveLogged(decl)
			if status, body := s.readAs("q", `{"id":"1"}`); !strings.Contains(body, "plain") {
				t.Fatalf("before the migration: got %d %s", status, body)
			}
			d.exec("ALTER TABLE vault.cards ADD title text DEFAULT 'secret'")
			if status, body := s.readAs("q", `{"id":"2"}`); strings.Contains(body, "secret") {
				t.Errorf("got %d %s", status, body)
			}
		})
	}
}
