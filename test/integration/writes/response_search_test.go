package writes_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/live/query"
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
	fromOwnTeam := guardOver(func(user string, in payrollInput) bool { return in.From >= teamOf[user] })
	longText := guardOver(func(user string, in payrollInput) bool { return in.Team == teamOf[user] && len(in.Text) >= 3 })
	included := payrollOfTeams(query.Include{By: "team", Where: "salary >= $from"})
	included.Guard = ownTeam
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("INSERT INTO seats VALUES (0, 1); UPDATE people SET name = 'x'")
		// Ann can query the row with some input, and Bob with none.
		for _, payroll := range []tidewire.Query{
			guardedPayroll("team >= $from", fromOwnTeam),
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

func TestResponsesTakeNoInputFromASecret(t *testing.T) {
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
		} {
			w.serveStaff(guardedPayroll(where, anyInput))
			response := w.post("ann", "update", "", rightGuess)
			w.wantSalary(where, response, false)
			w.wantConflict(where, response, true)
		}
	})
}

func TestResponsesStopAskingOnceAGuardHasAllowed(t *testing.T) {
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

func TestGuessesAreComparedIfOnlyAFixedFilterHidesTheRow(t *testing.T) {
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
	})
}
