package rowsecurity_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

// sharedSchema has a switch that bypasses the policy, and a trigger that fails in a session which
// is not clean, and then soils it.
var sharedSchema = fmt.Sprintf(tenants, cachedInSetting(false)) + `
	CREATE POLICY bypass ON docs USING (current_setting('app.bypass', true) = 'on');
	CREATE TABLE notes (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, touched timestamptz, body text);
	CREATE TABLE edits (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note_id int REFERENCES notes, data bytea NOT NULL);
	CREATE UNIQUE INDEX ON notes (body) WHERE n >= 0;
	INSERT INTO notes (id, body) VALUES (1, 'a'), (2, 'é');
	CREATE SCHEMA shop; CREATE TYPE shop.size AS ENUM ('small'); CREATE TABLE shop.orders (size shop.size);
	CREATE FUNCTION soil() RETURNS trigger LANGUAGE plpgsql AS $$
	DECLARE found text := concat_ws(' ', nullif(current_setting('app.last', true), ''), current_setting('work_mem'), current_setting('statement_timeout'),
		current_setting('transaction_isolation'), (current_schemas(false))[1], to_regclass('scratch'));
	BEGIN
		IF current_setting('app.last', true) = txid_current()::text THEN RETURN NULL; END IF;
		IF found <> '5MB 0 read committed shop' THEN RAISE 'the session has %', found; END IF;
		PERFORM set_config('app.last', txid_current()::text, false);
		SET work_mem = '6MB'; SET statement_timeout = '8min';
		CREATE TEMPORARY TABLE scratch (id int PRIMARY KEY);
		RETURN NULL;
	END $$;
	CREATE CONSTRAINT TRIGGER soil AFTER INSERT OR UPDATE OR DELETE ON notes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION soil();
	CREATE TRIGGER soil AFTER INSERT ON edits FOR EACH ROW EXECUTE FUNCTION soil();`

// sharedKind is a kind of read or write. User 1 runs it, after those before it.
type sharedKind struct {
	name string

	query *tidewire.Query
	rows  string // of the query

	write   *tidewire.Write
	require string
	input   object
	verdict wire.Code

	run func(*testing.T, *database, *server, *user) // anything else
}

