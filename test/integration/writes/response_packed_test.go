package writes_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/live/query"
)

const renameAnn = "UPDATE people SET name = 'y' WHERE id = 1 RETURNING "

func TestResponsesFindTheRowsOfListsWithoutKeys(t *testing.T) {
	const ofAnn = " FROM people p WHERE p.id = 1)"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("CREATE VIEW staff AS SELECT * FROM people")
		w.serveStaff(ownPayroll)
		values := []string{
			"ARRAY(SELECT salary" + ofAnn,
			"ARRAY(SELECT salary FROM people ORDER BY id LIMIT 1)",
			"(SELECT json_agg(salary) FILTER (WHERE id = 1) FROM people)",
			"(SELECT json_agg(salary) OVER (PARTITION BY id) FROM people ORDER BY id LIMIT 1)",
			"(SELECT json_agg((SELECT json_agg(salary)" + ofAnn + ") FROM seats)",
			"(SELECT json_agg(json_build_array(person, people.salary)) FROM seats)",
			"(SELECT salary FROM staff WHERE id = 1)",
			"(SELECT json_agg(ALL salary) FROM earlier)",
			"(SELECT jsonb_agg(DISTINCT (salary, 1)) FROM earlier)",
			"(SELECT json_agg(items) FILTER (WHERE items IS NOT NULL) items FROM earlier items)",
			"(SELECT array_agg(DISTINCT salary) FROM earlier, generate_series(1, 10001))",
			"CASE id WHEN 9 THEN (SELECT to_jsonb(p) FROM people p WHERE 1 / (p.id - 1) = 1) ELSE (SELECT to_jsonb(p)" + ofAnn + " END",
			"coalesce(to_jsonb(people) - 'id', (SELECT to_jsonb(p) FROM people p WHERE 1 / (p.id - 1) = 1))",
		}
		if w.kind == onSQLite {
			values = []string{
				"(SELECT json_group_array(json_array(id, salary))" + ofAnn,
				"(SELECT json_group_array(salary) FILTER (WHERE id = 1) FROM people)",
				"(SELECT json_group_array(salary) FROM (SELECT salary FROM people ORDER BY id LIMIT 1))",
				"(SELECT json_group_array((SELECT json_group_array(salary)" + ofAnn + ") FROM seats)",
				"(SELECT json_group_object(id, salary)" + ofAnn,
				"(SELECT group_concat(salary) FROM earlier)",
				"(SELECT json_group_array(salary) FROM (SELECT DISTINCT salary FROM earlier, seats))",
				"(SELECT json_group_array(salary) FROM (SELECT salary FROM earlier UNION SELECT 7001 WHERE 0 ORDER BY 1 LIMIT 5))",
				"json_patch(json_object('s', salary), '{}')",
			}
		}
		for _, value := range values {
			w.wantOnlyForAnn("WITH earlier AS (SELECT salary"+ofAnn+" "+renameAnn+value+" AS j", "7001")
		}
	})
}

func TestResponsesOmitAnExpressionOfAnUnknownRow(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		for _, value := range []string{
			"CAST((SELECT salary FROM people WHERE id = 1 ORDER BY random()) AS bigint)",
			"coalesce((SELECT salary FROM people WHERE id = 1 EXCEPT SELECT 0), 0)",
			"(SELECT salary FROM teams people WHERE people.id = 2)",
		} {
			w.wantResult(renameAnn+value+" AS j", "{}", map[string]string{"bob": `"result":[{}]`})
		}
	})
}

