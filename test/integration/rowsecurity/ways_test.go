package rowsecurity_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// library has five documents. The fourth is public, and the fifth is hidden from all actors and too
// large for a result. The table shelf has a row for each, and no rule. The table crowd has more
// rows than a gate keeps. Everybody sees the rows of prices, but a fee only with its document.
const library = `
CREATE TABLE members (team int, who uuid, PRIMARY KEY (team, who));
CREATE TABLE docs (id int PRIMARY KEY, team int, title text, touched int, body text);
CREATE UNIQUE INDEX ON docs (id, title) WHERE id > 0;
CREATE TABLE shelf (id int PRIMARY KEY);
CREATE TABLE prices (id int PRIMARY KEY, touched int, fee int);
CREATE TABLE crowd (id int PRIMARY KEY, who uuid);
CREATE TABLE edits (n bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, doc int NOT NULL REFERENCES docs, data bytea NOT NULL);
ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON members USING (who = auth.uid());
CREATE VIEW as_owner AS SELECT id FROM docs;
CREATE VIEW as_invoker WITH (security_invoker) AS SELECT id FROM docs;
CREATE FUNCTION is_member(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
	SELECT EXISTS (SELECT 1 FROM members WHERE team = wanted AND who = auth.uid()) $$;
CREATE FUNCTION cached_teams() RETURNS int[] SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
	IF coalesce(current_setting('app.teams', true), '') = '' THEN
		PERFORM set_config('app.teams', ARRAY(SELECT team FROM members WHERE who = auth.uid())::text, true);
	END IF;
	RETURN current_setting('app.teams'); END $$;
INSERT INTO members VALUES (1, '00000000-0000-4000-8000-000000000001'), (2, '00000000-0000-4000-8000-000000000002');
INSERT INTO docs SELECT id, team, 'report' FROM (VALUES (1, 1), (2, 2), (4, 3), (8, NULL)) v (id, team);
INSERT INTO docs VALUES (16, 4, 'report', NULL, repeat('x', 17 << 20));
INSERT INTO crowd SELECT generate_series(0, 100);
INSERT INTO shelf SELECT id FROM docs;
INSERT INTO prices SELECT id, 0, 100 FROM docs;
`

// libraryIDs are powers of two, so that a sum tells which of them it has.
var libraryIDs = []int{1, 2, 4, 8, 16}

// The kinds of rule.
const (
	handWritten = "hand-written"
	translated  = "translated"
	evaluated   = "evaluated"
)

var everyRule = []string{handWritten, translated, evaluated}

// way is one way to reach the documents.
type way struct {
	name string
	// query is declared under the name, and followed all the time. Without one, see is asked anew.
	query tidewire.Query
	see   func(v *visitor) []int
	// oracle selects the ids that an actor may get. Empty means all documents that it may read.
	oracle string
	// exception is how the reference names a way that gets past the rules of some kinds. With
	// these, the oracle runs as the owner of the tables.
	exception string
	past      []string
}

const (
	isDocument = "id IN (SELECT id FROM docs)"
	inAnyCrowd = "EXISTS (SELECT 1 FROM crowd WHERE who IS DISTINCT FROM $actor.id)"
	ofTeamOne  = "SELECT id FROM docs WHERE team = 1"
)

func including(columns ...string) tidewire.Query {
	return over("shelf", query.Definition{Include: map[string]query.Include{"doc": {One: "docs", By: "id", Columns: columns}}})
}

func unfiltered(q tidewire.Query) tidewire.Query {
	q.Unfiltered = true
	return q
}