// sharedKinds needs a row for each way in which Tidewire uses the database.
var sharedKinds = []sharedKind{
	{name: "rows", query: new(over("notes", query.Definition{Columns: []string{}})), rows: `[{"id":1},{"id":2}]`},
	{name: "policy", query: new(over("docs", query.Definition{Columns: []string{}})), rows: `[{"id":1}]`},
	{name: "subquery", query: new(over("notes", query.Definition{Columns: []string{}, Where: "id IN (SELECT org FROM members WHERE org > 1)"})), rows: `[{"id":2}]`},
	{name: "include", rows: `[{"id":1,"same":2}]`, query: new(over("notes", query.Definition{
		Columns: []string{}, Where: "id = 1", Include: map[string]query.Include{"same": {Count: "notes", On: map[string]string{"n": "n"}}},
	}))},
	{name: "computed", query: new(over("notes", query.Definition{Columns: []string{}, Where: "lower(body) = 'é'"})), rows: `[{"id":2}]`},
	{name: "total", query: new(over("notes", query.Definition{Values: map[string]string{"total": "count(*)"}})), rows: `[{"total":2}]`},
	{name: "sqlQuery", query: &tidewire.Query{Definition: query.Definition{SQL: "SELECT max(org) AS id FROM members", Unfiltered: true}}, rows: `[{"id":4}]`},
	{name: "sqlQueryAsRole", query: &docsAsRole, rows: `[{"id":1}]`},

	{name: "insert", write: &tidewire.Write{Entity: "notes", Insert: object{"id": "$id"}}, input: object{"id": 3}, verdict: ok},
	{name: "duplicate", write: &tidewire.Write{Entity: "notes", Insert: object{"id": "$id"}}, input: object{"id": 3}, verdict: wire.CodeMutationRefused},
	{name: "update", write: &tidewire.Write{Entity: "notes", Update: object{"n": 1}}, input: object{"id": 3}, verdict: ok},
	{name: "increment", write: &tidewire.Write{Entity: "notes", Increment: object{"n": 1}}, input: object{"id": 3}, verdict: ok},
	{name: "upsert", write: &tidewire.Write{Entity: "notes", Upsert: object{"id": "$id", "n": 5}}, input: object{"id": 3}, verdict: ok},
	{name: "required", write: &tidewire.Write{Entity: "notes", Update: object{"n": 1}}, require: "$id IN WRITABLE docs", input: object{"id": 1}, verdict: ok},
	{name: "delete", write: &tidewire.Write{Entity: "notes", Delete: true}, input: object{"id": 3}, verdict: ok},
	{name: "asRole", write: &tidewire.Write{Entity: "docs", Update: object{"title": "a"}}, input: object{"id": 1}, verdict: ok},
	{name: "hidden", write: &tidewire.Write{Entity: "docs", Update: object{"title": "a"}}, input: object{"id": 2}, verdict: wire.CodeRecordGone},
	{name: "list", input: object{"items": []object{{"id": 11}, {"id": 12}}}, verdict: ok, write: &tidewire.Write{Steps: []tidewire.Step{
		{Entity: "notes", Each: "$items", Insert: object{"id": "$item.id"}},
		{Entity: "docs", Each: "$items", Insert: object{"id": "$item.id", "org": 1}},
	}}},
	{name: "decrement", write: &tidewire.Write{Entity: "notes", Decrement: object{"n": 1}}, input: object{"id": 11}, verdict: ok},
	{name: "partialUpsert", write: &tidewire.Write{Entity: "notes", Upsert: object{"id": 13, "body": "b"}, On: []string{"body"}}, input: object{}, verdict: ok},
	{name: "mayHide", write: &tidewire.Write{Entity: "untouched", Update: object{"touched": "$now"}, MayHide: []string{"touched"}}, input: object{"id": 13}, verdict: ok},
	{name: "where", write: &tidewire.Write{Entity: "notes", Where: "id > $id", Update: object{"n": 2}}, input: object{"id": 10}, verdict: ok},
	{name: "whereAsRole", write: &tidewire.Write{Entity: "docs", Where: "id IN WRITABLE docs", Update: object{"title": "c"}}, input: object{}, verdict: ok},
	{name: "rejectedList", require: "1 IN WRITABLE docs", input: object{"ids": []int{12, 11, 2}}, verdict: wire.CodeRecordGone, write: &tidewire.Write{Steps: []tidewire.Step{
		{Entity: "docs", Each: "$ids", Key: object{"id": "$item"}, Update: object{"title": "d"}},
	}}},
	{name: "sql", write: &tidewire.Write{SQL: []string{"INSERT INTO orders VALUES ($size)"}}, input: object{"size": "small"}, verdict: ok},
	{name: "sqlAsRole", write: &tidewire.Write{RowSecurity: true, SQL: []string{"UPDATE docs SET title = 'b' RETURNING id"}}, input: object{}, verdict: ok},

	{name: "burst", run: func(_ *testing.T, _ *database, s *server, _ *user) {
		var all sync.WaitGroup
		for n := 1; n <= 12; n++ {
			u := s.user(n)
			all.Go(func() { u.wantWrite("sql", object{"size": "small"}, ok) })
		}
		all.Wait()
	}},
	{name: "input", run: func(_ *testing.T, _ *database, _ *server, u *user) {
		u.wantWrite("validated", object{"doc": 1}, ok)
		u.wantWrite("validated", object{"doc": 0}, wire.CodeInputInvalid)
	}},
	{name: "lookup", run: func(t *testing.T, _ *database, s *server, u *user) {
		key := app.OutboxKey(1)
		u.writeWith("update", object{"id": 1}, client.MutateOptions{Key: key})
		header := http.Header{"X-Claims": {string(must(json.Marshal(u.claims)))}}
		if got := app.LookUp(t, s.url, header, object{"update": []string{key}}); !strings.Contains(got, `"id":1`) {
			t.Errorf("the lookup has found %s", got)
		}
	}},
	{name: "committed", run: func(_ *testing.T, _ *database, s *server, u *user) {
		u.wantWrite("announced", object{"id": 1, "tag": "1"}, ok)
		s.awaitEvent("1")
	}},
	{name: "rowGuard", run: func(t *testing.T, _ *database, _ *server, u *user) {
		if !u.publishes(1) || u.publishes(9) {
			t.Error("the row guard does not follow the rows")
		}
	}},
	{name: "can", run: func(t *testing.T, _ *database, s *server, u *user) {
		for id, want := range map[int]bool{1: true, 2: false} {
			if got := must(s.Can(t.Context(), tidewire.Actor{ID: uuid(1), Claims: u.claims}, "update", "docs", id)); got != want {
				t.Errorf("Can(%d) = %t", id, got)
			}
		}
	}},
	// This precedes the document, whose touch could otherwise begin while the trigger is created.
	{name: "newTrigger", run: func(_ *testing.T, d *database, _ *server, u *user) {
		d.exec(onceTrigger("'app.late'"))
		u.wantWrite("update", object{"id": 1}, ok)
		u.wantWrite("update", object{"id": 2}, ok)
	}},
	{name: "document", run: func(t *testing.T, _ *database, s *server, _ *user) {
		s.callDocument(t, "POST", "page.1/seed", "\x01\x01\x01\x00\x04\x01\x01t\x04seed\x00")
		s.callDocument(t, "POST", "page.1", "\x01\x01\x02\x00\x04\x01\x01t\x04edit\x00")
		if got := s.callDocument(t, "GET", "page.1", ""); !strings.Contains(got, "seed") || !strings.Contains(got, "edit") {
			t.Errorf("the document is %q", got)
		}
	}},
	{name: "catalog", run: func(t *testing.T, _ *database, s *server, _ *user) {
		for _, table := range must(s.db.PolicyCatalog().Survey(t.Context(), "authenticated", "anon")).Tables {
			if table.Publish != "" {
				t.Errorf("the owner seems unable to publish %s", table.Name)
			}
		}
	}},
	{name: "revokedGrant", run: func(_ *testing.T, d *database, _ *server, u *user) {
		d.exec("REVOKE UPDATE ON docs FROM authenticated")
		u.wantWrite("asRole", object{"id": 1}, wire.CodeWriteForbidden)
	}},
}

