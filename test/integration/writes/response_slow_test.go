package writes_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// setDeadline affects the whole process, so its tests are not parallel.
func setDeadline(t *testing.T, d *timing.Deadline, to time.Duration) {
	t.Cleanup(d.Extend(to - d.Duration()))
}

func TestResponsesAreTheSameIfTheyAreJudgedAfterTheCommit(t *testing.T) {
	for _, kind := range []string{onSQLite, onPostgres, onPolicies} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t, kind, nil)
			w.createStaff()
			setDeadline(t, timing.NewRows, 0)
			for i, payroll := range []tidewire.Query{ownPayroll, teamPayroll, payrollOfTeams(query.Include{By: "team"})} {
				w.serveStaff(payroll)
				for _, user := range []string{"ann", "bob"} {
					for _, r := range staffRequests {
						key, what := rand.Text(), fmt.Sprint("query ", i, ": ", user, ": ", r)
						w.wantSalary(what, w.post(user, r.mutation, key, r.body), user == "ann")
						if r.stored {
							w.wantSalary(what+" again", w.post(user, r.mutation, key, r.body), user == "ann")
						}
					}
				}
			}
			for _, user := range []string{"ann", "bob"} {
				w.wantConflict(user+"'s guess", w.post(user, "update", "", rightGuess), user == "bob")
			}
			both := w.declare(tidewire.Write{SQL: []string{
				"INSERT INTO people (id) VALUES (9) RETURNING id, name, salary",
				"UPDATE teams SET boss = boss WHERE id = 1 RETURNING id, boss AS salary",
			}})
			w.wantSalary("one name in two statements", w.post("ann", both, "", `{}`), true)
		})
	}
}

func TestResponsesHoldNoLockWhileAnotherTableIsLocked(t *testing.T) {
	testenv.Rare(t)
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(payrollWhere("team IN VISIBLE team"))
	w.post("ann", "update", "", `{"input": {"id": 1, "name": "x"}}`) // This reads the catalog.
	setDeadline(t, timing.NewRows, 50*time.Millisecond)
	migration := must(w.sql.SQL.Begin())
	t.Cleanup(func() { _ = migration.Rollback() })
	must(migration.Exec("LOCK teams"))

	response := make(chan string, 1)
	go func() { response <- w.post("ann", "update", "", `{"input": {"id": 1, "name": "new"}}`) }()
	testenv.Eventually(t, "the write commits", func() bool { return w.rows("SELECT name FROM people")[0] == "'new'" })
	check(migration.Rollback())
	w.wantSalary("after the migration", <-response, true)
}

func TestGuessesAreJudgedByWhatTheHolderOfALockCommits(t *testing.T) {
	testenv.Rare(t)
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(payrollWhere("team IN VISIBLE team"))
	w.post("ann", "update", "", rightGuess) // This reads the catalog.
	setDeadline(t, timing.NewRows, 0)
	for _, boss := range []string{"bob", "ann"} {
		migration := must(w.sql.SQL.Begin())
		t.Cleanup(func() { _ = migration.Rollback() })
		must(migration.Exec("LOCK teams; UPDATE teams SET boss = '" + boss + "'"))
		response := make(chan string, 1)
		go func() { response <- w.post("ann", "update", "", rightGuess) }()
		w.waitsForLock()
		w.exec("SELECT FROM people FOR UPDATE") // This would never return if the write kept its lock.
		check(migration.Commit())
		w.wantConflict("under "+boss, <-response, boss != "ann")
	}
}

func TestResponsesOmitAQueryThatNeverAnswers(t *testing.T) {
	testenv.Rare(t)
	for _, kind := range []string{onSQLite, onPostgres} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t, kind, nil)
			w.createStaff()
			w.serveStaff(payrollWhere("id IN SET endless"))
			const endless = "WITH RECURSIVE n(i) AS (SELECT id FROM teams UNION ALL SELECT i FROM n) SELECT i FROM n WHERE i < 0"
			check(w.node.Set(query.Set{Name: "endless", SQL: endless, Unfiltered: true}))
			must(w.node.CompiledQuery(t.Context(), "payroll"))
			setDeadline(t, timing.NewRows, 50*time.Millisecond)
			setDeadline(t, timing.UnlockedRows, 50*time.Millisecond)
			raise := w.declare(tidewire.Write{Entity: "person", Increment: object{"salary": 1}})
			if got := w.post("ann", raise, "", `{"input": {"id": 1}}`); !strings.Contains(got, `"name":`) || strings.Contains(got, "salary") {
				t.Errorf("got %s, want a row without its salary", got)
			}
			w.want("SELECT salary FROM people", "7002")
		})
	}
}
