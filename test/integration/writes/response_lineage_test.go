package writes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

const annAndBob = "DELETE FROM people; INSERT INTO people (id, name) VALUES (1, 'x'); INSERT INTO people (id, owner, salary) VALUES (2, 'bob', 9002)"

// wantResult runs a statement on fresh rows, and then gets its stored answer.
func (w *world) wantResult(sql, input string, byUser map[string]string) {
	w.t.Helper()
	name := w.declare(tidewire.Write{SQL: []string{sql}, RowSecurity: w.kind == onPolicies && !strings.Contains(sql, "staff")})
	for user, want := range byUser {
		w.exec(annAndBob)
		for range 2 {
			if got := w.post(user, name, name+user, `{"input": `+input+`}`); !strings.Contains(got, want) {
				w.t.Errorf("%s: %s got %s, want %s", sql, user, got, want)
			}
		}
	}
}

func TestResponsesFollowAColumnThroughSubqueries(t *testing.T) {
	const ofAnn = "UPDATE people SET name = 'y' WHERE id = 1 RETURNING "
	const ofBob = "UPDATE people SET name = 'y' WHERE id = 2 RETURNING "
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("CREATE VIEW staff AS SELECT * FROM people")
		w.serveStaff(ownPayroll)
		statements := []string{
			"WITH u AS (" + ofAnn + "salary) SELECT DISTINCT u.* FROM u, people",
			"WITH u AS (" + ofAnn + "salary) SELECT u.salary FROM u, people GROUP BY 1",
			"WITH u AS (" + ofAnn + "salary) SELECT * FROM u UNION SELECT salary FROM people WHERE id = 1 ORDER BY 1",
			"WITH u AS (INSERT INTO people (id) VALUES (1) ON CONFLICT DO NOTHING RETURNING salary, token) " +
				"SELECT * FROM u UNION ALL SELECT id, '' FROM teams WHERE false UNION ALL SELECT salary, token FROM people WHERE id = 1",
			"WITH RECURSIVE r AS (SELECT id, salary FROM people WHERE id = 2 UNION SELECT p.id, p.salary FROM people p, r) " +
				"DELETE FROM people p USING r WHERE p.id = r.id AND p.id = 1 RETURNING r.salary",
			"WITH id AS (" + ofAnn + "salary) (SELECT * FROM id)",
			"UPDATE staff SET name = 'y' WHERE id = 1 RETURNING salary, token",
			"DELETE FROM people WHERE id = 1 RETURNING coalesce(salary, 0)::float AS salary",
			ofBob + "(SELECT salary FROM people WHERE id = 1)",
			"WITH u AS (" + ofAnn + "salary) SELECT * FROM u",
			"WITH u AS (" + ofAnn + "*) SELECT salary FROM u ORDER BY 1;",
			"WITH u (pay) AS (" + ofAnn + "salary), v AS MATERIALIZED (SELECT x.* FROM u x) SELECT pay salary FROM v",
			"WITH u AS (" + ofAnn + "salary, 2 AS id) SELECT DISTINCT ON (id) salary FROM u WHERE EXISTS (SELECT 1 FROM u)",
			"WITH u AS (" + ofAnn + "salary, id AS who) SELECT salary FROM u WHERE to_json(u) IS NOT NULL",
			"WITH u AS (" + ofBob + "id) SELECT p.salary FROM u JOIN people p ON p.id IS DISTINCT FROM u.id",
			"WITH u AS (" + ofBob + "id) SELECT salary FROM u, LATERAL (SELECT salary FROM people WHERE id < u.id LIMIT 1) l",
			"WITH people AS (" + ofAnn + "salary) SELECT salary FROM people",
			"UPDATE people p SET name = 'y' FROM (SELECT salary FROM people WHERE id = 1 FOR UPDATE) o WHERE p.id = 2 RETURNING o.salary",
			"DELETE FROM people p USING (SELECT b.id, a.salary FROM people a, people b WHERE a.id < b.id) o WHERE o.id = p.id RETURNING o.salary",
		}
		if w.kind == onSQLite {
			statements = []string{
				ofBob + "(SELECT salary FROM people WHERE id = 1) AS salary",
				ofBob + "(SELECT (SELECT salary FROM staff WHERE id = 1)) AS salary",
				"DELETE FROM people WHERE id = 1 RETURNING CAST(salary AS integer) AS salary",
				ofBob + "(SELECT p.salary AS pay FROM people p WHERE p.id < people.id ORDER BY p.salary LIMIT 1) salary",
				ofBob + "(SELECT pay FROM (SELECT salary AS pay FROM people ORDER BY 1)) AS salary",
				"WITH o AS MATERIALIZED (SELECT salary FROM people WHERE id = 1) " + ofBob + "(SELECT salary FROM o) AS salary",
			}
		}
		for _, sql := range statements {
			w.wantResult(sql, "{}", map[string]string{"ann": "[{" + salary + "}]", "bob": "[{}]"})
		}
	})
}

