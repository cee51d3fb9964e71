package writes_test

import (
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestResponsesOfALongListHaveEachRowThatTheUserCanQuery(t *testing.T) {
	testenv.Rare(t)
	const items = 300
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		var ids []string
		for i := range items {
			ids = append(ids, fmt.Sprint(i+2))
		}
		w.exec("INSERT INTO people (id) VALUES (" + strings.Join(ids, "), (") + "); UPDATE people SET team = 1 + id % 2, owner = 'user' || id")
		for _, payroll := range []tidewire.Query{
			payrollWhere("team IN VISIBLE team"),
			payrollWhere("team IN (SELECT team FROM seats WHERE person = $person)"),
			payrollWhere("team <= $most AND $most < 2"), // The first candidate is 2.
			guardedPayroll("team = $team", ownTeam),
			guardedPayroll("team = $team AND contains(owner, $text)", ownTeam),
		} {
			w.serveStaff(payroll)
			// This query has a question for each row, which must not use up those of the other.
			single := guardedPayroll("id = $from", ownTeam)
			single.Name, single.Entity = "aPerson", "person"
			check(w.node.Query(single))
			response := w.post("ann", "steps", "", `{"input": {"name": "x", "ids": [`+strings.Join(ids, ",")+`]}}`)
			// Half of the rows are in her team. Each is in the result and in the records.
			if got := strings.Count(response, salary); got != items || strings.Contains(response, `"team":2`) {
				t.Errorf("%s: got %d salaries, want %d, and none of the other team", payroll.Where, got, items)
			}
		}
	})
}

func TestResponsesOfSeveralStatementsJudgeTheLastVersionOfARow(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("UPDATE people SET salary = 7000")
		w.serveStaff(payrollWhere("team = $team"))
		move := &tidewire.Write{SQL: []string{
			"UPDATE people SET name = 'x' WHERE id = $id RETURNING id, team",
			"UPDATE people SET team = NULL, salary = (SELECT 7001) WHERE id = $id RETURNING id, name, salary",
		}}
		check(w.node.Mutation(tidewire.Mutation{Name: "move", Guard: tidewire.Public, Write: move}))
		w.wantSalary("a value that no query has had", w.post("ann", "move", "", `{"input": {"id": 1}}`), false)
	})
}
