package rowsecurity_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// guardedDocs declares each way to reach the table docs.
func guardedDocs() declarations {
	decl := docs()
	decl.channels = map[string]*tidewire.RowGuard{"doc.{id}": {Entity: "docs"}}
	decl.writes = map[string]tidewire.Write{
		"rename": {Entity: "docs", Update: object{"title": "a"}},
		"sql":    {RowSecurity: true, SQL: []string{"UPDATE docs SET title = current_user RETURNING id"}},
	}
	return decl
}

var docsAsRole = tidewire.Query{Definition: query.Definition{Name: "asRole", SQL: "SELECT id FROM docs ORDER BY id", Key: []string{"id"}, RowSecurity: true}}

// channel is a subscription whose state is "subscribed" or the error that has ended it.
type channel struct {
	t     testing.TB
	state atomic.Value
}

func (u *user) join(name string) *channel {
	c := &channel{t: u.t}
	c.state.Store("")
	must(u.Subscribe(name, client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) { c.state.Store("subscribed") },
		OnRefused:    func(e *wire.Error) { c.state.Store(string(e.Code) + ": " + e.Message) },
	}))
	return c
}

func (c *channel) await(state string) {
	c.t.Helper()
	testenv.Eventually(c.t, "the state "+state, func() bool { return strings.HasPrefix(c.state.Load().(string), state) })
}

func (r *result) awaitRefusal(prefix string) {
	r.u.t.Helper()
	testenv.Eventually(r.u.t, "the refusal", r.refused)
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := string(r.refusal.Code) + ": " + r.refusal.Message; !strings.HasPrefix(got, prefix) {
		r.u.t.Errorf("refused with %s, want %s", got, prefix)
	}
}

func (u *user) wantSQL(want string) {
	u.t.Helper()
	if got := string(u.wantWrite("sql", object{}, ok).Result); got != want {
		u.t.Errorf("the sql mutation of %v has updated %s, want %s", u.claims, got, want)
	}
}

// onBothPlans runs a test with a translated and with an evaluated entity. A short run has only the
// plans that short names.
func onBothPlans(t *testing.T, short string, test func(t *testing.T, plan string, decl declarations)) {
	t.Parallel()
	for _, plan := range []string{"translated", "evaluated"} {
		if !testenv.Long() && !strings.Contains(short, plan) {
			continue
		}
		t.Run(plan, func(t *testing.T) {
			t.Parallel()
			decl := guardedDocs()
			decl.entities[0].EvaluatePolicies = plan == "evaluated"
			test(t, plan, decl)
		})
	}
}

func (s *server) wantPlan(entity, plan, reason string) {
	s.t.Helper()
	if p := s.plan(entity); p.Plan != plan || !strings.Contains(p.Reason, reason) {
		s.t.Errorf("%s is %s: %q, want %s: %q", entity, p.Plan, p.Reason, plan, reason)
	}
}

const revocations = `CREATE TABLE revoked (jti text PRIMARY KEY); INSERT INTO revoked VALUES ('bad');`

const unrevoked = "NOT EXISTS (SELECT 1 FROM revoked WHERE jti = auth.jwt() ->> 'jti')"

func TestPoliciesSeeTheTokensOwnClaims(t *testing.T) {
	onBothPlans(t, "translated and evaluated", func(t *testing.T, plan string, decl declarations) {
		d := newDatabase(t, teams+revocations+policy("docs", unrevoked+" AND (auth.jwt() ->> 'exp')::int > 5 AND team::text = auth.jwt() ->> 'id'"))
		decl.queries = append(decl.queries, docsAsRole)
		s := d.serve(decl)
		s.wantPlan("docs", plan, "")
		u := s.user(1, "jti", "good", "exp", 9, "id", 2)
		statement := u.follow(docsAsRole.Name, nil)
		statement.wantIDs("2")
		list, channel := u.follow("docs", nil), u.join("doc.2")
		list.wantIDs("2")
		channel.await("subscribed")
		u.wantWrite("rename", object{"id": 2}, ok)
		u.wantSQL(`[{"id":2}]`)

		s.refresh(u, "jti", "bad")
		list.awaitIDs("")
		statement.awaitIDs("")
		channel.await("TOPIC_FORBIDDEN")
		u.wantWrite("rename", object{"id": 2}, wire.CodeRecordGone)
		u.wantSQL(`[]`)

		s.refresh(u, "jti", "new")
		list.awaitIDs("2")
		d.exec("INSERT INTO revoked VALUES ('new')")
		list.wantIDs("")
	})
}

func TestRefreshKeepsResultsUntilAPolicyReadsTheToken(t *testing.T) {
	onBothPlans(t, "evaluated", func(t *testing.T, _ string, decl declarations) {
		d := newDatabase(t, teams+revocations+policy("docs", "translatable(team)"))
		s := d.serve(decl)
		u := s.user(1, "jti", "good")
		list, channel := u.follow("docs", nil), u.join("doc.1")
		list.wantIDs("1")
		channel.await("subscribed")
		before := s.Queries()[0]
		s.user(1, "jti", "other", "exp", 5).follow("docs", nil).wantIDs("1")
		s.refresh(u, "jti", "bad")
		list.wantIDs("1")
		// Reads are not compared, since a result is also read when its feed is reset or late.
		if after := s.Queries()[0]; after.Entries != before.Entries {
			t.Errorf("with three tokens: %+v, want the entries of one: %+v", after, before)
		}

		d.exec(policy("docs", unrevoked))
		s.plan("docs")
		list.awaitIDs("")
		channel.await("TOPIC_FORBIDDEN")
	})
}

const viewerPolicies = `CREATE POLICY p ON docs TO authenticated USING (true);
	CREATE POLICY v ON docs FOR SELECT TO viewer USING (team = 2 AND auth.role() = 'viewer');
	GRANT SELECT (id, team), UPDATE ON docs TO viewer;`