func TestResponsesJudgeARowThatAFunctionRearranges(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	const shown = "(to_jsonb(people) - 'token')"
	for _, value := range []string{
		"jsonb_path_query_first(" + shown + ", '$')",
		"format('%s', " + shown + ")",
		"(SELECT jsonb_agg(x) FROM jsonb_array_elements(jsonb_build_array(" + shown + ")) x)",
		shown + "::text || ' v' || id + 1",
		"(SELECT jsonb_build_array(1, p::text) FROM (SELECT id, salary) p)",
		"jsonb_build_object(salary, 0)",
		"(to_jsonb(people) #- '{token}')::text",
		"(to_jsonb(people) || jsonb_build_object('token', '***'))::text",
		"('[]' || to_jsonb(people)) - 'salary'",
		"(SELECT key FROM json_each(json_build_object(" + shown + "::text, 1)))",
		"(SELECT json_agg(e) FROM jsonb_each((SELECT jsonb_object_agg(id, salary) FROM people WHERE id = 1)) e)",
		"ARRAY[" + shown + "]",
		"(VALUES (" + shown + "))",
		"(SELECT jsonb_object_agg(key, value) FROM jsonb_each(" + shown + "))",
		`('{"r":' || ` + shown + "::text || '}')::jsonb",
		"jsonb_build_object('r', to_jsonb(people)) #> '{r}'",
		"jsonb_build_object('r', to_jsonb(people)) || '{}' -> 'r'",
		"to_jsonb(people) ->> 'salary'",
		"(SELECT jsonb_agg(CASE WHEN id = 9 THEN to_jsonb(p) ELSE jsonb_build_object('id', 2, 'salary', salary) END) FROM people p WHERE id = 1)",
	} {
		w.wantOnlyForAnn(renameAnn+value+" AS j", "7001")
	}
	w.wantResult(renameAnn+"jsonb_path_query_first(to_jsonb(people), '$')", "{}", map[string]string{"ann": `"result":[{}]`})
}

func TestResponsesKeepWhatIsComputedFromAWholeRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	w.exec("CREATE FUNCTION initial(p people) RETURNS text LANGUAGE sql AS 'SELECT upper(p.name)'")
	for value, want := range map[string]string{
		"initial(people)":                                   `"Y"`,
		"left(md5(people::text), 0)":                        `""`,
		"num_nulls(people)":                                 "0",
		"to_jsonb(people) ?| ARRAY['name']":                 "true",
		"to_jsonb(people) ->> 'name'":                       `"y"`,
		"CASE WHEN people IS NULL THEN 'a' ELSE 'b' END":    `"b"`,
		"(SELECT min(key) FROM json_each(to_json(people)))": `"id"`,
	} {
		w.wantResult(renameAnn+value+" AS j", "{}", map[string]string{"bob": `[{"j":` + want + "}]"})
	}
}

func TestResponsesTellCompositeKeysApartInAList(t *testing.T) {
	testenv.Rare(t)
	const inTeam = "x IN (SELECT id FROM teams)"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec(`CREATE TABLE cells (x integer NOT NULL, y text NOT NULL, n integer, PRIMARY KEY (x, y));
			INSERT INTO cells VALUES (1, 'a', 1), (1, '<', -2), (2, 'a', -3), (2, '<', 4), (3, '<', 5)`)
		w.serveStaff(ownPayroll)
		check(w.node.Entity(tidewire.Entity{Name: "cell", From: "cells", Visible: "n > 0"}))
		check(w.node.Query(tidewire.Query{Entity: "cell", Guard: tidewire.Public, Definition: query.Definition{Name: "cells", Where: inTeam}}))
		got := w.post("ann", w.declare(tidewire.Write{SQL: []string{"UPDATE cells SET n = n RETURNING n"}}), "", "{}")
		if want := `[{"n":1},{},{},{"n":4},{}]`; !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestResponsesCountDistinctRowsAsTheStatementDoes(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	const owners = "(SELECT owner, count(*) n FROM (SELECT DISTINCT owner FROM people))"
	name := w.declare(tidewire.Write{SQL: []string{renameAnn + "(SELECT json_group_array(owner) FROM " + owners + " WHERE n = 1) j"}})
	w.exec("INSERT INTO people (id) VALUES (2)")
	for user, want := range map[string]string{"ann": `[{"j":"[\"ann\"]"}]`, "bob": "[{}]"} {
		if got := w.post(user, name, "", "{}"); !strings.Contains(got, want) {
			t.Errorf("%s got %s, want %s", user, got, want)
		}
	}
}

func TestResponsesKeepARandomObjectThatHasItsKey(t *testing.T) {
	testenv.Rare(t)
	const chosen = "(SELECT json_build_object('id', id, 'salary', salary) FROM people ORDER BY id, random() LIMIT 1)"
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.wantOnlyForAnn(w.spelled(renameAnn+chosen), "7001")
	})
}

