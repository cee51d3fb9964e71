package writes_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// payrollInput has all inputs of the queries in this file.
type payrollInput struct {
	Team, From, To int
	Teams          []int
	Who, Text      string
}

func guardOver(allows func(user string, in payrollInput) bool) tidewire.Guard {
	return onlyIf(func(a tidewire.Access) bool {
		var in payrollInput
		return json.Unmarshal(a.Input, &in) == nil && allows(a.Actor.ID, in)
	})
}

var (
	teamOf   = map[string]int{"ann": 1, "bob": 2}
	ownTeam  = guardOver(func(user string, in payrollInput) bool { return in.Team == teamOf[user] })
	ownTeams = guardOver(func(user string, in payrollInput) bool { return slices.Equal(in.Teams, []int{teamOf[user]}) })
	ownName  = guardOver(func(user string, in payrollInput) bool { return in.Who == user })
	anyInput = guardOver(func(string, payrollInput) bool { return true })
)

func guardedPayroll(where string, guard tidewire.Guard, optional ...string) tidewire.Query {
	payroll := payrollWhere(where)
	payroll.Guard = guard
	payroll.Input = map[string]query.Param{}
	for _, name := range optional {
		payroll.Input[name] = query.Param{Optional: true, List: name == "teams"}
	}
	return payroll
}

func TestResponsesFindAnInputThatTheGuardAllows(t *testing.T) {
	testenv.Rare(t)
	fromOwnTeam := guardOver(func(user string, in payrollInput) bool { return in.From >= teamOf[user] })
	longText := guardOver(func(user string, in payrollInput) bool { return in.Team == teamOf[user] && len(in.Text) >= 3 })
	ownTeamAsString := onlyIf(func(a tidewire.Access) bool {
		return string(a.Input) == fmt.Sprintf(`{"team":"%d"}`, teamOf[a.Actor.ID])
	})
	included := payrollOfTeams(query.Include{By: "team", Where: "salary >= $from"})
	included.Guard = ownTeam
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("INSERT INTO seats VALUES (0, 1); UPDATE people SET name = 'x'")
		// Ann can query the row with some input, and Bob with none.
		for _, payroll := range []tidewire.Query{
			guardedPayroll("team >= $from", fromOwnTeam),
			guardedPayroll("team = $team", ownTeamAsString),
			guardedPayroll("team BETWEEN $from AND $to", fromOwnTeam),
			guardedPayroll("team = $team AND salary > $from AND $to > salary", ownTeam),
			guardedPayroll("team = $team AND contains(owner, $text)", longText),
			guardedPayroll("team = $team AND owner LIKE $text", ownTeam),
			guardedPayroll("team = $team AND ($all OR owner = 'eve') AND id <> $to", ownTeam),
			guardedPayroll("team = $team AND id NOT IN $teams", ownTeam),
			guardedPayroll("name = $who OR owner = $who", ownName),
			guardedPayroll("lower(owner) = lower($who)", ownName),
			guardedPayroll("name = $who OR owner = $actor.id", ownName),
			guardedPayroll("id IN (SELECT person FROM seats WHERE team = $team)", ownTeam),
			guardedPayroll("id IN (SELECT person FROM seats WHERE team IN (SELECT id FROM teams WHERE boss = $who))", ownName),
			guardedPayroll("$teams IS NULL OR team IN $teams", ownTeams, "teams"),
			guardedPayroll("team IN $teams", ownTeams, "teams"),
			included,
		} {
			w.serveStaff(payroll)
			for user, reads := range map[string]bool{"ann": true, "bob": false} {
				what := fmt.Sprint(payroll.Where, ": ", user)
				w.wantConflict(what, w.post(user, "update", "", rightGuess), !reads)
				for _, r := range staffRequests {
					w.wantSalary(fmt.Sprint(what, r), w.post(user, r.mutation, "", r.body), reads)
				}
			}
		}
	})
}

