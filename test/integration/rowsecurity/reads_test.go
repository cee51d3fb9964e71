package rowsecurity_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// teams has a function of each plan for the same rule.
const teams = `
CREATE TABLE members (team int, who uuid, seen int, PRIMARY KEY (team, who));
CREATE TABLE docs (id int PRIMARY KEY, team int, title text);
ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE docs ENABLE ROW LEVEL SECURITY;
CREATE FUNCTION translatable(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
	SELECT EXISTS (SELECT 1 FROM members WHERE team = wanted AND who = auth.uid()) $$;
CREATE FUNCTION opaque(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN
	FOR n IN SELECT m.team FROM members m WHERE m.team = wanted AND m.who = auth.uid() LOOP RETURN true; END LOOP;
	RETURN false; END $$;
INSERT INTO members VALUES (1, '00000000-0000-4000-8000-000000000001');
INSERT INTO docs VALUES (1, 1), (2, 2);
`

func policy(table, using string) string {
	return "DROP POLICY IF EXISTS p ON " + table + "; CREATE POLICY p ON " + table + " USING (" + using + ");"
}

func docs(queries ...tidewire.Query) declarations {
	return declarations{entities: []tidewire.Entity{secured("docs", "title")}, queries: append(queries, list("docs"))}
}

func TestChangedPolicyAppliesWithoutRestart(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "true"))
	r := d.serve(docs()).user(1).follow("docs", nil)
	r.wantIDs("1 2")
	began := time.Now()
	d.exec(policy("docs", "opaque(team)"))
	r.awaitIDs("1")
	if took := time.Since(began); took > 10*time.Second {
		testenv.TooSlow(t, "the policy applied after %v", took)
	}
	if r.refused() {
		t.Error("the subscription was ended")
	}
}

func TestEvaluatedResultsAreReadOnlyForChangesThatConcernThem(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)")+"ALTER TABLE members REPLICA IDENTITY FULL")
	s := d.serve(docs(over("docs", query.Definition{Name: "team", Where: "team = $team"})))
	r := s.user(1).follow("team", object{"team": 1})
	r.wantIDs("1")
	reads := func() (n uint64) {
		for _, q := range s.Queries() {
			n += q.Reads
		}
		return n
	}
	before := reads()
	d.exec("INSERT INTO docs VALUES (3, 1), (4, 2); UPDATE members SET seen = 1")
	r.wantIDs("1 3")
	if n := reads() - before; n != 0 {
		t.Errorf("%d whole reads for a new row and a column that no policy reads, want none", n)
	}
	d.exec("DELETE FROM members")
	r.wantIDs("")
}

func TestRestrictivePolicyRoutesTheChangesOfAnEvaluatedTable(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)")+"CREATE POLICY tenant ON docs AS RESTRICTIVE USING (title = auth.jwt() ->> 'org')")
	q := must(d.serve(docs()).CompiledQuery(t.Context(), "docs"))
	bound := must(q.Bind(must(q.Input(nil, query.Attributes(uuid(1), object{"org": "a"})))))
	for title, want := range map[string]query.Truth{"a": query.True, "b": query.False} {
		if got := bound.Match(row.Row{row.IntValue(1), row.IntValue(1), row.TextValue(title)}); got != want || q.Role == "" {
			t.Errorf("a row of %s matches: %v, want %v under a role", title, got, want)
		}
	}
}

func TestPoliciesThatNoChangeAnnouncesAreRereadAtAnInterval(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+`CREATE TABLE keyless (team int); INSERT INTO keyless VALUES (1);
		CREATE FUNCTION dynamic(n int) RETURNS boolean LANGUAGE plpgsql AS $$ DECLARE b boolean; BEGIN
			EXECUTE 'SELECT $1 = 1' INTO b USING n; RETURN b; END $$;`)
	s := d.serve(docs(over("docs", query.Definition{Name: "often", Every: time.Second})))
	for _, c := range [][2]string{{"opaque(team) AND now() > '2020-01-01'", "now()"}, {"dynamic(team)", "dynamic SQL"}, {"team % 9 IN (SELECT team FROM keyless)", "keyless"}} {
		d.exec(policy("docs", c[0]))
		if p := s.plan("docs"); !strings.Contains(p.Interval, c[1]) || len(p.Findings) != 1 {
			t.Errorf("%s: %+v, want an interval and a finding because of %s", c[0], p, c[1])
		}
	}
	if q := must(s.CompiledQuery(t.Context(), "docs")); q.Definition.Every != 5*time.Second {
		t.Errorf("every = %v, want five seconds", q.Definition.Every)
	}
	r := s.user(1).follow("often", nil)
	r.wantIDs("1")
	d.exec("UPDATE keyless SET team = 2")
	r.awaitIDs("2")
	d.exec(policy("docs", "dynamic(team)"))
	s.plan("docs")
	if q := must(s.CompiledQuery(t.Context(), "docs")); q.Definition.Every != time.Minute {
		t.Errorf("every = %v, want a minute", q.Definition.Every)
	}
}

