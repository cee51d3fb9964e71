package rowsecurity_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/rls"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

func wantFinding(t *testing.T, p live.RowSecurityPlan, plan, code, text string) {
	t.Helper()
	for _, f := range p.Findings {
		if p.Plan == plan && f.Code == code && strings.Contains(f.Message+"\n"+f.Fix, text) {
			return
		}
	}
	t.Errorf("%+v, want %s with %s %q", p, plan, code, text)
}

func TestPolicyThatRaisesClosesOnlyItsTable(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "true")+`CREATE TYPE rank AS ENUM ('a'); CREATE TABLE notes (id int PRIMARY KEY, rank rank);
		INSERT INTO notes VALUES (1, 'a'); ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
		CREATE FUNCTION mistyped(wanted text[]) RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
			RETURN EXISTS (SELECT 1 FROM notes WHERE rank = ANY (wanted)); END $$;
		CREATE FUNCTION boom(int) RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE 'boom'; END $$;
		CREATE FUNCTION wrapped() RETURNS boolean STABLE LANGUAGE sql AS 'SELECT boom(1)';
		CREATE FUNCTION known() RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN
			IF auth.uid() IS DISTINCT FROM '`+uuid(1)+`' THEN RAISE 'a stranger'; END IF; RETURN true; END $$;`+policy("notes", "true"))
	decl := docs(list("notes"))
	decl.entities = append(decl.entities, secured("notes"))
	s := d.serve(decl)
	u := s.user(1)
	open, notes := u.follow("docs", nil), u.follow("notes", nil)
	notes.wantIDs("1")
	for _, c := range [][2]string{
		{"mistyped(ARRAY['a'])", "operator does not exist"},
		{"auth.uid() = auth.uid() AND boom(id)", "public.boom() always raises"},
		{"wrapped()", "boom"},
		{"EXISTS (SELECT FROM notes)", "infinite recursion"},
		{"id = current_setting('app.unmapped')::int", "postgres.row_security.settings"},
	} {
		d.exec(policy("notes", c[0]))
		wantFinding(t, s.plan("notes"), "closed", "ROW_SECURITY_CLOSED", c[1])
		notes.awaitIDs("")
	}
	open.wantIDs("1 2")
	for _, avoidable := range []string{"known()", "CASE WHEN id = 1 THEN true ELSE boom(id) END"} {
		d.exec(policy("notes", avoidable))
		if p := s.plan("notes"); p.Plan != "evaluated" || len(p.Findings) > 0 {
			t.Errorf("%s: %+v, want evaluated without findings", avoidable, p)
		}
		notes.awaitIDs("1")
	}
}

func TestRoleThatBypassesThePoliciesGetsNothing(t *testing.T) {
	t.Parallel()
	decl := docs()
	decl.options.Role = "tidewire"
	s := newDatabase(t, teams).serve(decl)
	s.user(1).follow("docs", nil).wantIDs("")
	wantFinding(t, s.plan("docs"), "closed", "ROW_SECURITY_CLOSED", "bypasses")
}

func TestRoleThatCannotBeAssumedGetsTheGrant(t *testing.T) {
	t.Parallel()
	d := newDatabaseOf(t, "outsider", shops+"INSERT INTO shops VALUES (9, '"+uuid(1)+"')")
	s := d.serve(declarations{entities: []tidewire.Entity{secured("shops", "name", "commission")}, queries: []tidewire.Query{list("shops")}, writes: shopWrites})
	const grant = "GRANT authenticated TO outsider"
	wantFinding(t, s.plan("shops"), "closed", "ROW_SECURITY_ROLE", grant)
	u := s.user(1)
	u.follow("shops", nil).wantIDs("")
	s.wantPostponed(u, "create", object{"id": 1})
	s.wantPostponed(u, "rename", object{"name": "a"})
}

// wantPostponed expects a response after which clients keep a write. It sends the request itself,
// because a client would repeat it.
func (s *server) wantPostponed(u *user, name string, input object) {
	s.t.Helper()
	request := httptest.NewRequest(http.MethodPost, "/v1/mutations/"+name, strings.NewReader(canonical(object{"input": input})))
	request.Header.Set("X-Claims", canonical(u.claims))
	request.Header.Set("Idempotency-Key", "postponed-"+name)
	response := httptest.NewRecorder()
	s.ServeHTTP(response, request)
	var problem struct{ Code, Reason string }
	check(json.Unmarshal(response.Body.Bytes(), &problem))
	if problem.Code != string(wire.CodeDatabaseUnavailable) || problem.Reason != "" || response.Header().Get("Retry-After") == "" {
		s.t.Errorf("%s %v = %d %s, want a retryable DATABASE_UNAVAILABLE", name, input, response.Code, response.Body)
	}
}

