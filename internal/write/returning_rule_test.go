package write

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var columnsOfPeople = []string{"id", "name", "salary", "Team"}

func TestReturningAllowsOnlyTheWrittenRow(t *testing.T) {
	const (
		update = "UPDATE people SET name = 'x' RETURNING "
		joined = "UPDATE people p SET name = 'x' FROM people boss, teams WHERE boss.id = 1 RETURNING "
		pg     = sqltext.PostgreSQL
		sqlite = sqltext.SQLite
	)
	for _, c := range []struct {
		dialect   sqltext.Dialect
		sql, want string
	}{
		{pg, update + `*, people.*, id, public.people.salary AS people, "Team" t;`, ""},
		{pg, update + `salary * $n, pg_catalog.upper(name), extract(epoch FROM now()), xmax = 0, 'select'`, ""},
		{pg, update + `position('a' IN name), CAST(id AS public.people), now()::timestamp with time zone`, ""},
		{pg, "UPDATE people SET id = (SELECT 1), name = name IS DISTINCT FROM 'x' RETURNING *", ""},
		{pg, "INSERT INTO people SELECT * FROM teams RETURNING *", ""},
		{pg, "WITH next AS (SELECT 1 AS n FOR UPDATE) DELETE FROM ONLY people USING next RETURNING people.*, salary", ""},
		{pg, joined + `p.*, P.salary, CASE WHEN salary > 0 THEN name END AS boss, interval '1 day'`, ""},
		{sqlite, "INSERT OR REPLACE INTO main.[people] VALUES (1) RETURNING *, id IN (1, 2), people.name", ""},

		{pg, update + "id, (SELECT round(salary) FROM people) AS pay", "(SELECT round(salary) FROM people) AS pay, which " + hasSubquery},
		{pg, update + "ARRAY(TABLE teams)", hasSubquery},
		{pg, update + "CAST((SELECT 1) AS int)", hasSubquery},
		{pg, update + "EXISTS (WITH t AS (SELECT 1) VALUES (1))", hasSubquery},
		{sqlite, update + "(select salary from people)", hasSubquery},
		{sqlite, update + "(WITH t AS (SELECT salary FROM people) VALUES (1))", hasSubquery},
		{sqlite, update + "id NOT IN teams", hasSubquery},
		{pg, update + "people", hasWholeRow},
		{pg, update + "to_jsonb(People) - 'salary'", hasWholeRow},
		{pg, update + "row(people.*)::text", hasWholeRow},
		{pg, update + "people.to_jsonb", hasWholeRow},
		{pg, update + "(people).salary", hasWholeRow},
		{pg, update + "to_jsonb(old)", hasWholeRow},
		{pg, update + `U&"peopl\0065"`, "Unicode escapes"},
		{pg, update + "old.salary", readsOtherTable},
		{pg, update + "WITH (OLD AS o) o", readsOtherTable},
		{pg, joined + "*", "other tables"},
		{pg, joined + "p.id, boss.salary", "boss.salary, which " + readsOtherTable},
		{pg, joined + `"P".salary`, readsOtherTable},
		{pg, joined + "round(budget)", readsOtherTable},
		{pg, joined + "to_jsonb(boss)", readsOtherTable},
		{pg, "UPDATE people SET name = people.as FROM teams RETURNING *", "other tables"},
		{pg, "UPDATE people SET name = people.distinct FROM teams RETURNING *", "other tables"},
		{pg, "UPDATE people SET name = people.as RETURNING (SELECT 1)", hasSubquery},
		{pg, "INSERT INTO people SELECT 1 case RETURNING (SELECT 1) end", hasSubquery},
		{pg, "DELETE FROM people USING other.people RETURNING other.people.salary", readsOtherTable},
		{pg, "MERGE INTO people USING teams ON true WHEN MATCHED THEN DELETE RETURNING *", "other tables"},
		{pg, "WITH gone AS (DELETE FROM people RETURNING *) SELECT * FROM gone", "WITH clause"},
		{pg, "WITH update AS (DELETE FROM people RETURNING *) SELECT * FROM update", "WITH clause"},
		{pg, "(WITH gone AS (DELETE FROM people RETURNING *) TABLE gone)", "WITH clause"},
	} {
		got := outlineOf(c.sql, c.dialect).unfilterable(columnsOfPeople)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.sql, got, c.want)
		}
	}
}

func TestOutlineTellsWhatAClientKnowsOfAColumn(t *testing.T) {
	for _, c := range []struct {
		sql, params string
		follows     bool
	}{
		{"UPDATE people SET salary = $n::int", "n", true},
		{"UPDATE people p SET (name, salary) = ('x', coalesce(p.salary, 0) + $n)", "", true},
		{"UPDATE people SET salary = salary + $actor.bonus", "", false},
		{"UPDATE people SET salary = id", "", false},
		{"UPDATE people SET salary[1] = $n", "", false},
		{"UPDATE people SET (salary, name) = (SELECT $n, 'x')", "", false},
		{"UPDATE people SET name = $n", "", false},
		{"INSERT INTO people VALUES (1, 'x', $a, 1), (2, 'y', $b, 1)", "a b", false},
		{"INSERT INTO people (id, salary) SELECT id, $n FROM teams", "n", false},
		{"INSERT INTO people (id, salary) SELECT 1, $n UNION SELECT 2, 5", "", false},
		{"INSERT INTO people (salary) VALUES ($n) ON CONFLICT (id) DO UPDATE SET salary = excluded.salary", "n", false},
		{"INSERT INTO people (salary) VALUES ($n) ON CONFLICT (id) DO UPDATE SET name = 'x'", "", false},
		{"DELETE FROM people WHERE salary = $n", "", false},
	} {
		o := outlineOf(c.sql+" RETURNING salary", sqltext.PostgreSQL)
		params, follows := o.storedParams("salary", columnsOfPeople), o.followsFromOld("salary")
		if !slices.Equal(params, strings.Fields(c.params)) || follows != c.follows {
			t.Errorf("%s stores %v and follows from the old value: %t, want [%s] and %t", c.sql, params, follows, c.params, c.follows)
		}
	}
}
