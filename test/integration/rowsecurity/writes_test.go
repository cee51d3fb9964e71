package rowsecurity_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

const ok = "ok"

// shops has a column that a trigger protects from clients, and defaults that read the caller.
const shops = `
CREATE TABLE shops (id int PRIMARY KEY, owner uuid, author text DEFAULT auth.jwt() ->> 'sub', name text, commission int DEFAULT 5);
ALTER TABLE shops ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON shops USING (owner = auth.uid()) WITH CHECK (owner = auth.uid() AND author = auth.uid()::text);
CREATE FUNCTION protect() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	NEW.owner := coalesce(NEW.owner, auth.uid());
	IF TG_OP = 'UPDATE' AND current_user = 'authenticated' AND NEW.commission <> OLD.commission THEN RAISE 'ask an administrator'; END IF;
	RETURN NEW; END $$;
CREATE TRIGGER protect BEFORE INSERT OR UPDATE ON shops FOR EACH ROW EXECUTE FUNCTION protect();`

var shopWrites = map[string]tidewire.Write{
	"create": {Entity: "shops", Insert: object{"id": "$id", "name": "$name"}},
	"update": {Entity: "shops", Update: object{"name": "$name", "commission": "$commission"}, Conflict: true},
	"delete": {Entity: "shops", Delete: true},
	"rename": {RowSecurity: true, SQL: []string{"SELECT 1", "UPDATE shops SET name = $name RETURNING id, current_user::text AS who"}},
}

func wantCallerSeen(t *testing.T, d *database, u *user) {
	t.Helper()
	u.wantWrite("create", object{"id": 1}, ok)
	u.wantWrite("update", object{"id": 1, "commission": 0}, wire.CodeMutationRefused)
	if got, want := d.exec("SELECT concat_ws(' ', owner, author, commission) FROM shops WHERE id = 1"), uuid(1)+" "+uuid(1)+" 5"; got != want {
		t.Errorf("stored %s, want %s", got, want)
	}
}

func TestTriggersAndDefaultsSeeTheUser(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, shops)
	s := d.serve(declarations{entities: []tidewire.Entity{secured("shops", "name", "commission")}, queries: []tidewire.Query{list("shops")}, writes: shopWrites})
	ann, bob := s.user(1), s.user(2)
	wantCallerSeen(t, d, ann)
	bob.wantWrite("create", object{"id": 2}, ok)
	if got, want := string(bob.wantWrite("rename", object{"name": "b"}, ok).Result), `[{"id":2,"who":"authenticated"}]`; got != want {
		t.Errorf("rename = %s, want %s", got, want)
	}

	// A conflict shows the record, so it must not be reported for one that is hidden.
	stale := client.MutateOptions{Before: object{"name": "a"}}
	for u, want := range map[*user]wire.Code{bob: wire.CodeConflict, ann: wire.CodeRecordGone} {
		if got, _, _ := u.writeWith("update", object{"id": 2, "name": "c"}, stale); got != string(want) {
			t.Errorf("a stale update by %v = %s, want %s", u.claims, got, want)
		}
	}
	for range 2 { // the repetition gets the stored answer
		if got, _, _ := bob.writeWith("delete", object{"id": 2}, client.MutateOptions{Key: "0123456789abcdef"}); got != ok {
			t.Errorf("delete = %s, want ok", got)
		}
	}
}

func TestRulesOfTheEntityNarrowThePolicies(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, shops+`CREATE TABLE frozen (id int PRIMARY KEY); INSERT INTO frozen VALUES (3); ALTER TABLE frozen ENABLE ROW LEVEL SECURITY`)
	entity := secured("shops", "name", "commission")
	entity.Visible, entity.Columns = "name <> 'hidden' AND author = $actor.id", []string{"name"}
	entity.Write = "NOT EXISTS (SELECT 1 FROM frozen f WHERE f.id = shops.id)" // the role sees no row of frozen
	entity.Unfiltered = true
	u := d.serve(declarations{entities: []tidewire.Entity{entity}, queries: []tidewire.Query{list("shops")}, writes: shopWrites}).user(1)
	if got, want := string(u.wantWrite("create", object{"id": 1, "name": "a"}, ok).Row), `{"id":1,"name":"a"}`; got != want {
		t.Errorf("the row = %s, want %s", got, want)
	}
	u.wantWrite("create", object{"id": 2, "name": "hidden"}, wire.CodeWriteForbidden)
	u.wantWrite("create", object{"id": 3, "name": "a"}, wire.CodeWriteForbidden)
	u.wantWrite("update", object{"id": 1, "name": "hidden"}, wire.CodeWriteForbidden)
	for range 2 { // the first write of a mutation is always stepwise
		u.wantWrite("update", object{"id": 1, "commission": 5}, ok)
	}
	d.exec("INSERT INTO frozen VALUES (1)")
	for range 2 {
		u.wantWrite("update", object{"id": 1, "commission": 5}, wire.CodeWriteForbidden)
		u.wantWrite("delete", object{"id": 1}, wire.CodeWriteForbidden)
	}
	d.exec("DELETE FROM frozen")
	u.follow("shops", nil).wantIDs("1")
	u.wantWrite("delete", object{"id": 1}, ok)
}