func TestResponsesOmitAColumnOfAnUnknownRowAndKeepThatOfNone(t *testing.T) {
	testenv.Rare(t)
	const renamed = "UPDATE people SET name = 'y' WHERE id = 1 RETURNING "
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		cases := map[string]string{
			"WITH RECURSIVE u AS (" + renamed + "*), r AS (SELECT id, salary FROM u UNION SELECT p.id, r.salary FROM people p, r) " +
				"SELECT * FROM r WHERE id = 2": `[{"id":2}]`,
			"WITH u AS (" + renamed + "name, salary) TABLE u":                                       `[{"name":"y"}]`,
			"WITH u AS (" + renamed + "salary) SELECT salary, to_jsonb(u) - 'salary' AS j FROM u":   `[{"j":{}}]`,
			renamed + "(SELECT to_json(o) FROM (SELECT name, salary FROM people WHERE id = 1) o) j": `[{"j":{"name":"x"}}]`,
			"WITH u AS (" + renamed + "name) SELECT salary FROM u LEFT JOIN people ON id = 9":       `[{"salary":null}]`,
			"WITH u AS (" + renamed + "name) SELECT id, salary FROM u LEFT JOIN people ON id = 9":   `[{"id":null,"salary":null}]`,
		}
		if w.kind == onSQLite {
			cases = map[string]string{
				renamed + "name, (SELECT salary FROM people ORDER BY id, random()) AS salary":                        `[{"name":"y"}]`,
				"UPDATE people SET team = 9 RETURNING (SELECT salary FROM people WHERE team = 9 ORDER BY id DESC) s": `[{},{"s":9002}]`,
				renamed + "(SELECT salary FROM people WHERE id = 9) AS salary":                                       `[{"salary":null}]`,
			}
		}
		for sql, want := range cases {
			w.wantResult(sql, "{}", map[string]string{"bob": want})
		}
	})
}

// The database is the oracle: each statement runs directly, and then as a mutation.
func TestResponsesChangeNothingThatAStatementStores(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.exec("CREATE TABLE log (a text, b text, c text); GRANT ALL ON log TO app_user")
	for rows, forAnn := range map[string]string{
		"SELECT * FROM u":                                                          salary,
		"(SELECT x.* FROM ((SELECT * FROM u)) x)":                                  salary,
		"SELECT b FROM (SELECT u.*, 500 FROM u) v (a, b)":                          salary,
		"SELECT *, -n FROM u, generate_series(1, 2) n ORDER BY 3 LIMIT 1":          salary,
		"SELECT to_json(u) FROM u":                                                 salary,
		"SELECT json_agg(x) FROM (SELECT * FROM u) x":                              salary,
		"SELECT * FROM u UNION SELECT * FROM u":                                    salary,
		"SELECT to_json(x) FROM u x (_row)":                                        salary,
		"SELECT * FROM (SELECT 5) a JOIN u JOIN u q USING (salary) ON true":        "",
		"SELECT (SELECT j FROM teams u, (SELECT to_json(u.*) j) x LIMIT 1) FROM u": salary,
		"SELECT * FROM (SELECT 5 n) a, u JOIN u q USING (salary)":                  salary,
		"TABLE u": salary,
		"SELECT 'x' OPERATOR(pg_catalog.||) u FROM u":       "",
		"SELECT (u).* FROM u":                               "",
		"SELECT u.to_json FROM u":                           "",
		"SELECT to_json(j) FROM (u JOIN teams ON id = 1) j": "",
	} {
		sql := "WITH u AS (DELETE FROM people WHERE id = 1 RETURNING salary), l AS (INSERT INTO log " + rows + ") SELECT salary FROM u"
		w.exec(annAndBob + "; DELETE FROM log; " + sql)
		w.wantResult(sql, "{}", map[string]string{"ann": "[{" + forAnn + "}]", "bob": "[{}]"})
		w.want("SELECT count(*) FROM log GROUP BY a, b, c", "3")
	}
}