func TestPolicyOverAnUnpublishedTableIsReportedAndRecovers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	d := newDatabase(t, teams+"CREATE TABLE bans (who uuid PRIMARY KEY);"+policy("docs", "true"))
	asSuperuser := func(sql string) { must(d.super.Exec(t.Context(), sql).ReadAll()) }
	asSuperuser("CREATE PUBLICATION tidewire FOR TABLE docs")
	d.exec(policy("docs", "NOT EXISTS (SELECT FROM bans WHERE who = auth.uid())"))
	decl := docs(over("docs", query.Definition{Name: "hourly", Every: time.Hour}))
	decl.channels = map[string]*tidewire.RowGuard{"doc.{id}": {Entity: "docs"}}
	s := d.serve(decl)
	const publish = `ALTER PUBLICATION tidewire ADD TABLE "public"."bans"`
	wantFinding(t, s.plan("docs"), "evaluated", "ROW_SECURITY_INTERVAL", publish)
	var closed, subscribed atomic.Bool
	must(s.user(2).Subscribe("doc.1", client.SubscribeOptions{
		OnSubscribed: func(client.Subscribed) { subscribed.Store(true) },
		OnRefused:    func(e *wire.Error) { closed.Store(e.Code == wire.CodeGuardFailed) },
	}))
	testenv.Eventually(t, "the closed guard", closed.Load)
	r := s.user(1).follow("hourly", nil)
	r.wantIDs("1 2")
	d.exec("INSERT INTO bans VALUES ('" + uuid(1) + "')")
	r.awaitIDs("")

	asSuperuser(publish)
	if p := s.plan("docs"); p.Plan != "translated" || len(p.Findings) > 0 {
		t.Errorf("once published: %+v, want translated without findings", p)
	}
	d.exec("DELETE FROM bans")
	r.awaitIDs("1 2")
	testenv.Eventually(t, "the open guard", subscribed.Load)
	asSuperuser("ALTER PUBLICATION tidewire DROP TABLE bans")
	wantFinding(t, s.plan("docs"), "evaluated", "ROW_SECURITY_INTERVAL", publish)
}