func TestResponsesFindInputsForCalendarsTagsAndSearches(t *testing.T) {
	testenv.Rare(t)
	annIf := func(allows func(in map[string]any) bool) tidewire.Guard {
		return onlyIf(func(a tidewire.Access) bool {
			var in map[string]any
			return a.Actor.ID == "ann" && json.Unmarshal(a.Input, &in) == nil && allows(in)
		})
	}
	ann := annIf(func(map[string]any) bool { return true })
	ordered := annIf(func(in map[string]any) bool { return "2024" < in["a"].(string) && in["a"].(string) < in["b"].(string) })
	long := annIf(func(in map[string]any) bool { return in["a"] != nil && len(in["a"].(string)) >= 3 })
	typed := func(name string) map[string]query.Param {
		return map[string]query.Param{"a": {Type: name}, "b": {Type: name}}
	}
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		columns := "starts timestamptz, ends timestamptz, gone timestamptz, price numeric, tags text[] DEFAULT '{hr}'"
		if w.kind == onSQLite {
			columns = `starts text, ends text, gone text, price real, tags text DEFAULT '["hr"]'`
		}
		w.exec("CREATE TABLE events (id integer PRIMARY KEY, name text, salary integer, " + columns + `);
			INSERT INTO events (id, name, salary, starts, ends, price)
			VALUES (1, 'The quarterly compensation review', 7001, '2024-03-05T10:30:00.000Z', '2024-03-05T11:30:00.000Z', 2.5)`)
		type guarded struct {
			query.Definition
			guard tidewire.Guard
		}
		cases := []guarded{
			{query.Definition{Where: "starts < $b AND ends > $a"}, ordered},
			{query.Definition{Where: "starts BETWEEN $a AND $b"}, ordered},
			{query.Definition{Where: "starts < $b AND (gone IS NULL OR gone > $a)"}, ordered},
			{query.Definition{Where: "starts >= $a AND starts < $b", Input: typed("timestamptz")}, ordered},
			{query.Definition{Where: "price BETWEEN $a AND $b", Input: typed("int")}, ann},
			{query.Definition{Where: "tags && $a"}, ann},
			{query.Definition{Where: "tags <@ $a"}, ann},
			{query.Definition{Where: "NOT contains(name, $a)"}, ann},
			{query.Definition{Where: "$a = ANY(tags)"}, ann},
			{query.Definition{Where: "$a = 'all' OR id = 9"}, ann},
			{query.Definition{Where: "contains(name, $a)", Input: map[string]query.Param{"a": {Max: 10}}}, long},
			{query.Definition{Include: map[string]query.Include{"led": {Count: "team", By: "id", Where: "boss = $a"}}}, long},
		}
		if w.kind == onSQLite {
			cases = append(cases, guarded{query.Definition{Where: "starts >= $a AND starts < $b", Input: typed("date")}, ordered})
		} else {
			cases = append(cases, guarded{query.Definition{Where: "to_tsvector('english', name) @@ websearch_to_tsquery('english', $a)"}, long})
		}
		for _, c := range cases {
			w.serveStaff(tidewire.Query{})
			c.Name = "agenda"
			edit := &tidewire.Write{Entity: "event", Update: object{"salary": "$salary"}, Conflict: true}
			check(w.node.Entity(tidewire.Entity{Name: "event", From: "events", Visible: "TRUE", Writable: []string{"salary"}}))
			check(w.node.Query(tidewire.Query{Entity: "event", Definition: c.Definition, Guard: c.guard}))
			check(w.node.Mutation(tidewire.Mutation{Name: "edit", Guard: tidewire.Public, Write: edit}))
			w.wantSalary(fmt.Sprint(c.Where, c.Input), w.post("ann", "edit", "", rightGuess), true)
			w.wantConflict(c.Where, w.post("bob", "edit", "", rightGuess), true)
		}
	})
}

func TestResponsesTakeNoInputFromASecret(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("CREATE TABLE links (id integer PRIMARY KEY, person integer, code text); INSERT INTO links VALUES (1, 1, 'code')")
		if w.kind == onPolicies {
			w.exec("GRANT SELECT ON links TO app_user")
		}
		for _, where := range []string{
			"token = $text", "lower(token) = $text", "token IN $list", "token = $text AND team >= $from", "owner || token = $text",
			"id IN (SELECT person FROM links WHERE code = $text)", "$text IN (SELECT code FROM links WHERE person = people.id)",
			"(SELECT min(code) FROM links WHERE person = people.id) = $text",
			"EXISTS (SELECT 1 FROM teams WHERE id = 2 AND boss = $text)", // The entity hides that team from Ann.
		} {
			w.serveStaff(guardedPayroll(where, anyInput))
			response := w.post("ann", "update", "", rightGuess)
			w.wantSalary(where, response, false)
			w.wantConflict(where, response, true)
		}
	})
}