// RETURNING would fail here, because the creator sees a project only once a trigger has run.
func TestInsertThatCannotBeReadAtOnceHasItsKey(t *testing.T) {
	t.Parallel()
	schema := `CREATE TABLE members (project text PRIMARY KEY, who uuid);
	CREATE FUNCTION enroll() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO members SELECT TG_TABLE_NAME || NEW.id, auth.uid() WHERE NEW.name = 'mine'; RETURN NULL; END $$;`
	decl := declarations{writes: map[string]tidewire.Write{}}
	keys := map[string]string{"serials": "serial", "identities": "int GENERATED ALWAYS AS IDENTITY", "uuids": "uuid DEFAULT gen_random_uuid()"}
	for table, key := range keys {
		schema += strings.ReplaceAll(`CREATE TABLE @ (id `+key+` PRIMARY KEY, name text); ALTER TABLE @ ENABLE ROW LEVEL SECURITY;
			CREATE POLICY anyone ON @ FOR INSERT WITH CHECK (true);
			CREATE POLICY member ON @ FOR SELECT USING (EXISTS (SELECT FROM members WHERE project = '@' || id AND who = auth.uid()));
			CREATE TRIGGER enroll AFTER INSERT ON @ FOR EACH ROW EXECUTE FUNCTION enroll();`, "@", table)
		decl.entities, decl.queries = append(decl.entities, secured(table, "name")), append(decl.queries, list(table))
		decl.writes[table] = tidewire.Write{Entity: table, Insert: object{"name": "$name"}}
	}
	d := newDatabase(t, schema)
	u := d.serve(decl).user(1)
	for table := range keys {
		for name, shown := range map[string]bool{"mine": true, "for others": false} {
			a := u.wantWrite(table, object{"name": name}, ok)
			id := d.exec("SELECT to_json(id) FROM " + table + " WHERE name = '" + name + "'")
			if len(a.Records) != 1 || string(a.Records[0].ID) != id || (a.Row != nil) != shown {
				t.Errorf("%s, %s: response %s, want the key %s and a row: %t", table, name, canonical(a), id, shown)
			}
		}
	}
}

func TestWriteRuleReadsAnEntityOnlyThroughItsPolicies(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)")+"CREATE TABLE pins (id int PRIMARY KEY, doc int)")
	decl := docs()
	decl.entities = append(decl.entities, tidewire.Entity{Name: "pins", From: "pins", Write: "doc IN VISIBLE docs", Writable: []string{"doc"}})
	decl.writes = map[string]tidewire.Write{"pin": {Entity: "pins", Insert: object{"id": "$doc", "doc": "$doc"}}}
	s := d.serve(decl)

	// The rule runs as Tidewire, so it cannot ask PostgreSQL. The write waits, and the server runs.
	request := must(http.NewRequest("POST", s.url+"/v1/mutations/pin", strings.NewReader(`{"input":{"doc":2}}`)))
	request.Header = http.Header{"X-Claims": {`{"sub":"` + uuid(1) + `"}`}, "Idempotency-Key": {"0123456789abcdef"}, "Content-Type": {"application/json"}}
	response := httptest.NewRecorder()
	if s.ServeHTTP(response, request); response.Code != http.StatusServiceUnavailable {
		t.Errorf("pin = %d %s, want 503", response.Code, response.Body)
	}
	u := s.user(1)
	for _, c := range []struct {
		using              string
		allowed, forbidden int
	}{{"translatable(team)", 1, 2}, {"team = 2", 2, 1}} {
		d.exec(policy("docs", c.using) + "DELETE FROM pins")
		s.plan("docs")
		u.wantWrite("pin", object{"doc": c.allowed}, ok)
		u.wantWrite("pin", object{"doc": c.forbidden}, wire.CodeWriteForbidden)
	}
}

// PostgreSQL computes an IMMUTABLE function when it plans a statement, and keeps the plan of a
// prepared one from its sixth execution on.
func TestNoPlanKeepsAnotherUsersValue(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, `CREATE FUNCTION me() RETURNS uuid IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN auth.uid(); END';
		CREATE TABLE posts (id int PRIMARY KEY, owner uuid DEFAULT me());
		ALTER TABLE posts ENABLE ROW LEVEL SECURITY;`+policy("posts", "true"))
	writes := map[string]tidewire.Write{"post": {Entity: "posts", Insert: object{"id": "$id"}}}
	s := serve(t, postgres.Options{URL: d.url, Writes: 1}, declarations{entities: []tidewire.Entity{secured("posts")}, writes: writes})
	ann := s.user(1)
	for id := range 10 {
		ann.wantWrite("post", object{"id": id}, ok)
	}
	s.user(2).wantWrite("post", object{"id": 10}, ok)
	if got := d.exec("SELECT owner FROM posts WHERE id = 10"); got != uuid(2) {
		t.Errorf("the owner = %s, want %s", got, uuid(2))
	}
}
