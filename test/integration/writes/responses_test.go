package writes_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/write"
)

// Everybody may write people, and see their names. All salaries are 7001.
const staff = `
CREATE TABLE teams (id integer PRIMARY KEY, boss text);
CREATE TABLE people (id integer PRIMARY KEY, name text, team integer DEFAULT 1, owner text DEFAULT 'ann',
	salary integer DEFAULT 7001, token text DEFAULT 'secret');
CREATE TABLE seats (team integer NOT NULL, person integer NOT NULL, PRIMARY KEY (team, person));
INSERT INTO teams VALUES (1, 'ann'), (2, 'bob');
INSERT INTO seats VALUES (1, 1), (1, 2);
INSERT INTO people (id) VALUES (1);`

const salary = `"salary":7001`

func (w *world) createStaff() {
	w.t.Cleanup(timing.OldRows.Extend(testenv.Patience)) // No parallel test waits for these deadlines.
	w.t.Cleanup(timing.NewRows.Extend(testenv.Patience))
	w.t.Cleanup(timing.UnlockedRows.Extend(testenv.Patience))
	w.exec(staff)
	if w.kind == onPolicies {
		w.exec("GRANT ALL ON teams, people, seats TO app_user; ALTER TABLE people ENABLE ROW LEVEL SECURITY; CREATE POLICY anybody ON people USING (true)")
	}
}

// openEntity returns an entity whose rows all users see, by a policy if the world has policies.
func (w *world) openEntity(e tidewire.Entity) tidewire.Entity {
	if w.kind == onPolicies {
		e.RowSecurity = true
	} else {
		e.Visible = "TRUE"
	}
	return e
}

// serveStaff replaces the node by one with a query that shows salaries.
func (w *world) serveStaff(payroll tidewire.Query) {
	o := tidewire.Options{Database: w.db, Judged: true, Logger: slog.New(slog.NewTextHandler(w.t.Output(), nil)), Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("X-User")}}, nil
	}}
	o.Limits = tidewire.Limits{FramesPerSecond: 100_000, FrameBurst: 10_000}
	secured := w.kind == onPolicies
	if secured {
		o.RowSecurity = tidewire.RowSecurity{Role: "app_user", AnonymousRole: "app_user", Settings: object{"app.user_id": "sub"}}
	}
	w.node = app.NewNode(w.t, o)
	columns := []string{"id", "name", "team", "owner", "salary"}
	person := tidewire.Entity{Name: "person", From: "people", Columns: columns, Writable: columns}
	check(w.node.Entity(w.openEntity(person)))
	check(w.node.Entity(tidewire.Entity{Name: "team", From: "teams", Visible: "boss = $actor.id"}))
	check(w.node.Query(tidewire.Query{Entity: "person", Guard: tidewire.Public, Definition: query.Definition{Name: "directory", Columns: []string{"name"}}}))
	payroll.Name, payroll.Entity = "payroll", cmp.Or(payroll.Entity, "person")
	if payroll.Guard == nil {
		payroll.Guard = tidewire.Public
	}
	check(w.node.Query(payroll))
	named, row := object{"name": "$name"}, object{"id": "$id", "name": "$name"}
	for name, def := range map[string]tidewire.Write{
		"update":  {Entity: "person", Update: object{"name": "$name", "salary": "$salary", "owner": "$owner"}, Conflict: true},
		"insert":  {Entity: "person", Insert: row},
		"upsert":  {Entity: "person", Upsert: row},
		"steps":   {Steps: []write.Step{{Name: "all", Entity: "person", Each: "$ids", Key: object{"id": "$item"}, Update: named}}},
		"sql":     {SQL: []string{"UPDATE people SET name = $name WHERE id = $id RETURNING id, name, salary"}, RowSecurity: secured},
		"keyless": {SQL: []string{"UPDATE people SET name = $name WHERE id = $id RETURNING name, salary"}, RowSecurity: secured},
		"remove":  {SQL: []string{"DELETE FROM people WHERE id = $id RETURNING id, name, salary"}, Unfiltered: true},
	} {
		if def.SQL == nil || w.kind != onMySQL {
			check(w.node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &def}))
		}
	}
}