var ways = []way{
	{name: "list", query: list("docs")},
	{name: "page", query: over("docs", query.Definition{Order: "id", Page: query.Page{Size: 10}})},
	{name: "search", query: over("docs", query.Definition{Where: "search(title, $q)"})},
	{name: "total", query: over("docs", query.Definition{Values: map[string]string{"id": "sum(id)"}}), oracle: "SELECT sum(id) FROM docs"},
	{name: "include", query: including("id", "team")},
	{name: "include whose shared result fails", query: including("id", "body")},
	{name: "gated list", query: over("docs", query.Definition{Where: "team = 1"}), oracle: ofTeamOne},
	{name: "gated page", query: over("docs", query.Definition{Where: "team = 1", Order: "id", Page: query.Page{Size: 10}}), oracle: ofTeamOne},
	{name: "undecidable gate", query: over("docs", query.Definition{Where: "team = 1", Visible: inAnyCrowd}), oracle: ofTeamOne},
	{name: "subquery", query: over("shelf", query.Definition{Where: "id IN VISIBLE docs"})},
	{name: "writable subquery", query: over("shelf", query.Definition{Where: "id IN WRITABLE docs"})},
	{name: "set", query: over("shelf", query.Definition{Where: "id IN SET documents"})},
	{name: "sql", query: sql("", "SELECT id FROM shelf JOIN docs USING (id)")},
	{name: "sql over a view", query: sql("", "SELECT id FROM as_owner")},
	{name: "sql as the role", query: asRole("", "SELECT id FROM docs")},
	{name: "view as the role", query: unfiltered(asRole("", "SELECT id FROM as_invoker"))},
	{name: "server rendering", see: (*visitor).rendered},
	{name: "server-sent events", see: (*visitor).streamed},
	{name: "mutation response", see: each((*visitor).responds)},
	{name: "sql mutation as the role", see: returnedBy("as role")},
	{name: "private column", query: over("priced", query.Definition{Where: "id IN VISIBLE docs"})},
	{name: "private column of a record", see: each(getsFee("price", nil))},
	{name: "private column of a conflict", see: each(getsFee("price", object{"touched": -1}))},
	{name: "private column of an upsert", see: each(getsFee("price or add", nil))},
	{name: "private column of a step", see: each(getsFee("price in steps", nil))},
	{name: "private column in RETURNING", see: each(getsFee("price in sql", nil))},
	{name: "count of a where", see: each(counts("where"))},
	{name: "subquery of a where", see: each(counts("where visible"))},
	{name: "decrement", see: each(changes("decrement"))},
	{name: "may_hide", see: each(changes("may hide"))},
	{name: "upsert over a partial index", see: each(changes("partial"))},
	{name: "item of a list", see: each((*visitor).changesInList)},
	{name: "mutation with a declared input", see: each((*visitor).writesByAlias)},
	{name: "committed event", see: (*visitor).announces},
	{name: "can", see: each((*visitor).mayRead)},
	{name: "channel", see: each((*visitor).subscribes)},
	{name: "stream", see: each(gets("/v1/durable-streams/doc.%d?offset=-1"))},
	{name: "object", see: each(gets("/v1/objects/doc.%d/log"))},
	{name: "document", see: each((*visitor).opensDocument)},

	// The condition names the table and not the entity. Policies apply all the same.
	{
		name: "subquery over the table", query: over("shelf", query.Definition{Where: isDocument}),
		exception: "A subquery without `VISIBLE`", past: []string{handWritten},
	},
	// A rule has to see the rows that decide it, whoever asks.
	{name: "rule of an entity", query: list("ruled"), exception: "A subquery in the rule of an entity", past: everyRule},
	// If hidden rows did not count, the condition would allow more.
	{
		name: "deny list", query: unfiltered(over("shelf", query.Definition{Visible: "NOT " + isDocument})),
		oracle:    "SELECT id FROM shelf WHERE NOT " + isDocument,
		exception: "A negated subquery", past: everyRule,
	},
	// These two say that they read whole tables. PostgreSQL still filters a statement that it
	// evaluates.
	{
		name: "unfiltered sql", query: unfiltered(sql("", "SELECT id FROM public.docs")),
		exception: "A query with `unfiltered: true`", past: []string{handWritten, translated},
	},
	{
		name: "unfiltered set", query: over("shelf", query.Definition{Where: "id IN SET all_documents"}),
		exception: "A set with `unfiltered: true`", past: everyRule,
	},
	// PostgreSQL gives the role the same rows.
	{
		name: "owner's view as the role", query: unfiltered(asRole("", "SELECT id FROM as_owner")),
		exception: "A view without `security_invoker`", past: everyRule,
	},
	// Its statements are the rule.
	{name: "sql mutation", see: returnedBy("as Tidewire"), exception: "An `sql` mutation", past: everyRule},
	// The key stands for the application, and not for an actor.
	{name: "backend key", see: each((*visitor).backendReadsStream), exception: "A request with a backend key", past: everyRule},
}