func TestResponsesStopAskingOnceAGuardHasAllowed(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		var calls atomic.Int64
		counting := onlyIf(func(tidewire.Access) bool { return calls.Add(1) > 0 })
		w.serveStaff(guardedPayroll("($team IS NULL OR team = $team) AND ($text IS NULL OR contains(owner, $text))", counting, "team", "text"))
		for _, body := range []string{`{"input": {"id": 1}}`, rightGuess} {
			w.wantSalary(body, w.post("ann", "update", "", body), true)
			if got := calls.Swap(0); got != 1 {
				t.Errorf("%s: the guard was called %d times, want once", body, got)
			}
		}
	})
}

func TestResponsesAskFewQuestionsAboutOptionalFilters(t *testing.T) {
	const where = `owner = $who AND ($from IS NULL OR salary >= $from) AND ($to IS NULL OR salary < $to)
		AND ($after IS NULL OR id > $after) AND ($text IS NULL OR contains(owner, $text))`
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		var calls atomic.Int64
		counting := func(ctx context.Context, a tidewire.Access) error {
			calls.Add(1)
			return ownName(ctx, a)
		}
		w.serveStaff(guardedPayroll(where, counting, "from", "to", "after", "text"))
		w.wantSalary("giving the row away", w.post("ann", "update", "", `{"input": {"id": 1, "owner": "bob"}}`), true)
		calls.Store(0)
		w.wantSalary("a later write", w.post("ann", "update", "", `{"input": {"id": 1}}`), false)
		if got := calls.Load(); got > 3 {
			t.Errorf("a denial took %d calls of the guard, want at most 3", got)
		}
	})
}

func TestResponsesOutlastAGuardThatFailsOnSomeInputs(t *testing.T) {
	testenv.Rare(t)
	needsText := func(ctx context.Context, a tidewire.Access) error {
		if string(a.Input) == `{"team":1,"text":""}` {
			return errors.New("the text is empty")
		}
		return ownTeam(ctx, a)
	}
	needsString := func(_ context.Context, a tidewire.Access) error {
		var in struct{ Team string }
		if err := json.Unmarshal(a.Input, &in); err != nil || in.Team == fmt.Sprint(teamOf[a.Actor.ID]) {
			return err
		}
		return tidewire.ErrDenied
	}
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for where, guard := range map[string]tidewire.Guard{"team = $team AND contains(owner, $text)": needsText, "team = $team": needsString} {
			w.serveStaff(guardedPayroll(where, guard))
			w.wantSalary(where, w.post("ann", "update", "", rightGuess), true)
			if response := w.post("bob", "update", "", rightGuess); strings.Contains(response, salary) {
				t.Errorf("%s: a stranger's guess gives %s", where, response)
			}
		}
	})
}

func TestGuessesAreRetriedIfAGuardFailsBetweenTwoQuestions(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("UPDATE people SET name = 'bob'")
		var calls atomic.Int64
		w.serveStaff(guardedPayroll("name = $who OR owner = $who", func(ctx context.Context, a tidewire.Access) error {
			if calls.Add(1) == 2 {
				return errors.New("the backend is down")
			}
			return ownName(ctx, a)
		}))
		if response := w.post("ann", "update", "", rightGuess); !strings.Contains(response, "GUARD_FAILED") {
			t.Errorf("got %s, want GUARD_FAILED", response)
		}
		w.wantSalary("the retry", w.post("ann", "update", "", rightGuess), true)
	})
}

func TestResponsesNeedNoInputOfAnIncludeThatTheGuardIgnores(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		payroll := guardedPayroll("", anyInput)
		payroll.Input["who"] = query.Param{Type: "text"}
		payroll.Include = map[string]query.Include{"led": {Count: "team", By: "id", Where: "boss = $who"}}
		w.serveStaff(payroll)
		for _, what := range []string{"the first answer", "its repetition"} {
			w.wantSalary(what, w.post("ann", "insert", "one-key", `{"input": {"id": 2, "name": "x"}}`), true)
		}
	})
}