// post returns the text of the response to a request.
func (w *world) post(user, name, key, body string) string {
	request := httptest.NewRequest(http.MethodPost, "/v1/mutations/"+name, strings.NewReader(body))
	request.Header = http.Header{"X-User": {user}, "Idempotency-Key": {cmp.Or(key, rand.Text())}, "Content-Type": {"application/json"}}
	recorder := httptest.NewRecorder()
	w.node.ServeHTTP(recorder, request)
	return recorder.Body.String()
}

// staffRequests are all ways to get a row back. stored means that a repetition has it too.
var staffRequests = []struct {
	mutation, body string
	stored         bool
}{
	{"update", `{"input": {"id": 1, "name": "<new>"}}`, false},
	{"update", `{"input": {"id": 1}}`, false},
	{"update", `{"input": {"id": 1, "name": "x", "salary": 7001}, "before": {"name": "stale"}}`, false},
	{"upsert", `{"input": {"id": 1, "name": "x"}}`, false},
	{"steps", `{"input": {"ids": [1, 1, 1], "name": "<x>"}}`, true},
	{"sql", `{"input": {"id": 1, "name": "x"}}`, true},
	{"keyless", `{"input": {"id": 1, "name": "x"}}`, true},
	{"insert", `{"input": {"id": 2, "name": "x"}}`, true},
	{"remove", `{"input": {"id": 2}}`, true},
}

func (w *world) wantSalary(what, response string, want bool) {
	w.t.Helper()
	if !strings.Contains(response, `"name":`) || strings.Contains(response, salary) != want {
		w.t.Errorf("%s = %s, want a row whose salary is shown: %v", what, response, want)
	}
}

func onlyIf(allowed func(tidewire.Access) bool) tidewire.Guard {
	return func(_ context.Context, a tidewire.Access) error {
		if !allowed(a) {
			return tidewire.ErrDenied
		}
		return nil
	}
}

func payrollWhere(where string) tidewire.Query {
	return tidewire.Query{Definition: query.Definition{Where: where}}
}

func payrollOfTeams(inc query.Include) tidewire.Query {
	inc.Many = "person"
	return tidewire.Query{Entity: "team", Definition: query.Definition{Where: "id = $team", Include: map[string]query.Include{"people": inc}}}
}

var (
	ownPayroll = tidewire.Query{Definition: query.Definition{Visible: "owner = $actor.id"}}
	// teamPayroll has a guard that needs an input from the row.
	teamPayroll = tidewire.Query{Definition: query.Definition{Where: "team = $team"}, Guard: onlyIf(func(a tidewire.Access) bool {
		return string(a.Input) == map[string]string{"ann": `{"team":1}`, "bob": `{"team":2}`}[a.Actor.ID]
	})}
)