// onceTrigger fails if it finds the setting that it has made for an earlier update.
func onceTrigger(name string) string {
	return `CREATE FUNCTION once() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF current_setting(` + name + `, true) <> '' THEN RAISE 'the setting of another write'; END IF;
		PERFORM set_config(` + name + `, 'x', false); RETURN NULL; END $$;
		CREATE TRIGGER once AFTER UPDATE ON notes FOR EACH ROW EXECUTE FUNCTION once();`
}

func (s *server) callDocument(t *testing.T, method, path, update string) string {
	r := must(http.NewRequestWithContext(t.Context(), method, s.url+"/v1/documents/"+path, strings.NewReader(update)))
	r.Header.Set("Authorization", "Bearer "+backendKey)
	r.Header.Set("Content-Type", "application/octet-stream")
	response := must(http.DefaultClient.Do(r))
	body := must(io.ReadAll(response.Body))
	check(response.Body.Close())
	if response.StatusCode != http.StatusOK {
		t.Errorf("%s %s = %d %s", method, path, response.StatusCode, body)
	}
	return string(body)
}

var openNotes = tidewire.Entity{Name: "notes", From: "notes", Write: "TRUE", Writable: []string{"n"}}

func sharedDeclarations() declarations {
	guard := &tidewire.RowGuard{Entity: "notes", Write: "TRUE"}
	return declarations{
		webhooks: true,
		options:  tidewire.RowSecurity{Settings: object{"app.bypass": "$unset"}},
		entities: []tidewire.Entity{secured("docs", "title"), openNotes, {Name: "untouched", From: "notes", Visible: "touched IS NULL"}},
		channels: map[string]*tidewire.RowGuard{"page.{id}": guard},
		more: func(n *tidewire.Node) {
			check(n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Public, Row: guard, Updates: "edits", Touch: "touched"}))
			declareAnnouncing(n, "docs", "title")
			for _, kind := range sharedKinds {
				if kind.write != nil {
					check(n.Mutation(tidewire.Mutation{Name: kind.name, Guard: tidewire.Public, Write: kind.write, Require: kind.require}))
				}
				if kind.query != nil {
					q := *kind.query
					q.Name = kind.name
					q.Guard = tidewire.Public
					check(n.Query(q))
				}
			}
		},
	}
}

func TestEveryKindOfWorkGetsACleanSessionAndLeavesItAsItWas(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"direct", "a pool of one session"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, sharedSchema)
			url, turn := d.url, func() {}
			if way != "direct" {
				shared := app.NewSharedSession(t, d.url, app.SharedSessionOptions{
					Leave:  "SET app.bypass = 'on'; SET app.org = 2; SET default_transaction_read_only = on; SET ROLE viewer",
					Custom: []string{"app.bypass", "app.org", "app.last", "app.late", "request.jwt.claims"},
				})
				url, turn = shared.URL, shared.Turn
			}
			url += "&search_path=shop,public&options=-c%20work_mem%3D5MB"
			// With the least budget, no write has a time limit that the trigger would see.
			s := serve(t, postgres.Options{URL: url, ReplicationURL: d.url, Connections: 4}, sharedDeclarations())
			u := s.user(1)
			for _, kind := range sharedKinds {
				switch {
				case kind.query != nil:
					r := u.follow(kind.name, nil)
					u.reach()
					if got := r.text(); got != kind.rows {
						t.Errorf("%s = %s, want %s", kind.name, got, kind.rows)
					}
				case kind.write != nil:
					u.wantWrite(kind.name, kind.input, kind.verdict)
				default:
					kind.run(t, d, s, u)
				}
				turn()
			}
		})
	}
}

func TestSettingWithAComputedNameReachesNoOtherWriteBehindAPooler(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, "CREATE TABLE notes (id int PRIMARY KEY, n int); INSERT INTO notes VALUES (1);"+onceTrigger("'app.' || TG_TABLE_NAME"))
	pooler := testenv.PgBouncer(t, d.url, "transaction", "default_pool_size = 1")
	application := connect(t, pooler)
	must(application.Exec(t.Context(), "SET work_mem = '7MB'; SET app.notes = 'left'").ReadAll())
	u := serve(t, postgres.Options{URL: pooler, ReplicationURL: d.url}, declarations{
		entities: []tidewire.Entity{openNotes},
		writes:   map[string]tidewire.Write{"count": {Entity: "notes", Update: object{"n": "$n"}}},
	}).user(1)
	for n := range 2 {
		u.wantWrite("count", object{"id": 1, "n": n}, ok)
	}
	if got, _, err := run(application, "SHOW work_mem"); got != "7MB" {
		t.Errorf("the application has the work_mem %s (%v), want 7MB", got, err)
	}
}