func TestResponsesFilterRowsInJSON(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	const own, other = `{"id":1,"name":"x","team":1,"owner":"ann","salary":7001}`, `{"id":1,"name":"x"}`
	for expression, around := range map[string]string{
		"row_to_json(p)": "%s",
		"CASE WHEN id > 0 THEN json_build_object('r', p.*) END":                       `{"r":%s}`,
		"(SELECT to_json(o) FROM (SELECT * FROM people WHERE id = p.id) o)":           "%s",
		"(SELECT coalesce(json_agg(q ORDER BY id), '[]') FROM people q WHERE id = 1)": "[%s]",
	} {
		around = `[{"j":` + around + "}]"
		w.wantResult("DELETE FROM people p WHERE id = 1 RETURNING "+expression+" AS j", "{}",
			map[string]string{"ann": fmt.Sprintf(around, own), "bob": fmt.Sprintf(around, other)})
	}
	// A text has no members to remove. An expression that names its columns is the author's choice.
	w.wantResult("DELETE FROM people p WHERE id = 1 RETURNING p, p::text AS t, salary > 0 AS paid", "{}", map[string]string{"bob": `[{"paid":true}]`})
}

func TestResponsesJudgeEachRowOfAnAggregate(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		const renamed = "UPDATE people SET name = 'y' WHERE id = 1 RETURNING "
		if w.kind == onSQLite {
			w.wantResult(renamed+"(SELECT json_group_array(json_object('id', id, 's', salary)) FROM people) AS j", "{}",
				map[string]string{"ann": `"[{\"id\":1,\"s\":7001},{\"id\":2}]"`})
			return
		}
		w.wantResult(renamed+"(SELECT json_agg(json_build_object('id', id::text, 's', salary) ORDER BY id) FROM people) AS j", "{}",
			map[string]string{"ann": `[{"id":"1","s":7001},{"id":"2"}]`})
		for _, aggregate := range []string{"array_agg(salary)", "jsonb_agg(to_jsonb(d) - 'id' - 'token')", "json_object_agg(id, salary)"} {
			w.wantResult("WITH d AS (DELETE FROM people WHERE id = 1 RETURNING *) SELECT "+aggregate+" FROM d", "{}",
				map[string]string{"ann": `{"result":[{"` + aggregate[:4], "bob": "[{}]"})
			w.wantResult(renamed+"(SELECT "+aggregate+" FROM people d)", "{}", map[string]string{"ann": "[{}]"})
		}
	})
}

func TestResponsesNeedNoGrantOnTheTableOfAView(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.exec("CREATE VIEW names AS SELECT id, name FROM people; GRANT SELECT (name) ON names TO app_user")
	w.wantResult("UPDATE teams SET boss = boss FROM names WHERE name = 'x' AND teams.id = 1 RETURNING name", "{}", map[string]string{"bob": `[{"name":"x"}]`})
}

func TestResponsesOmitWhatTheTakingOfARowErases(t *testing.T) {
	testenv.Rare(t)
	const take = "UPDATE people SET owner = $actor.id, salary = 0 WHERE id = $id"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		writes := []tidewire.Write{
			{SQL: []string{"UPDATE people SET name = 'x' WHERE id = $id RETURNING name, salary", take}},
			{SQL: []string{"DELETE FROM people WHERE id = $id RETURNING *", "INSERT INTO people (id, owner, salary) VALUES ($id, $actor.id, 0)"}},
			{Steps: []tidewire.Step{
				{Name: "was", Entity: "person", Key: object{"id": "$id"}, Update: object{"name": "x"}},
				{Entity: "person", Key: object{"id": "$id"}, Update: object{"owner": "$actor.id", "salary": 0}},
			}},
		}
		if w.kind != onSQLite {
			writes = append(writes, tidewire.Write{SQL: []string{"WITH u AS (" + take + " RETURNING id) SELECT name, salary FROM people JOIN u USING (id)"}})
		}
		for i, def := range writes {
			name := w.declare(def)
			for _, user := range []string{"ann", "bob"} {
				w.exec(annAndBob)
				w.wantSalary(fmt.Sprint(user, i), w.post(user, name, "", `{"input": {"id": 1}}`), user == "ann")
			}
		}
	})
}