func TestResponsesShowOnlyWhatTheUserCanQuery(t *testing.T) {
	isAnn := func(actor json.RawMessage, r live.PolicyRow) (bool, error) {
		owner, _ := r.Value("owner")
		return bytes.Contains(actor, []byte(`"`+owner.Text()+`"`)), nil
	}
	const ledTeam = " AND $team IN (SELECT id FROM teams WHERE boss = $actor.id)"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for i, c := range []struct {
			name    string
			payroll tidewire.Query
			readers string
		}{
			{"guard", tidewire.Query{Guard: onlyIf(func(a tidewire.Access) bool { return a.Actor.ID == "ann" })}, "ann"},
			{"failing guard", tidewire.Query{Guard: func(context.Context, tidewire.Access) error { return errors.New("away") }}, ""},
			{"late guard", teamPayroll, "ann"},
			{"visible", ownPayroll, "ann"},
			{"policy", tidewire.Query{Policy: isAnn}, "ann"},
			{"inputs", payrollWhere("team IN $teams AND salary > $least AND (owner = $q OR contains(name, $q))"), "ann bob"},
			{"pinned input", payrollWhere("team = $team" + ledTeam), "ann"},
			{"input that is the actor", payrollWhere("owner = $who AND $who = $actor.id"), "ann"},
			{"tied input", payrollWhere("team > $team" + ledTeam), ""},
			{"token", payrollWhere("token = $token"), ""},
			{"filter", payrollWhere("team = 2"), ""},
			{"raising condition", payrollWhere("token::int > 0"), ""},
			{"include", payrollOfTeams(query.Include{By: "team", Where: "owner = parent.boss"}), "ann"},
			{"junction", payrollOfTeams(query.Include{Through: "seats (team, person)"}), "ann"},
		} {
			if !w.runsCase(i) {
				continue
			}
			w.serveStaff(c.payroll)
			for _, user := range []string{"ann", "bob"} {
				for _, r := range staffRequests {
					key, what := rand.Text(), fmt.Sprint(c.name, ": ", user, ": ", r)
					reads := strings.Contains(c.readers, user)
					w.wantSalary(what, w.post(user, r.mutation, key, r.body), reads)
					if r.stored {
						// A late guard is asked about the row as it is now.
						isGone := r.mutation == "remove" && c.name == "late guard"
						w.wantSalary(what+" again", w.post(user, r.mutation, key, r.body), reads && !isGone)
					}
				}
			}
		}
	})
}

func TestResponsesThatLeakNothingAreUnchanged(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		var responses [2]string
		for i, payroll := range []tidewire.Query{{}, ownPayroll} {
			w.exec("UPDATE people SET owner = 'ann'")
			w.serveStaff(payroll)
			for _, r := range staffRequests {
				responses[i] += w.post("ann", r.mutation, "", r.body)
			}
			// She could query the row just before she gave it away.
			responses[i] += w.post("ann", "update", "", `{"input": {"id": 1, "owner": "bob"}}`)
			responses[i] = serverTime.ReplaceAllString(responses[i], "")
		}
		if responses[0] != responses[1] {
			t.Errorf("the owner gets\n%s\nwant\n%s", responses[1], responses[0])
		}
		w.wantSalary("a later write", w.post("ann", "update", "", `{"input": {"id": 1}}`), false)
		w.wantSalary("her own value", w.post("ann", "update", "", `{"input": {"id": 1, "salary": 7001}}`), true)
	})
}

func TestResponsesNeedNoSecondSessionOfAPooler(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPolicies, func(url string) string {
		return testenv.PgBouncer(t, url, "transaction", "default_pool_size = 1")
	})
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.wantSalary("giving the row away", w.post("ann", "update", "gift", `{"input": {"id": 1, "owner": "bob"}}`), true)
	w.wantSalary("a later write", w.post("ann", "update", "", `{"input": {"id": 1, "owner": "bob"}}`), false)
	w.wantSalary("the owner's delete", w.post("bob", "remove", "", `{"input": {"id": 1}}`), true)
}

var serverTime = regexp.MustCompile(`"now":\d+`)

func TestGuessesInBeforeRevealNothing(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		guess := func(user string, amount int) string {
			body := fmt.Sprintf(`{"input": {"id": 1, "salary": 7001}, "before": {"salary": %d}}`, amount)
			return serverTime.ReplaceAllString(w.post(user, "update", "", body), "")
		}
		wantCompared := func() {
			if right, wrong := guess("ann", 7001), guess("ann", 5); strings.Contains(right, "CONFLICT") || !strings.Contains(wrong, "CONFLICT") {
				t.Errorf("the present value gives %s, and a stale one %s; want only that to conflict", right, wrong)
			}
		}
		for _, payroll := range []tidewire.Query{ownPayroll, teamPayroll} {
			w.serveStaff(payroll)
			wantCompared()
			if right, wrong := guess("bob", 7001), guess("bob", 5); right != wrong || !strings.Contains(right, "CONFLICT") {
				t.Errorf("a right guess gives %s, and a wrong one %s; want the same conflict", right, wrong)
			}
		}
		w.serveStaff(payrollWhere("team = 2"))
		wantCompared()
	})
}