// SQLite runs these subqueries for each row, only because their lists mention it.
func TestResponsesFindTheKeysOfAListForEachWrittenRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onSQLite, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	for _, list := range []string{"salary", "DISTINCT salary"} {
		w.exec(annAndBob + "; DELETE FROM seats")
		sql := "INSERT INTO seats VALUES (1, 2), (1, 1) RETURNING (SELECT json_array(seats.person, json_group_array(" + list + ")) " +
			"FROM people WHERE id IN (SELECT person FROM seats s)) AS j"
		got := w.post("bob", w.declare(tidewire.Write{SQL: []string{sql}}), "", "{}")
		if want := `[{"j":"[2,[9002]]"},{}]`; !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", list, got, want)
		}
	}
}

func TestResponsesOmitASubqueryWhoseCopyWouldFindOtherNames(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	const listed = "jsonb_each((SELECT jsonb_build_object('s', salary) FROM people WHERE owner = boss)) e"
	for _, value := range []string{
		"(SELECT e.value FROM " + listed + ", teams t WHERE t.id = 2)",
		"(SELECT (SELECT e.value FROM teams t WHERE t.id = 2) FROM " + listed + ")",
		"(SELECT e.value FROM " + listed + " (boss))",
	} {
		w.wantResult("UPDATE teams SET boss = boss WHERE id = 1 RETURNING "+value, "{}", map[string]string{"bob": `"result":[{}]`})
	}
}

func TestResponsesKeepTheShownMembersOfADifference(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	for _, sql := range []string{
		renameAnn + "(SELECT jsonb_object_agg(key, value) FROM jsonb_each(to_jsonb(people)) WHERE key IN ('salary', 'token')) AS j",
		"WITH u AS (" + renameAnn + "*) SELECT jsonb_object_agg(n.key, n.value) AS j FROM u, people p, jsonb_each(to_jsonb(u)) n " +
			"WHERE p.id = 2 AND n.key IN ('salary', 'team') AND to_jsonb(p) -> n.key <> n.value",
	} {
		w.wantOnlyForAnn(sql, `[{"j":{"salary":7001}}]`)
	}
	// This object has Bob's id and Ann's salary.
	const mixed = "(SELECT jsonb_object_agg(key, value) FROM people p, jsonb_each(to_jsonb(p)) WHERE (key = 'id') = (p.id = 2))"
	w.wantResult(renameAnn+mixed+" AS j", "{}", map[string]string{"bob": `"result":[{}]`})
	const swapped = "(SELECT jsonb_object_agg(a.key, b.value) FROM jsonb_each(to_jsonb(people)) a, jsonb_each(to_jsonb(people)) b " +
		"WHERE a.key = 'name' AND b.key = 'token')"
	w.wantResult(renameAnn+swapped+" AS j", "{}", map[string]string{"ann": `"result":[{}]`})
}

func TestResponsesKeepAJoinedColumnThatAnAuditStores(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.exec(`CREATE TABLE audits (entry jsonb CHECK (entry = '{"id": 2, "boss": "bob", "salary": 7001}'))`)
	w.wantOnlyForAnn("WITH u AS (UPDATE teams t SET boss = boss FROM people p WHERE t.id = 2 AND p.id = 1 RETURNING t.*, p.salary), "+
		"a AS (INSERT INTO audits SELECT to_jsonb(u) FROM u) SELECT salary FROM u", "7001")
}

func TestResponsesJudgeEachDistinctListByItsOwnRows(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.exec(annAndBob)
		for _, salaries := range []string{"json_agg(salary)", "json_agg(DISTINCT salary)"} {
			sql := w.spelled(renameAnn + "(SELECT json_build_object('t', json_agg(DISTINCT team), 's', " + salaries + ") FROM people) AS j")
			w.wantResult(sql, "{}", map[string]string{"ann": `"result":[{}]`, "bob": `"result":[{}]`})
		}
	})
}

// spelled gives PostgreSQL's JSON functions their names in the world's database.
func (w *world) spelled(sql string) string {
	if w.kind != onSQLite {
		return sql
	}
	return strings.NewReplacer("json_agg", "json_group_array", "json_build_object", "json_object").Replace(sql)
}