func libraryUnder(t *testing.T, rule string) (*database, *server) {
	using, entity := "team IS NULL OR is_member(team)", secured("docs", "touched")
	switch rule {
	case evaluated:
		using = "team IS NULL OR team = ANY (cached_teams())"
	case handWritten:
		entity.RowSecurity = false
		entity.Visible = "team IS NULL OR team IN (SELECT team FROM members WHERE who = $actor.id)"
		entity.Write = "TRUE"
	}
	d := newDatabase(t, library+policy("docs", using))
	const touchAll = "UPDATE docs SET touched = 1 WHERE id IN (SELECT id FROM docs ORDER BY id FOR NO KEY UPDATE) RETURNING id"
	guard := &tidewire.RowGuard{Entity: "docs"}
	ruled := tidewire.Entity{Name: "ruled", From: "shelf", Visible: isDocument, Unfiltered: true}
	decl := declarations{
		resultBytes: 1 << 20,
		webhooks:    true,
		entities:    []tidewire.Entity{entity, {Name: "shelf", From: "shelf"}, ruled},
		sets:        []query.Set{{Name: "documents", SQL: "SELECT id FROM docs"}, {Name: "all_documents", SQL: "SELECT id FROM docs", Unfiltered: true}},
		channels:    map[string]*tidewire.RowGuard{"doc.{id}": guard},
		writes: map[string]tidewire.Write{
			"touch":       {Entity: "docs", Update: object{"touched": 2}},
			"as role":     {SQL: []string{touchAll}, RowSecurity: true},
			"as Tidewire": {SQL: []string{touchAll}, Unfiltered: true},
		},
		more: func(n *tidewire.Node) {
			declareAnnouncing(n, "docs", "touched")
			check(n.Object("doc.{id}", tidewire.ObjectOptions{Guard: tidewire.Public, Row: guard}))
			check(n.DurableStream("doc.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Public, Row: guard}))
			check(n.Document("doc.{id}", tidewire.DocumentOptions{Guard: tidewire.Public, Row: guard, Updates: "edits"}))
		},
	}
	declarePrices(&decl)
	declareChanges(&decl)
	for _, w := range ways {
		if w.see != nil {
			continue
		}
		w.query.Name = w.name
		if strings.Contains(w.query.SQL, "shelf") {
			w.query.Entities = []string{"shelf"}
		}
		decl.queries = append(decl.queries, w.query)
	}
	if rule == handWritten {
		return d, d.serveThenSecure(decl, "docs", "members")
	}
	s := d.serve(decl)
	if plan := s.plan("docs").Plan; plan != rule {
		t.Fatalf("the plan is %q, want %s", plan, rule)
	}
	return d, s
}

// Several actors reach the same rows in every way at once, while their access changes. Each gets
// what PostgreSQL gives its role in a transaction of its own.
func TestEveryWayToDataFollowsEveryKindOfRule(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for _, rule := range everyRule {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			d, s := libraryUnder(t, rule)
			var visitors []*visitor
			for n := range 4 { // the first is anonymous
				visitors = append(visitors, newVisitor(t, s, n))
			}
			for _, id := range libraryIDs {
				visitors[0].backend(http.MethodPut, fmt.Sprint("/v1/durable-streams/doc.", id))
			}
			for _, change := range []string{
				"SELECT",
				fmt.Sprintf("DELETE FROM members WHERE team = 1; INSERT INTO members VALUES (1, '%s'), (3, '%s')", uuid(3), uuid(2)),
				"UPDATE docs SET team = CASE id WHEN 8 THEN 1 WHEN 2 THEN NULL ELSE team END",
			} {
				d.exec(change)
				for _, v := range visitors {
					v.want = map[string][]int{}
					for _, w := range ways {
						v.want[w.name] = d.oracleOf(w, rule, v.claims)
					}
				}
				// The open results are compared first, because some of the requests write.
				for _, compare := range []func(*visitor, string){(*visitor).compareResults, (*visitor).compareRequests} {
					var all sync.WaitGroup
					for _, v := range visitors {
						all.Go(func() { compare(v, change) })
					}
					all.Wait()
				}
			}
		})
	}
}