// imported returns an entity as tidewire init copies it.
func (d *database) imported(table, visible string, writable ...string) tidewire.Entity {
	db := must(postgres.Open(context.Background(), postgres.Options{URL: d.url, Inspect: true}))
	defer db.Close()
	found := must(db.Survey(context.Background(), "authenticated", func(int, int) {}))
	fingerprint := rls.Fingerprint(found, found.Find(row.Name{Schema: "public", Table: table}))
	return tidewire.Entity{Name: table, From: table, Visible: visible, Writable: writable, ImportedPolicies: fingerprint}
}

func (d *database) importedShopsAndDocs() declarations {
	writes := map[string]tidewire.Write{"title": {Entity: "docs", Update: object{"title": "$title"}}, "create": shopWrites["create"], "update": shopWrites["update"]}
	return declarations{
		entities: []tidewire.Entity{d.imported("shops", "owner = $actor.id", "name", "commission"), d.imported("docs", "team > 0", "title")},
		queries:  []tidewire.Query{list("shops"), list("docs")}, writes: writes,
	}
}

func TestImportedEntitiesWriteAsTheUserAndFollowChangedPolicies(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, shops+teams+policy("docs", "team > 0"))
	s := d.serve(d.importedShopsAndDocs())
	u := s.user(1)
	wantCallerSeen(t, d, u)
	r := u.follow("docs", nil)
	r.wantIDs("1 2")
	if p := s.plan("docs"); p.Plan != "copied" || len(p.Findings) > 0 {
		t.Errorf("plan = %+v, want copied without findings", p)
	}
	d.exec("INSERT INTO docs VALUES (3, 0)") // which the copied rule hides
	for _, c := range [][3]string{{"team <> 1", "translated", "2"}, {"opaque(team) OR team = 0", "evaluated", "1"}} {
		d.exec(policy("docs", c[0]))
		wantFinding(t, s.plan("docs"), c[1], "ROW_SECURITY_IMPORTED", "has changed since the import")
		r.awaitIDs(c[2])
	}
	u.wantWrite("title", object{"id": 2, "title": "a"}, wire.CodeRecordGone)
}

func TestImportedEntitiesWithoutTheRole(t *testing.T) {
	t.Parallel()
	d := newDatabaseOf(t, "outsider", shops+teams+policy("docs", "team > 0"))
	s := d.serve(d.importedShopsAndDocs())
	u := s.user(1)
	r := u.follow("docs", nil)
	r.wantIDs("1 2")
	u.wantWrite("title", object{"id": 1, "title": "a"}, ok)
	s.wantPostponed(u, "create", object{"id": 1})
	wantFinding(t, s.plan("shops"), "copied", "ROW_SECURITY_ROLE", "the trigger function public.protect")
	d.exec(policy("docs", "team > 1"))
	wantFinding(t, s.plan("docs"), "closed", "ROW_SECURITY_ROLE", "GRANT authenticated TO outsider")
	r.awaitIDs("")
	s.wantPostponed(u, "title", object{"id": 1, "title": "b"})
}

func TestImportedEntitiesSetColumnsThatTheRoleMayNot(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "team > 0")+`ALTER TABLE docs ADD edited timestamptz;
		REVOKE UPDATE ON docs FROM anon, authenticated; GRANT UPDATE (title) ON docs TO authenticated`)
	u := d.serve(declarations{
		entities: []tidewire.Entity{d.imported("docs", "team = 1", "title")},
		writes:   map[string]tidewire.Write{"title": {Entity: "docs", Update: object{"title": "$title", "edited": "$now"}}},
	}).user(1)
	u.wantWrite("title", object{"id": 1, "title": "a"}, ok)
	u.wantWrite("title", object{"id": 2, "title": "a"}, wire.CodeRecordGone)
}