func TestResponsesJudgeTheRowsOfAPartition(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.exec(`CREATE TABLE slips (id integer PRIMARY KEY, owner text, amount integer) PARTITION BY RANGE (id);
		CREATE TABLE slips_1 PARTITION OF slips DEFAULT; INSERT INTO slips VALUES (1, 'ann', 5); GRANT ALL ON slips, slips_1 TO app_user`)
	check(w.node.Query(tidewire.Query{Guard: tidewire.Public, Definition: query.Definition{Name: "slips", From: "slips", Visible: "owner = $actor.id"}}))
	w.wantResult("UPDATE slips_1 SET id = id RETURNING amount", "{}", map[string]string{"ann": `[{"amount":5}]`, "bob": "[{}]"})
}

func TestResponsesKeepSuppliedValuesInEachForm(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		cases := map[string]string{
			"INSERT INTO people (id, team) VALUES (3, $n), (4, CAST($n AS integer)) RETURNING team":      `[{"team":5},{"team":5}]`,
			"INSERT INTO people (id, team) SELECT 3, $n FROM people WHERE id = 1 RETURNING team":         `[{"team":5}]`,
			"UPDATE people SET (name, team) = ('y', $n) WHERE id = 2 RETURNING team":                     `[{"team":5}]`,
			"UPDATE people SET owner = CAST('cy' AS text), team = $n WHERE id = 1 RETURNING owner":       `[{"owner":"cy"}]`,
			"INSERT INTO people (id, team) VALUES (3, $n), (4, (SELECT length('fiver'))) RETURNING team": `[{},{}]`,
		}
		if w.kind != onSQLite {
			w.exec("ALTER TABLE people ALTER salary TYPE numeric(8, 2)")
			cases["UPDATE people SET salary = $n WHERE id = 2 RETURNING salary"] = `[{"salary":"5.00"}]`
			cases["UPDATE people SET owner = 'cy'::character varying(9), team = $n WHERE id = 1 RETURNING owner"] = `[{"owner":"cy"}]`
			cases["WITH u AS (UPDATE people SET team = $n WHERE id = 2 RETURNING team) SELECT * FROM u"] = `[{"team":5}]`
		}
		w.serveStaff(payrollWhere("owner = $actor.id AND team = 1"))
		for sql, want := range cases {
			w.wantResult(sql, `{"n": 5}`, map[string]string{"ann": want})
		}
	})
}

func TestResponsesOmitWhatATriggerStoresInALostRow(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		if w.kind == onSQLite {
			w.exec("CREATE TRIGGER pay AFTER UPDATE OF team ON people BEGIN UPDATE people SET salary = 4242 WHERE id = NEW.id; END")
		} else {
			w.exec(`CREATE FUNCTION pay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF NEW.team = 2 THEN NEW.salary := 4242; END IF; RETURN NEW; END';
				CREATE TRIGGER pay BEFORE UPDATE ON people FOR EACH ROW EXECUTE FUNCTION pay()`)
		}
		w.serveStaff(payrollWhere("owner = $actor.id AND team = 1"))
		for _, def := range []tidewire.Write{
			{Entity: "person", Update: object{"team": 2, "salary": 0}},
			{Entity: "person", Update: object{"team": 2, "salary": "$now.s"}},
			{Entity: "person", Increment: object{"team": 1, "salary": 1}},
			{SQL: []string{"UPDATE people SET team = team + 1, salary = salary + 1 WHERE id = $id RETURNING team, salary"}},
		} {
			w.exec(annAndBob)
			got := w.post("ann", w.declare(def), "", `{"input": {"id": 1}}`)
			if strings.Contains(got, `"salary":4242`) || !strings.Contains(got, `"team":2`) {
				t.Errorf("%v %v %v: got %s, want the team without the trigger's salary", def.Update, def.Increment, def.SQL, got)
			}
		}
	})
}

func TestResponsesSurviveTheRenamingOfAnAddedKey(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.exec("CREATE TABLE slips (id integer PRIMARY KEY, owner text, amount integer); INSERT INTO slips VALUES (1, 'ann', 5)")
		if w.kind == onPolicies {
			w.exec("GRANT ALL ON slips TO app_user")
		}
		check(w.node.Query(tidewire.Query{Guard: tidewire.Public, Definition: query.Definition{Name: "slips", From: "slips", Visible: "owner = $actor.id"}}))
		name := w.declare(tidewire.Write{SQL: []string{"UPDATE slips SET amount = amount + 1 RETURNING amount"}})
		w.post("ann", name, "", `{}`)
		w.exec("ALTER TABLE slips RENAME COLUMN id TO number")
		if got := w.post("ann", name, "", `{}`); !strings.Contains(got, `[{"amount":7}]`) {
			t.Errorf("got %s, want the amount 7", got)
		}
	})
}