func TestRoleClaimWithLessAccessIsRefused(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+viewerPolicies)
	s := d.serve(guardedDocs())
	const reason = `the token's role "viewer" is a database role that may have less access than "authenticated"`
	viewer := s.user(1, "role", "viewer")
	viewer.follow("docs", nil).awaitRefusal("TOPIC_FORBIDDEN: " + reason)
	viewer.join("doc.1").await("TOPIC_FORBIDDEN: " + reason)
	for name, input := range map[string]object{"rename": {"id": 1}, "sql": {}} {
		if verdict, _, message := viewer.write(name, input); verdict != "WRITE_FORBIDDEN" || !strings.Contains(message, reason) {
			t.Errorf("%s = %s: %s, want it forbidden with the reason", name, verdict, message)
		}
	}
	lists := map[string]*result{}
	for i, role := range []string{"authenticated", "admin", "service_role", "editor"} {
		u := s.user(2+i, "role", role)
		lists[role] = u.follow("docs", nil)
		lists[role].wantIDs("1 2")
		u.wantWrite("rename", object{"id": 1}, ok)
	}

	s.refresh(lists["authenticated"].u, "role", "viewer")
	lists["authenticated"].awaitRefusal("TOPIC_FORBIDDEN: " + reason)
	d.exec("CREATE POLICY r ON docs AS RESTRICTIVE TO editor USING (team = 1); REVOKE DELETE ON docs FROM service_role")
	s.plan("docs")
	lists["editor"].awaitRefusal(`TOPIC_FORBIDDEN: the token's role "editor"`)
	lists["service_role"].awaitRefusal(`TOPIC_FORBIDDEN: the token's role "service_role"`)
	lists["admin"].awaitIDs("1 2")
}

func TestSQLMutationWithoutEntitiesRefusesSuchARole(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+viewerPolicies)
	s := d.serve(declarations{writes: map[string]tidewire.Write{"sql": guardedDocs().writes["sql"]}})
	s.user(1, "role", "viewer").wantWrite("sql", object{}, wire.CodeWriteForbidden)
	s.user(1, "role", "admin").wantSQL(`[{"id":1},{"id":2}]`)
}

func TestAllowedRoleReadsAndWritesAsThatRole(t *testing.T) {
	onBothPlans(t, "translated", func(t *testing.T, plan string, decl declarations) {
		d := newDatabase(t, teams+viewerPolicies+"CREATE TABLE pins (id int PRIMARY KEY)")
		decl.options.AllowedRoles = []string{"viewer"}
		decl.entities = append(decl.entities, tidewire.Entity{Name: "pins", From: "pins", Writable: []string{"id"}, Write: "id IN VISIBLE docs"})
		translated := plan == "translated"
		if translated { // write rules cannot read an evaluated entity
			decl.writes["pin"] = tidewire.Write{Entity: "pins", Insert: object{"id": "$id"}}
		}
		decl.queries = append(decl.queries, docsAsRole)
		s := d.serve(decl)
		viewer := s.user(1, "role", "viewer")
		viewer.follow(docsAsRole.Name, nil).wantIDs("2")
		list := viewer.follow("docs", nil)
		list.wantIDs("2")
		if got, want := list.text(), `[{"id":2,"team":2}]`; got != want {
			t.Errorf("the viewer has %s, want %s", got, want)
		}
		s.user(2).follow("docs", nil).wantIDs("1 2")
		viewer.join("doc.1").await("TOPIC_FORBIDDEN")
		viewer.join("doc.2").await("subscribed")
		viewer.wantWrite("rename", object{"id": 2}, wire.CodeWriteForbidden)
		viewer.wantSQL(`[]`)
		if translated {
			viewer.wantWrite("pin", object{"id": 1}, wire.CodeWriteForbidden)
			viewer.wantWrite("pin", object{"id": 2}, ok)
		}

		d.exec("DROP POLICY v ON docs; CREATE POLICY v ON docs TO viewer USING (team = 1)")
		s.plan("docs")
		list.awaitIDs("1")
		viewer.wantSQL(`[{"id":1}]`)
		if got := d.exec("SELECT title FROM docs WHERE id = 1"); got != "viewer" {
			t.Errorf("the write ran as %s, want viewer", got)
		}

		// No change announces the end of this role's access, so a guard cannot admit it.
		d.exec("ALTER POLICY v ON docs USING (now() > '2000-01-01')")
		wantFinding(t, s.plan("docs"), plan, "ROW_SECURITY_ALLOWED_ROLE", "set every")
		s.user(3, "role", "viewer").join("doc.1").await("GUARD_FAILED")
		s.user(3).join("doc.1").await("subscribed")
	})
}

func TestRoleClaimThatChoosesNoRole(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "auth.role() = 'authenticated'"))
	decl := guardedDocs()
	decl.options.IgnoreRoleClaim = true
	s := d.serve(decl)
	lists := map[string]*result{}
	for _, role := range []string{"guest", "viewer", "service_role"} {
		lists[role] = s.user(1, "role", role).follow("docs", nil)
		lists[role].wantIDs("1 2")
		lists[role].u.wantWrite("rename", object{"id": 1}, ok)
	}

	d.exec(policy("docs", "auth.jwt() ->> 'role' <> 'guest' AND team = 1 OR auth.role() = 'service_role'"))
	s.plan("docs")
	lists["guest"].awaitIDs("")
	lists["guest"].u.wantWrite("rename", object{"id": 1}, wire.CodeRecordGone)
	lists["guest"].u.wantSQL(`[]`)
	lists["viewer"].awaitIDs("1")
	lists["service_role"].awaitIDs("1")
}
