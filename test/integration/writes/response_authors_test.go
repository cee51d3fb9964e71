package writes_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// The entity's rule shows Ann her row, but no query has it. She gets the columns that all queries
// show if only fixed filters keep the row out, and never if anything else does.
func TestAuthorsGetTheColumnsOfTheirOwnRows(t *testing.T) {
	t.Parallel()
	const filter = "team = 2"
	inTeams := func(where string, inc query.Include) tidewire.Query {
		q := payrollOfTeams(inc)
		q.Where = where
		return q
	}
	guarded := func(input string) tidewire.Query {
		return guardedPayroll("team = $team AND salary < 0", onlyIf(func(a tidewire.Access) bool { return string(a.Input) == input }))
	}
	app.OnKinds(t, func(t *testing.T, kind app.Kind) {
		w := newWorld(t, string(kind), nil)
		w.createStaff()
		for name, c := range map[string]struct {
			query               tidewire.Query
			rule                string
			hasDirectory, shown bool
		}{
			"filter":                 {query: payrollWhere(filter), shown: true},
			"filter and actor":       {query: payrollWhere(filter + " AND owner = $actor.id"), shown: true},
			"filter with an input":   {query: payrollWhere("name LIKE 'public/' || $rest"), shown: true},
			"filter in a subquery":   {query: payrollWhere("team IN (SELECT id FROM teams WHERE boss = 'bob')"), shown: true},
			"filter of an include":   {query: inTeams("id = $team", query.Include{By: "team", Where: "salary < 0"}), shown: true},
			"filter of a parent":     {query: inTeams("id = 2", query.Include{By: "team"}), shown: true},
			"filter over a junction": {query: inTeams("id = 2", query.Include{Through: "seats (team, person)"}), shown: true},
			"allowing guard":         {query: guarded(`{"team":1}`), shown: true},
			"denying guard":          {query: guarded(`{"team":2}`)},
			"column of some queries": {query: payrollWhere(filter), hasDirectory: true},
			"rule without the actor": {query: payrollWhere(filter), rule: "team > 0"},
			"rule for all users":     {query: payrollWhere(filter), rule: "$actor.id IS NOT NULL"},
			"visible of the query":   {query: tidewire.Query{Definition: query.Definition{Where: filter, Visible: filter}}},
			"filter or actor":        {query: payrollWhere(filter + " OR owner <> $actor.id")},
			"secret":                 {query: payrollWhere(filter + " AND token = $token")},
			"tied input":             {query: payrollWhere("team > $least AND $least IN VISIBLE team")},
			"actor in a parent":      {query: inTeams("id = 2 AND boss <> $actor.id", query.Include{By: "team"})},
			"row without a parent":   {query: inTeams("id = 2", query.Include{By: "salary"})},
		} {
			w.exec("DELETE FROM people")
			w.serveEmpty()
			columns := []string{"id", "name", "team", "owner", "salary"}
			check(w.node.Entity(tidewire.Entity{
				Name: "person", From: "people", Columns: columns, Writable: columns,
				Visible: cmp.Or(c.rule, "owner = $actor.id"), Write: "TRUE",
			}))
			check(w.node.Entity(tidewire.Entity{Name: "team", From: "teams", Visible: "boss = $actor.id"}))
			c.query.Name = "payroll"
			c.query.Entity = cmp.Or(c.query.Entity, "person")
			if c.query.Guard == nil {
				c.query.Guard = tidewire.Public
			}
			check(w.node.Query(c.query))
			if c.hasDirectory {
				directory := query.Definition{Name: "directory", Where: filter, Columns: []string{"name"}}
				check(w.node.Query(tidewire.Query{Entity: "person", Guard: tidewire.Public, Definition: directory}))
			}
			send := func(user string, def tidewire.Write, before string) string {
				return w.post(user, w.declare(def), "", fmt.Sprintf(`{"input": {"id": 1, "name": "x"}%s}`, before))
			}
			bySQL := tidewire.Write{SQL: []string{"UPDATE people SET name = $name WHERE id = $id RETURNING id, name, salary"}}
			for _, got := range []string{
				send("ann", tidewire.Write{Entity: "person", Insert: object{"id": "$id", "name": "$name"}}, ""),
				send("ann", tidewire.Write{Entity: "person", Update: object{"name": "$name"}, Conflict: true}, `, "before": {"name": "x"}`),
				send("ann", bySQL, ""),
			} {
				if !strings.Contains(got, `"id":1`) || strings.Contains(got, salary) != c.shown || c.shown && strings.Contains(got, "CONFLICT") {
					t.Errorf("%s: the author gets %s, want the salary: %v", name, got, c.shown)
				}
			}
			w.wantSalary(name+": a stranger's response", send("bob", bySQL, ""), false)
		}
	})
}
