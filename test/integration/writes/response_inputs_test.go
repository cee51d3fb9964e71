package writes_test

import (
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// rightGuess has the salary that the row really has.
const rightGuess = `{"input": {"id": 1, "salary": 7001}, "before": {"salary": 7001}}`

func (w *world) wantConflict(what, response string, want bool) {
	w.t.Helper()
	if strings.Contains(response, "CONFLICT") != want {
		w.t.Errorf("%s = %s, want a conflict: %v", what, response, want)
	}
}

func TestResponsesGiveAGuardTheListThatSelectsTheRow(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		lists := map[string]string{"ann": `[1]`, "1": `["1"]`, "bob": `[2]`}
		for where, isShown := range map[string]bool{
			"team IN $teams":                      true,
			"team IN $teams AND owner = 'ann'":    true,
			"team IN $teams AND name = $actor.id": false,
			"team NOT IN $teams":                  false,
			"NOT (team IN $teams)":                false,
			"team IN $teams AND salary IN $teams": false,
			"salary IN $teams AND team IN $teams": false,
		} {
			payroll := payrollWhere(where)
			payroll.Guard = onlyIf(func(a tidewire.Access) bool { return string(a.Input) == `{"teams":`+lists[a.Actor.ID]+`}` })
			w.serveStaff(payroll)
			for user := range lists {
				what, reads := fmt.Sprint(where, ": ", user), isShown && user != "bob"
				response := w.post(user, "update", "", rightGuess)
				w.wantSalary(what, response, reads)
				w.wantConflict(what, response, !reads)
			}
		}

		w.exec("UPDATE people SET team = NULL")
		for _, where := range []string{"team IN $list", "token IN $list"} {
			payroll := payrollWhere(where)
			payroll.Guard = onlyIf(func(tidewire.Access) bool { return true })
			w.serveStaff(payroll)
			w.wantSalary(where, w.post("ann", "update", "", rightGuess), false)
		}
	})
}

func TestGuessesRevealNothingIfAGuardAllowsOnlyAnAbsentInput(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for where, conflicts := range map[string]bool{
			"team >= $least":                   true,
			"team >= $least OR owner = 'bob'":  true,
			"$least IS NULL OR team >= $least": false,
			// This row is only outside a filter.
			"($least IS NULL OR team >= $least) AND owner = 'bob'": false,
		} {
			payroll := payrollWhere(where)
			payroll.Input = map[string]query.Param{"least": {Optional: true}}
			payroll.Guard = onlyIf(func(a tidewire.Access) bool { return string(a.Input) == "{}" })
			w.serveStaff(payroll)
			w.wantConflict(where, w.post("bob", "update", "", rightGuess), conflicts)
		}
	})
}

func TestResponsesNeedAValueThatTheDeclaredInputTakes(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		for _, c := range []struct {
			where   string
			input   query.Param
			isShown bool
		}{
			{"owner = $v", query.Param{Max: 3}, true},
			{"owner = $v", query.Param{Max: 2}, false},
			{"lower(owner) = $v OR team = 9", query.Param{Max: 2}, false},
			{"owner IN $v", query.Param{Max: 2, List: true}, true},
			{"owner IN $v", query.Param{Type: "uuid", List: true}, false},
			{"contains(owner, $v)", query.Param{Max: 2}, true},
			{"owner = $v", query.Param{Type: "int"}, false},
			{"team = $v", query.Param{Type: "number"}, true},
			{"team = $v", query.Param{Type: "text", Max: 8}, true},
			{"team > $v", query.Param{Type: "uuid"}, false},
			{"owner <= $v", query.Param{Type: "int"}, false},
			{"salary <= $v", query.Param{Type: "bool"}, false},
			{"salary <= $v", query.Param{Type: "number"}, true},
		} {
			for _, guard := range []tidewire.Guard{tidewire.Public, onlyIf(func(tidewire.Access) bool { return true })} {
				payroll := guardedPayroll(c.where, guard)
				payroll.Input = map[string]query.Param{"v": c.input}
				w.serveStaff(payroll)
				w.wantSalary(fmt.Sprintf("%+v", c), w.post("ann", "update", "", `{"input": {"id": 1}}`), c.isShown)
			}
		}
	})
}

func TestResponsesFindSeveralInputsInOneValue(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		if w.kind != onSQLite {
			w.exec("ALTER TABLE people ALTER name TYPE jsonb USING NULL")
		}
		w.exec(`UPDATE people SET owner = 'acme/site#7', name = '{"a": null, "size": 3, "tone": "red"}'`)
		for where, isShown := range map[string]bool{
			"name ->> $k = $v":                          true,
			"name ->> $k = 'red'":                       true,
			"name ->> $k = 'blue'":                      false,
			"owner = $org || '/' || $repo":              true,
			"owner = $org || '/' || $repo || '#' || $n": true,
			"owner = $org || ':' || $repo":              false,
		} {
			w.serveStaff(payrollWhere(where))
			w.wantSalary(where, w.post("ann", "update", "", `{"input": {"id": 1}}`), isShown)
		}
	})
}