func TestImportedEntitiesOfOtherSettingsWaitForTheConfiguration(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+"REVOKE ALL ON docs FROM anon, authenticated; GRANT ALL ON docs TO app_user;"+
		policy("docs", "team = current_setting('app.team')::int")+"ALTER TABLE docs ADD CHECK (title <> 'guarded' OR current_user = 'tidewire')")
	decl := declarations{
		entities: []tidewire.Entity{d.imported("docs", "team = $actor.team", "title")}, queries: []tidewire.Query{list("docs")},
		writes: map[string]tidewire.Write{"title": {Entity: "docs", Update: object{"title": "$title"}}},
	}
	s := d.serve(decl)
	u := s.user(1, "team", 1)
	u.wantWrite("title", object{"id": 1, "title": "guarded"}, ok)
	wantFinding(t, s.plan("docs"), "copied", "ROW_SECURITY_IMPORTED", "set postgres.row_security")

	decl.options = tidewire.RowSecurity{Role: "app_user", Settings: object{"app.team": "team"}}
	check(s.Redeclare(t.Context(), s.declare(decl, slog.New(slog.DiscardHandler)), nil))
	u.wantWrite("title", object{"id": 1, "title": "a"}, ok)
	u.wantWrite("title", object{"id": 1, "title": "guarded"}, wire.CodeMutationRefused)
	d.exec("REVOKE SELECT ON docs FROM app_user; GRANT SELECT (id, title) ON docs TO app_user")
	u.wantWrite("title", object{"id": 1, "title": "c"}, ok) // although the plan still has the column team
	d.exec("REVOKE UPDATE ON docs FROM app_user")
	u.wantWrite("title", object{"id": 1, "title": "b"}, wire.CodeWriteForbidden)
}

// Through a pooler, the application's own connections get the sessions that Tidewire has used.
func TestNoConnectionKeepsARoleOrASetting(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, shops+teams+`CREATE FUNCTION moody() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
		IF auth.jwt() ->> 'mood' = 'raise' THEN RAISE 'no'; END IF;
		IF auth.jwt() ->> 'mood' = 'sleep' THEN PERFORM pg_sleep(60); END IF;
		RETURN true; END $$;`+policy("docs", "moody()"))
	pooler := testenv.PgBouncer(t, d.url, "transaction")
	decl := docs(list("shops"))
	decl.entities, decl.writes = append(decl.entities, secured("shops", "name", "commission")), shopWrites
	s := serve(t, postgres.Options{URL: pooler, ReplicationURL: d.url}, decl)
	u := s.user(1)
	wantCallerSeen(t, d, u)
	u.wantWrite("rename", object{"name": "a"}, ok)
	u.wantWrite("create", object{"id": 1}, wire.CodeMutationRefused)
	r := u.follow("docs", nil)
	testenv.Eventually(t, "the failure of a policy for one user", s.user(2, "mood", "raise").follow("docs", nil).refused)
	cancelled := s.user(3, "mood", "sleep").follow("docs", nil)
	testenv.Eventually(t, "a read to cancel", func() bool {
		return d.exec("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'") == "t"
	})
	testenv.Eventually(t, "the end of the cancelled read", cancelled.refused)
	cancelled.Close()
	d.exec("INSERT INTO docs VALUES (3, 1)")
	r.wantIDs("1 2 3")

	sessions := map[string]bool{}
	for range 12 { // each transaction stays open, so that the next gets another session
		conn := connect(t, pooler)
		state, _, err := run(conn, "BEGIN; SELECT concat(current_user, ' ', current_setting('request.jwt.claims', true), '|', pg_backend_pid())")
		who, pid, _ := strings.Cut(state, "|")
		if err != nil || who != "tidewire " || sessions[pid] {
			t.Errorf("a session of the pooler is %q (%v)", state, err)
		}
		sessions[pid] = true
	}
}

// This test is not parallel, because its open transaction keeps others from creating their slots.
func TestCatalogThatCannotBeReadLeavesTheDecisionToPostgreSQL(t *testing.T) {
	testenv.Rare(t)
	d := newDatabase(t, shops+teams+policy("docs", "true"))
	s := d.serve(docs())
	r := s.user(1).follow("docs", nil)
	r.wantIDs("1 2")
	_, _, err := run(d.super, "BEGIN; LOCK shops")
	check(err)
	d.exec(policy("docs", "translatable(team)"))
	r.awaitIDs("1")
	wantFinding(t, s.RowSecurityPlans()[0], "evaluated", "ROW_SECURITY_OUTDATED", "lock")
	_, _, err = run(d.super, "ROLLBACK")
	check(err)
	if p := s.plan("docs"); p.Plan != "translated" {
		t.Errorf("after the lock: %+v, want translated", p)
	}
}