func TestGuessesAreComparedIfOnlyAFixedFilterHidesTheRow(t *testing.T) {
	testenv.Rare(t)
	const wrongGuess = `{"input": {"id": 1, "salary": 7001}, "before": {"salary": 5}}`
	filteredParent := payrollOfTeams(query.Include{By: "team"})
	filteredParent.Where += " AND id > 5"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for _, c := range []struct {
			payroll     tidewire.Query
			comparedFor string
		}{
			{guardedPayroll("team = $team AND salary < 100", ownTeam), "ann"},
			{guardedPayroll("team = $team AND id > $from AND (salary < 100 OR NOT salary > 5)", ownTeam), "ann"},
			{payrollWhere("owner = $actor.id AND salary < 100"), "ann"},
			{payrollWhere("team IN VISIBLE team AND salary < 100"), "ann"},
			{payrollOfTeams(query.Include{By: "team", Where: "salary < 100"}), "ann"},
			{payrollOfTeams(query.Include{Through: "seats (team, person)", Where: "salary < 100"}), "ann"},
			{payrollWhere("owner = $actor.id AND name = $name"), "ann"},
			{payrollWhere("owner = $actor.id AND lower(name) = lower($name)"), "ann"},
			{payrollOfTeams(query.Include{By: "team", Where: "name = $name"}), "ann"},
			{payrollWhere("name = $who AND $who = $actor.id"), "nobody"},
			{payrollWhere("name >= $who AND $who = $actor.id"), "nobody"},
			{payrollWhere("lower(token) = lower($token)"), "nobody"},
			{payrollOfTeams(query.Include{By: "team", Where: "token = $token"}), "nobody"},
			{payrollWhere("name = $actor.id OR salary < 100"), "nobody"},
			{payrollWhere("token = $token AND salary < 100"), "nobody"},
			{filteredParent, "nobody"},
		} {
			w.serveStaff(c.payroll)
			for _, user := range []string{"ann", "bob"} {
				what := fmt.Sprint(c.payroll.Where, c.payroll.Include, ": ", user)
				w.wantConflict(what, w.post(user, "update", "", rightGuess), user != c.comparedFor)
				stale := w.post(user, "update", "", wrongGuess)
				w.wantConflict(what, stale, true)
				w.wantSalary(what, stale, false)
			}
		}
	})
}

func TestResponsesPassNoDenyListByASpelling(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		// The id of each user happens to be a spelling of the denied team that the guard overlooks.
		for user, denies := range map[string]func(team any) bool{
			"01": func(team any) bool { return fmt.Sprint(team) == "1" },
			"1":  func(team any) bool { return team == 1.0 },
		} {
			w.serveStaff(guardedPayroll("team = $team", onlyIf(func(a tidewire.Access) bool {
				var in struct{ Team any }
				return json.Unmarshal(a.Input, &in) == nil && !denies(in.Team)
			})))
			response := w.post(user, "update", "", rightGuess)
			w.wantSalary(user, response, false)
			w.wantConflict(user, response, true)
		}
		w.serveStaff(guardedPayroll("id = $me AND team = $team", onlyIf(func(a tidewire.Access) bool {
			var in struct{ Me, Team any }
			return json.Unmarshal(a.Input, &in) == nil && in.Me == a.Actor.ID && in.Team != 1.0
		})))
		w.wantSalary("beside a checked input", w.post("1", "update", "", rightGuess), false)
	})
}

// BenchmarkResponses times an update on PostgreSQL, by what it takes to decide about its columns.
func BenchmarkResponses(b *testing.B) {
	for name, payroll := range map[string]tidewire.Query{
		"open":       {},
		"nullable":   payrollWhere("team = $team"),
		"expression": payrollWhere("lower(owner) = lower($who)"),
		"equality":   guardedPayroll("team = $team", anyInput),
		"range":      guardedPayroll("team = $team AND salary >= $from AND salary < $to", anyInput),
	} {
		b.Run(name, func(b *testing.B) {
			w := newWorld(b, onPostgres, nil)
			w.createStaff()
			w.serveStaff(payroll)
			for b.Loop() { // One user would exceed the rate limit.
				w.wantSalary(name, w.post(rand.Text(), "update", "", `{"input": {"id": 1, "name": "x"}}`), true)
			}
		})
	}
}