func TestReferenceListsEveryWayPastARule(t *testing.T) {
	page := string(must(os.ReadFile("../../../spec/access.md")))
	_, section, _ := strings.Cut(page, "\n## Where a rule does not apply\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, w := range ways {
		if w.exception != "" && !strings.Contains(section, "| "+w.exception) {
			t.Errorf("spec/access.md has no row for %q", w.exception)
		}
	}
}

// oracleOf asks PostgreSQL for the ids that a way should give.
func (d *database) oracleOf(w way, rule string, claims object) (ids []int) {
	statement, role := w.oracle, "anon"
	if statement == "" {
		statement = "SELECT id FROM docs"
	}
	if claims["sub"] != nil {
		role = "authenticated"
	}
	if slices.Contains(w.past, rule) {
		role = "tidewire"
	}
	d.exec(fmt.Sprintf("BEGIN; SET LOCAL ROLE %s; SELECT set_config('request.jwt.claims', '%s', true)", role, must(json.Marshal(claims))))
	defer d.exec("ROLLBACK")
	check(json.Unmarshal([]byte(d.exec("SELECT coalesce(json_agg(id ORDER BY id), '[]') FROM ("+statement+") AS q (id) WHERE id IS NOT NULL")), &ids))
	return ids
}

// visitor is a user who has every query open.
type visitor struct {
	*user
	url     string
	node    *server
	results map[string]*result
	want    map[string][]int // by way
}

func newVisitor(t *testing.T, s *server, n int) *visitor {
	v := &visitor{user: s.user(n), url: s.url, node: s, results: map[string]*result{}}
	for _, w := range ways {
		input := object{}
		if w.name == "search" {
			input["q"] = "rep"
		}
		if w.see == nil {
			v.results[w.name] = v.follow(w.name, input)
		}
	}
	return v
}

func (v *visitor) compareResults(change string) {
	v.reach()
	for name, r := range v.results {
		if r.refused() {
			v.t.Errorf("%s was refused for %v", name, v.claims)
		}
		v.compare(change, name, idsOf(r.Rows()))
	}
}

func (v *visitor) compareRequests(change string) {
	for _, w := range ways {
		if w.see != nil {
			v.compare(change, w.name, w.see(v))
		}
	}
}

func (v *visitor) compare(change, name string, got []int) {
	if !slices.Equal(got, v.want[name]) {
		v.t.Errorf("after %.30q, %s gives %v the ids %v, want %v", change, name, v.claims, got, v.want[name])
	}
}

