package writes_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// wantOnlyForAnn expects a text in Ann's response, and Ann's salary in none of Bob's.
func (w *world) wantOnlyForAnn(sql, want string) {
	w.t.Helper()
	w.wantResult(sql, "{}", map[string]string{"ann": want})
	w.exec(annAndBob)
	got := w.post("bob", w.declare(tidewire.Write{SQL: []string{sql}}), "", "{}")
	if result, _, _ := strings.Cut(got, `"now":`); !strings.Contains(result, `"result":`) || strings.Contains(result, "7001") {
		w.t.Errorf("%s: bob got %s, want a result without Ann's salary", sql, got)
	}
}

func payrollOnPostgres(t *testing.T) *world {
	t.Helper()
	w := newWorld(t, onPolicies, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	return w
}

// Most of these objects get the id of Bob's row, which must not make Ann's salary his.
func TestResponsesDoNotTrustAReplacedKeyInJSON(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	const deleted = "WITH d AS (DELETE FROM people WHERE id = 1 RETURNING id, salary) SELECT "
	for _, object := range []string{
		`to_jsonb(d) || '{"id": 2}'`,
		"to_jsonb(d) || jsonb_build_object('id', 2)",
		"to_jsonb(d) || '{}' || jsonb_build_object(lower('ID'), 2)",
		"to_jsonb(d) || extra",
		"jsonb_build_object('id', id, 'salary', salary, 'id', 2)",
		"jsonb_set(to_jsonb(d), '{id}', '2')",
		"to_jsonb(d) - '{id,x}'::text[]",
		"to_jsonb(d) - ARRAY['x', 'id']",
		"to_jsonb(d) - lower('ID')",
		"to_jsonb(d) #- '{id}'",
		"to_jsonb(d) - 'salary'::char",
		"(to_jsonb(d) || '[]') - 'salary'",
		"CASE WHEN id = 9 THEN to_jsonb(d) ELSE jsonb_set(to_jsonb(d), '{id}', '2') END",
	} {
		w.wantOnlyForAnn(deleted+"jsonb_agg("+object+`) FROM d, (SELECT '{"id": 2}'::jsonb AS extra) e`, salary)
	}
	w.wantResult(deleted+"jsonb_agg(x) j FROM (SELECT d.*, 2 AS id FROM d) x", "{}", map[string]string{"bob": `[{"j":[{"id":2}]}]`})
	for _, extra := range []string{`'{"n": 0}'::jsonb`, "jsonb_build_object('n', 0)"} {
		w.wantResult(deleted+"jsonb_agg(to_jsonb(d) || "+extra+") j FROM d", "{}", map[string]string{"bob": `[{"j":[{"n":0,"id":1}]}]`})
	}
}

func TestResponsesFindKeysInTheFormsThatQueryBuildersWrite(t *testing.T) {
	t.Parallel()
	w := payrollOnPostgres(t)
	const renamed = "UPDATE people SET name = 'y' WHERE id = 1 RETURNING "
	const keyless, whole = "WITH u AS (" + renamed + "salary) SELECT ", "WITH u AS (" + renamed + "*) SELECT "
	for _, c := range [][2]string{
		{keyless + "to_jsonb(u.*) j FROM u", `[{"j":{"salary":7001}}]`},
		{keyless + "json_build_object('r', u) j FROM u, teams WHERE id = 1", `[{"j":{"r":{"salary":7001}}}]`},
		{keyless + "count(u)::int n, array_to_json(array_agg(u)) j FROM u", `[{"j":[{"salary":7001}],"n":1}]`},
		{keyless + "json_agg(u ORDER BY n) j FROM (VALUES (1), (2)) v (n) LEFT JOIN u ON n = 1", `[{"j":[{"salary":7001},null]}]`},
		{keyless + "row_to_json((SELECT e FROM (SELECT salary) e)) j FROM u", `[{"j":{"salary":7001}}]`},
		{keyless + "salary, length(to_json(u)::text) n FROM u", `[{"n":15,"salary":7001}]`},
		{keyless + "jsonb_agg(u) j FROM u UNION ALL SELECT '[]'::jsonb FROM teams GROUP BY 1", `[{"j":[{"salary":7001}]},{"j":[]}]`},
		{keyless + "(SELECT salary FROM people WHERE id = 1 AND to_jsonb(u) - 'salary' = '{}') n, salary FROM u", `[{"n":7001,"salary":7001}]`},
		{whole + "jsonb_set(jsonb_agg(u) -> 0, '{id}', '2') FROM (SELECT id, salary FROM u) u", salary},
		{renamed + "(SELECT jsonb_agg(p) || '[]' FROM people p)", salary},
		{keyless + "array_remove(array_agg(salary), NULL) j FROM u", `[{"j":[7001]}]`},
		{"WITH u AS (" + renamed + "salary, id + 1) SELECT * FROM u", `[{"?column?":2,"salary":7001}]`},
		{"WITH u AS (" + renamed + "salary, to_jsonb(id) IS NULL) SELECT to_json(u) FROM u", `{"salary":7001,"?column?":false}`},
		{"WITH u AS (" + renamed + "salary, team) SELECT * FROM u JOIN (SELECT 1 AS team) t USING (team)", `[{"salary":7001,"team":1}]`},
		{whole + "salary FROM (SELECT * FROM u UNION SELECT * FROM people WHERE id = 9) a", `[{"salary":7001}]`},
		{whole + "json_agg(a) j FROM (SELECT id, salary FROM u UNION ALL SELECT 0, 5) a", `[{"id":1,"salary":7001},{"id":0,"salary":5}]`},
		{whole + "jsonb_object_agg(id, to_jsonb(u) - ARRAY['token', 'team']) FROM u", salary},
		{whole + "jsonb_set(to_jsonb(u), '{token}', 'null') FROM u", `"token":null,` + salary},
		{renamed + "(SELECT json_agg(a) FROM (SELECT t.*, p.salary FROM teams t, people p WHERE p.id = 1) a)", salary + "}"},
		{renamed + "(SELECT salary::numeric(9, 1) FROM people WHERE concat(id) = substring('12' FOR 1)) s", `[{"s":"7001.0"}]`},
	} {
		w.wantOnlyForAnn(c[0], c[1])
	}
}

func TestResponsesKeepADefaultObject(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		object := "json_build_object('s', salary)"
		if w.kind == onSQLite {
			object = "json_object('s', salary)"
		}
		for id, want := range map[string]string{"1": ":7001}", "9": "unpaid"} {
			found := "(SELECT " + object + " FROM people WHERE id = " + id + " LIMIT 1)"
			w.wantOnlyForAnn("UPDATE people SET name = 'y' WHERE id = 2 RETURNING coalesce("+found+`, '{"s": "unpaid"}') AS j`, want)
		}
	})
}

