package writes_test

import (
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestResponsesJudgeARowWhoseKeyIsNotReturned(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		statements := []string{
			"UPDATE people SET name = 'x' RETURNING salary",
			`update "people" set name = 'returning' /* returning */ returning(salary); `,
			"UPDATE people SET name = 'x' RETURNING people.salary -- the pay",
			"UPDATE people AS p SET name = boss FROM teams WHERE teams.id = team RETURNING salary",
			"INSERT INTO people (id) SELECT id FROM people WHERE true ON CONFLICT (id) DO UPDATE SET name = 'x' RETURNING salary",
			"WITH chosen AS (SELECT id FROM people) DELETE FROM people WHERE id IN (SELECT id FROM chosen) RETURNING salary",
		}
		if w.kind != onSQLite {
			statements = append(statements,
				"UPDATE people SET name = 'x' RETURNING CAST(salary AS integer)",
				`UPDATE ONLY public.people "P" SET name = 'x' RETURNING "P".salary`,
				"UPDATE people p SET name = 'x' FROM teams t JOIN people q ON q.team = t.id WHERE q.id = p.id RETURNING p.salary")
		}
		for _, sql := range statements {
			name := w.declare(tidewire.Write{SQL: []string{sql}, RowSecurity: w.kind == onPolicies && !strings.Contains(sql, "teams")})
			for user, want := range map[string]string{"ann": "[{" + salary + "}]", "bob": "[{}]"} {
				w.exec("DELETE FROM people; INSERT INTO people (id) VALUES (1)")
				if got := w.post(user, name, "", `{}`); !strings.Contains(got, want) {
					t.Errorf("%s: %s got %s, want %s", sql, user, got, want)
				}
			}
		}
	})
}

func TestResponsesNeedNoGrantOnAKeyThatIsNotReturned(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	name := w.declare(tidewire.Write{SQL: []string{"UPDATE people SET name = $name RETURNING name, salary"}, RowSecurity: true})
	w.post("ann", name, "", `{"input": {"name": "first"}}`)
	w.exec("REVOKE SELECT ON people FROM app_user; GRANT SELECT (name, salary) ON people TO app_user")
	w.post("ann", name, "", `{"input": {"name": "second"}}`)
	w.want("SELECT name FROM people", "'second'")
}

func TestResponsesKeepWhatFollowsFromAStatement(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(payrollWhere("owner = $actor.id AND salary = 7001"))
		cases := map[string]string{
			// Her row leaves the query.
			"UPDATE people SET salary = salary + $n WHERE id = 1 RETURNING salary":                                            `[{"salary":16003}]`,
			"UPDATE people SET salary = coalesce(-salary, $n), team = 2 WHERE id = 1 RETURNING id, salary, team":              `[{"id":1,"salary":-7001,"team":2}]`,
			"UPDATE people SET salary = length(token) + $n WHERE id = 1 RETURNING salary":                                     `[{}]`,
			"UPDATE people SET salary = (SELECT max(salary) FROM people) + $n WHERE id = 1 RETURNING salary":                  `[{}]`,
			"UPDATE people SET salary = b.salary + $n FROM people b WHERE people.id = 1 AND b.id = 2 RETURNING people.salary": `[{}]`,
			// The row was never hers, and her input is a right guess.
			"UPDATE people SET salary = salary + $n WHERE id = 2 RETURNING salary":                                                    `[{}]`,
			"UPDATE people SET salary = $n WHERE id = 2 RETURNING salary, owner":                                                      `[{"salary":9002}]`,
			"UPDATE people SET team = $n WHERE id = 2 RETURNING salary":                                                               `[{}]`,
			"INSERT INTO people (id, salary) VALUES (abs(3), $n) RETURNING salary, team":                                              `[{"salary":9002}]`,
			"INSERT INTO people VALUES (3, 'x', 1, $actor.id, $n, '') RETURNING salary, owner":                                        `[{"owner":"ann","salary":9002}]`,
			"INSERT INTO people (id, salary) VALUES (2, $n) ON CONFLICT (id) DO UPDATE SET salary = excluded.salary RETURNING salary": `[{"salary":9002}]`,
			"INSERT INTO people (id, salary) VALUES (2, $n) ON CONFLICT (id) DO UPDATE SET name = 'x' RETURNING salary":               `[{}]`,
		}
		if w.kind != onSQLite {
			cases["UPDATE people p SET salary = $n FROM people was WHERE p.id = 2 AND was.id = 2 RETURNING p.salary"] = `[{"salary":9002}]`
			cases[`WITH own AS (UPDATE people SET name = 'y' WHERE id = 1 RETURNING salary)
				UPDATE people SET team = $n FROM own WHERE id = 2 RETURNING people.salary, team`] = `[{"team":9002}]`
		}
		for sql, want := range cases {
			w.exec(annAndBob)
			name := w.declare(tidewire.Write{SQL: []string{sql}})
			for range 2 { // The second answer is the stored one.
				if got := w.post("ann", name, name, `{"input": {"n": 9002}}`); !strings.Contains(got, want) {
					t.Errorf("%s: got %s, want %s", sql, got, want)
				}
			}
		}
	})
}