// idsOf returns the sorted ids of rows, or of the documents that they include.
func idsOf(rows []json.RawMessage) (ids []int) {
	for _, raw := range rows {
		var r struct {
			ID  *int
			Doc json.RawMessage
		}
		check(json.Unmarshal(raw, &r))
		if r.Doc != nil {
			r.ID = nil
			check(json.Unmarshal(r.Doc, &r))
		}
		if r.ID != nil {
			ids = append(ids, *r.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func idsOfSnapshot(frame []byte) []int {
	var snapshot struct{ Rows []json.RawMessage }
	check(json.Unmarshal(frame, &snapshot))
	return idsOf(snapshot.Rows)
}

// each returns the documents that a visitor reaches one by one.
func each(reaches func(v *visitor, id int) bool) func(*visitor) []int {
	return func(v *visitor) []int {
		return slices.DeleteFunc(slices.Clone(libraryIDs), func(id int) bool { return !reaches(v, id) })
	}
}

func (v *visitor) header() http.Header {
	return http.Header{"X-Claims": {string(must(json.Marshal(v.claims)))}, "Accept": {"text/event-stream"}}
}

func (v *visitor) request(method, path string, header http.Header) *http.Response {
	r := must(http.NewRequestWithContext(v.t.Context(), method, v.url+path, nil))
	r.Header = header
	r.Close = true
	return must(http.DefaultClient.Do(r))
}

func backendHeader() http.Header { return http.Header{"Authorization": {"Bearer " + backendKey}} }

func (v *visitor) backend(method, path string) []byte {
	response := v.request(method, path, backendHeader())
	defer response.Body.Close()
	body := must(io.ReadAll(response.Body))
	if response.StatusCode >= http.StatusMultipleChoices {
		v.t.Errorf("%s %s: %s %s", method, path, response.Status, body)
	}
	return body
}

func (v *visitor) backendReadsStream(id int) bool {
	response := v.request(http.MethodGet, fmt.Sprintf("/v1/durable-streams/doc.%d?offset=-1", id), backendHeader())
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// rendered reads the list as tw.read does.
func (v *visitor) rendered() []int {
	actor := object{"claims": v.claims}
	if id, signedIn := v.claims["sub"]; signedIn {
		actor["id"] = id
	}
	return idsOfSnapshot(v.backend(http.MethodGet, "/v1/queries/list?actor="+url.QueryEscape(string(must(json.Marshal(actor))))))
}

func (v *visitor) streamed() []int {
	response := v.request(http.MethodGet, "/v1/queries/list/events", v.header())
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if frame, isData := strings.CutPrefix(lines.Text(), "data: "); isData && strings.Contains(frame, `"type":"snapshot"`) {
			return idsOfSnapshot([]byte(frame))
		}
	}
	v.t.Errorf("the event stream has ended without a snapshot: %s", response.Status)
	return nil
}

func (v *visitor) responds(id int) bool {
	verdict, applied, message := v.write("touch", object{"id": id})
	if verdict != ok && verdict != string(wire.CodeRecordGone) {
		v.t.Errorf("touching document %d: %s %s", id, verdict, message)
	}
	return len(applied.Records) > 0 && len(applied.Records[0].Row) > 0
}

func (v *visitor) mayRead(id int) bool {
	actor := tidewire.Actor{Claims: v.claims}
	actor.ID, _ = v.claims["sub"].(string)
	return must(v.node.Can(v.t.Context(), actor, "read", "docs", id))
}

func returnedBy(mutation string) func(*visitor) []int {
	return func(v *visitor) []int {
		var rows []json.RawMessage
		check(json.Unmarshal(v.wantWrite(mutation, object{}, ok).Result, &rows))
		return idsOf(rows)
	}
}

func (v *visitor) subscribes(id int) bool {
	outcome := make(chan wire.Code, 2)
	subscription := must(v.Subscribe(fmt.Sprint("doc.", id), client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) { outcome <- ok },
		OnRefused:    func(e *wire.Error) { outcome <- e.Code },
	}))
	defer subscription.Close()
	code := <-outcome
	if code != ok && code != wire.CodeTopicForbidden {
		v.t.Errorf("subscribing to document %d: %s", id, code)
	}
	return code == ok
}

func gets(format string) func(*visitor, int) bool {
	return func(v *visitor, id int) bool {
		response := v.request(http.MethodGet, fmt.Sprintf(format, id), v.header())
		defer response.Body.Close()
		if !slices.Contains([]int{http.StatusOK, http.StatusUnauthorized, http.StatusForbidden}, response.StatusCode) {
			v.t.Errorf("%s: %s", response.Request.URL.Path, response.Status)
		}
		return response.StatusCode == http.StatusOK
	}
}

// opensDocument asks for the whole document in the protocol of y-websocket.
func (v *visitor) opensDocument(id int) bool {
	const emptyVector, syncDifference, closedAsForbidden = "\x00\x00\x01\x00", "\x00\x01", 4403
	ctx := v.t.Context()
	conn, _, err := websocket.Dial(ctx, fmt.Sprint(v.url, "/v1/yjs/doc.", id), &websocket.DialOptions{HTTPHeader: v.header()})
	if err != nil {
		v.t.Errorf("opening document %d: %v", id, err)
		return false
	}
	defer func() { _ = conn.CloseNow() }()
	_ = conn.Write(ctx, websocket.MessageBinary, []byte(emptyVector)) // Read reports a closed socket.
	for {
		_, message, err := conn.Read(ctx)
		if err != nil {
			if websocket.CloseStatus(err) != closedAsForbidden {
				v.t.Errorf("reading document %d: %v", id, err)
			}
			return false
		}
		if strings.HasPrefix(string(message), syncDifference) {
			return true
		}
	}
}
