package writes_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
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
				"UPDATE people SET name = 'x' FROM (SELECT id, salary FROM people FOR UPDATE) was WHERE was.id = people.id RETURNING was.salary",
				`UPDATE ONLY public.people "P" SET name = 'x' RETURNING "P".salary`,
				"UPDATE people SET name = 'x' FROM people old WHERE old.id = people.id RETURNING old.salary",
				"UPDATE people p SET name = 'x' FROM teams t JOIN people q ON q.team = t.id WHERE q.id = p.id RETURNING q.salary")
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

// SQLite describes a scalar subquery as the column that it selects.
func TestResponsesTakeNoKeyFromASubquery(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("INSERT INTO people (id, owner) VALUES (2, 'bob'); CREATE TABLE offices (code integer PRIMARY KEY, name text)")
		w.serveStaff(ownPayroll)
		check(w.node.Entity(tidewire.Entity{Name: "office", From: "offices"}))
		for _, subquery := range []string{"SELECT name FROM offices WHERE code = team", "SELECT id FROM people WHERE id = 2"} {
			sql := "UPDATE people SET name = 'x' WHERE id = 1 RETURNING name, salary, (" + subquery + ") AS other"
			name := w.declare(tidewire.Write{SQL: []string{sql}})
			for _, user := range []string{"ann", "bob"} {
				w.wantSalary(user+": "+subquery, w.post(user, name, "", `{}`), user == "ann")
			}
		}
	})
}