func TestResponsesFailNoWriteByASubqueryThatItWouldNotRun(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		failing := "(SELECT json_build_object('s', salary) FROM people p WHERE p.id = people.name::integer)"
		if w.kind == onSQLite {
			failing = "(SELECT json_object('s', salary) FROM people p WHERE p.id = json_extract(people.name, '$'))"
		}
		sql := "UPDATE people SET name = 'y' WHERE id = 1 RETURNING id, salary, CASE WHEN name <> 'y' THEN " + failing + " END AS j"
		w.wantOnlyForAnn(sql, `[{"id":1,"j":null,"salary":7001}]`)
		w.wantResult(strings.Replace(sql, "<>", "=", 1), "{}", map[string]string{"ann": `"reason":"VALUE"`})
	})
}

func TestResponsesRepeatNoVolatileFunctionAndStoreANewColumn(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := payrollOnPostgres(t)
	w.exec(annAndBob + `; CREATE TABLE log (entry jsonb);
		CREATE FUNCTION "Keep"(jsonb) RETURNS boolean LANGUAGE sql AS 'INSERT INTO log VALUES ($1) RETURNING true'`)
	const joined = "WITH u AS (UPDATE teams t SET boss = boss FROM people p WHERE t.id = 1 AND p.id = 1 RETURNING t.*, p.salary) "
	var names []string
	for _, sql := range []string{
		joined + `SELECT salary, "Keep"(to_jsonb(u)) FROM u`,
		joined + ", l AS (INSERT INTO log VALUES ((SELECT to_jsonb(u) FROM u))) SELECT salary FROM u",
		`UPDATE teams t SET boss = boss WHERE id = 1 RETURNING (SELECT salary FROM people WHERE id = 1 AND (SELECT "Keep"(to_jsonb(t))))`,
	} {
		name := w.declare(tidewire.Write{SQL: []string{sql}})
		w.post("ann", name, "", "{}")
		names = append(names, name)
	}
	w.exec("ALTER TABLE teams ADD motto text DEFAULT 'new'")
	for _, name := range names {
		w.post("ann", name, "", "{}")
	}
	w.want("SELECT count(*) || '/' || count(entry ->> 'motto') FROM log", "'6/3'")
}