func TestResponsesAskAGoGuardInTheSpellingOfTheActor(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		const body = `{"input": {"id": 1, "salary": 7001}, "before": {"salary": 7001}}`
		payroll := payrollWhere("team = $team")
		payroll.Guard = onlyIf(func(a tidewire.Access) bool { return string(a.Input) == fmt.Sprintf(`{"team":%q}`, a.Actor.ID) })
		w.serveStaff(payroll)
		w.wantSalary("the member's response", w.post("1", "update", "", body), true)
		w.wantSalary("the stranger's conflict", w.post("2", "update", "", body), false)

		payroll.Guard = onlyIf(func(a tidewire.Access) bool {
			var input struct{ Team int }
			check(json.Unmarshal(a.Input, &input)) // It panics for a string.
			return input.Team != 1
		})
		w.serveStaff(payroll)
		w.wantSalary("the conflict under a guard that takes only numbers", w.post("1", "update", "", body), false)
	})
}

func TestAnswersThatWereStoredWholeAreNarrowed(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for _, user := range []string{"ann", "bob"} {
			w.exec("DELETE FROM people WHERE id = 2")
			for i, payroll := range []tidewire.Query{{}, ownPayroll} {
				w.serveStaff(payroll)
				if w.kind == onPolicies && i > 0 { // Policies restrict RETURNING even under an open query.
					w.exec(`UPDATE tidewire_meta.tidewire_mutations SET answer = answer::jsonb - 'narrowed'`)
				}
				for _, r := range staffRequests {
					if r.stored && r.mutation != "remove" && r.mutation != "keyless" { // These name no existing row.
						w.wantSalary(user+": "+r.mutation, w.post(user, r.mutation, r.mutation, r.body), i == 0 || user == "ann")
					}
				}
			}
		}
	})
}

func TestGuessesUnderAnUndecidedGuardRevealNothing(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for where, want := range map[string]string{
			"": "GUARD_FAILED", "team = 1": "GUARD_FAILED", "team = 2": "GUARD_FAILED", "team = $team": "GUARD_FAILED",
			"team > $least": "GUARD_FAILED",
		} {
			payroll := payrollWhere(where)
			payroll.Guard = func(context.Context, tidewire.Access) error { return errors.New("the backend is down") }
			w.serveStaff(payroll)
			for _, guess := range []int{7001, 5} {
				got := w.post("bob", "update", "", fmt.Sprintf(`{"input": {"id": 1, "salary": 7001}, "before": {"salary": %d}}`, guess))
				if !strings.Contains(got, want) {
					t.Errorf("where %q: the guess %d gives %s, want %s", where, guess, got, want)
				}
			}
		}
	})
}

func TestRemovedMutationsRepeatOnlyLimitedRows(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		const body = `{"input": {"id": 1}, "sentAgoMs": 1}`
		for key, payroll := range map[string]tidewire.Query{"whole": {}, "limited": ownPayroll} {
			w.serveStaff(payroll)
			def := tidewire.Write{SQL: []string{"UPDATE people SET name = 'x' WHERE id = $id RETURNING id, name, salary"}}
			check(w.node.Mutation(tidewire.Mutation{Name: "old", Guard: tidewire.Public, Write: &def}))
			w.wantSalary(key, w.post("bob", "old", key, body), key == "whole")
			if w.kind == onPolicies && key == "whole" {
				w.exec(`UPDATE tidewire_meta.tidewire_mutations SET answer = answer::jsonb - 'narrowed'`)
			}
			w.serveStaff(ownPayroll)
			got := w.post("bob", "old", key, body)
			if strings.Contains(got, salary) || !strings.Contains(got, `"repeated":true`) || strings.Contains(got, `"name"`) != (key == "limited") {
				t.Errorf("the repetition of the %s answer = %s", key, got)
			}
		}
	})
}