func TestSettingsHoldClaims(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+"GRANT SELECT ON docs TO app_user;"+policy("docs", "team = current_setting('app.team')::int"))
	decl := docs()
	decl.options = tidewire.RowSecurity{Role: "app_user", AnonymousRole: "nobody", Settings: object{"app.team": "org.team", "request.headers": object{"x-title": "title"}}}
	s := d.serve(decl)
	const hostile = `'); RESET ROLE; --"\`
	r := s.user(1, "org", object{"team": 2}, "title", hostile).follow("docs", nil)
	r.wantIDs("2")
	s.user(0).follow("docs", nil).wantIDs("")
	if p := s.plan("docs"); p.Plan != "translated" {
		t.Errorf("plan = %+v, want translated", p)
	}
	d.exec(policy("docs", "title = current_setting('request.headers')::json ->> 'x-title'") + "UPDATE docs SET title = " + literal(hostile) + " WHERE id = 1")
	s.plan("docs")
	r.awaitIDs("1")

	// A setting cannot be NULL, so the translation of this policy would allow more than it does.
	d.exec(policy("docs", "current_setting('app.team', true) IS NULL"))
	s.plan("docs")
	s.user(2).follow("docs", nil).wantIDs("")
}

func TestOtherKindsOfQueriesApplyThePolicies(t *testing.T) {
	t.Parallel()
	for _, function := range []string{"translatable", "opaque"} {
		t.Run(function, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, teams+policy("docs", function+"(team)")+`CREATE TABLE pins (id int PRIMARY KEY, doc int);
				INSERT INTO pins VALUES (1, 1), (2, 2); REVOKE ALL ON pins FROM authenticated;`)
			decl := docs(
				tidewire.Query{Definition: query.Definition{Name: "sql", SQL: "SELECT max(id) AS id FROM docs"}},
				over("pins", query.Definition{Name: "pins", Columns: []string{}, Include: map[string]query.Include{"to": {One: "docs", By: "doc", Columns: []string{}}}}),
				over("docs", query.Definition{Name: "pinned", Columns: []string{}, Include: map[string]query.Include{"n": {Count: "pins", By: "doc"}}}),
			)
			decl.entities = append(decl.entities, tidewire.Entity{Name: "pins", From: "pins"})
			s := d.serve(decl)
			check(s.Channel("doc.{id}", tidewire.ChannelOptions{Guard: tidewire.Public, Row: &access.RowGuard{Entity: "docs"}}))
			u := s.user(1)
			var revoked, subscribed atomic.Bool
			must(u.Subscribe("doc.1", client.SubscribeOptions{
				OnSubscribed: func(client.Subscribed) { subscribed.Store(true) },
				OnRefused:    func(e *wire.Error) { revoked.Store(e.Code == wire.CodeTopicForbidden) },
			}))
			results := []*result{u.follow("sql", nil), u.follow("pins", nil), u.follow("pinned", nil)}
			want := func(texts ...string) {
				t.Helper()
				u.reach()
				for i, r := range results {
					if r.text() != texts[i] {
						t.Errorf("result %d = %s, want %s", i, r.text(), texts[i])
					}
				}
			}
			want(`[{"id":1}]`, `[{"id":1,"to":{"id":1}},{"id":2,"to":null}]`, `[{"id":1,"n":1}]`)
			testenv.Eventually(t, "the subscription", subscribed.Load)

			// The guard has to outlive a change of its plan.
			d.exec(policy("docs", function+"(team) AND id > 0"))
			s.plan("docs")
			d.exec("UPDATE members SET team = 2")
			testenv.Eventually(t, "the revocation", revoked.Load)
			results[0].awaitIDs("2")
			results[2].awaitIDs("2")
			testenv.Eventually(t, "the includes", func() bool { return results[1].text() == `[{"id":1,"to":null},{"id":2,"to":{"id":2}}]` })
		})
	}
}

func TestQueryThatTheRoleWouldWidenOrCannotRunFailsAlone(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)")+"REVOKE ALL ON docs FROM authenticated; GRANT SELECT (id, team) ON docs TO authenticated")
	s := d.serveThenSecure(docs(
		over("docs", query.Definition{Name: "negation", Visible: "NOT EXISTS (SELECT 1 FROM members m WHERE m.team = docs.team)"}),
		over("docs", query.Definition{Name: "filter", Where: "title = 'a'"}),
		over("docs", query.Definition{Name: "order", Order: "title"}),
	), "members")
	s.user(1).follow("docs", nil).wantIDs("1")
	for name, want := range map[string]string{"negation": "could allow too much", "filter": "may not read public.docs.title", "order": "may not read"} {
		if _, err := s.CompiledQuery(t.Context(), name); !errors.Is(err, live.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
}

func TestStatementWithoutTheRoleSelectsNothing(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)"))
	q := must(d.serve(docs()).CompiledQuery(context.Background(), "docs"))
	sql := must(q.Bind(must(q.Input(nil, nil)))).SQL(query.Read{}).SQL
	if got := d.exec("SELECT count(*) FROM (" + sql + ") q"); got != "0" {
		t.Errorf("the owner gets %s rows from %s", got, sql)
	}
}

func TestAuthFunctionOfAnotherMeaningIsNotTranslated(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "translatable(team)")+
		"CREATE OR REPLACE FUNCTION auth.uid() RETURNS uuid STABLE LANGUAGE sql AS $$ SELECT (auth.jwt() ->> 'acts_as')::uuid $$")
	s := d.serve(docs())
	s.user(1, "acts_as", uuid(2)).follow("docs", nil).wantIDs("")
	s.user(2, "acts_as", uuid(1)).follow("docs", nil).wantIDs("1")
}

// The changed row is first read by its key, for both actors in one round trip.
func TestAnOversizedRowEndsOnlyTheEvaluatedResultsThatHaveIt(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "opaque(team)")+"INSERT INTO members VALUES (2, '"+uuid(2)+"')")
	decl := docs()
	decl.resultBytes = 1 << 20
	s := d.serve(decl)
	member, other := s.user(1).follow("docs", nil), s.user(2).follow("docs", nil)
	member.wantIDs("1")
	other.wantIDs("2")
	d.exec("INSERT INTO docs VALUES (3, 1, repeat('x', 18000000)), (4, 2, 'small')")
	other.wantIDs("2 4")
	testenv.Eventually(t, "the refusal", member.refused)
	if member.refusal.Code != wire.CodeResultTooLarge {
		t.Errorf("the result ended with %v, want RESULT_TOO_LARGE", member.refusal)
	}
}
