package writes_test

import (
	"context"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Ann may query only her own salary. No statement may send her Bob's without saying so.
func TestReturningSendsNoValueOfAnotherRow(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.exec(annAndBob + "; CREATE VIEW pay AS SELECT owner, salary FROM people")
		object := "json_build_object"
		if w.kind == onSQLite {
			object = "json_object"
		}
		for _, item := range []string{
			"(SELECT round(salary) FROM people WHERE id = 2)",
			"(SELECT " + object + "('salary', salary) FROM pay WHERE owner = 'bob')",
		} {
			def := tidewire.Write{SQL: []string{"UPDATE people SET name = 'x' WHERE id = 1 RETURNING id, " + item + " AS pay"}}
			err := w.node.Mutation(tidewire.Mutation{Name: item[9:12], Guard: tidewire.Public, Write: &def})
			if err == nil {
				t.Errorf("%s is accepted, and Ann gets %s", item, w.post("ann", item[9:12], "", `{}`))
			} else if !strings.Contains(err.Error(), item) {
				t.Errorf("got %v, want an error that names %s", err, item)
			}
		}
	})
}

// Only the database can tell a view, and in PostgreSQL a whole row or a joined table's column. The
// node does not start with one. If it has not checked, the mutation does not run.
func TestReturningIsCheckedAgainstTheSchema(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.exec("CREATE VIEW pay AS SELECT id, name, salary FROM people")
		const ofView = "UPDATE pay SET name = 'x' RETURNING salary"
		cases := map[string]string{ofView: "salary of the view pay"}
		if w.kind == onSQLite {
			cases[ofView] = "view" // SQLite's own check of the statement comes first.
			w.exec("CREATE TRIGGER renames INSTEAD OF UPDATE ON pay BEGIN UPDATE people SET name = NEW.name; END")
		} else {
			cases["UPDATE people SET name = 'x' RETURNING to_jsonb(people)"] = "to_jsonb(people), which has a whole row"
			cases["UPDATE teams SET boss = boss FROM people RETURNING round(salary)"] = "round(salary), which may read another table"
		}
		for sql, want := range cases {
			w.serveStaff(ownPayroll)
			name := w.declare(tidewire.Write{SQL: []string{sql}, Unfiltered: true})
			if got := w.post("bob", name, "", `{}`); strings.Contains(got, `"result"`) {
				t.Errorf("%s: got %s, want no result", sql, got)
			}
			w.want("SELECT name FROM people", "NULL")
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			if err := w.node.Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: Run = %v, want %q", sql, err, want)
			}
			cancel()
		}
	})
}

func TestReturningSendsExpressionsAndRevealedRows(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		w.createStaff()
		w.serveStaff(ownPayroll)
		const rename = "UPDATE people SET name = 'x' WHERE id = 1 RETURNING "
		const all = rename + "salary, token, (SELECT salary FROM people WHERE id = 2) AS pay"
		for want, def := range map[string]tidewire.Write{
			`[{"new":"secret"}]`:                            {SQL: []string{rename + "salary, token, token || '' AS new"}},
			`[{"pay":9002,"salary":7001,"token":"secret"}]`: {SQL: []string{all}, RevealRows: true},
			`null`: {SQL: []string{all}, WithholdRows: true},
		} {
			w.exec(annAndBob)
			name := w.declare(def)
			for range 2 { // The second answer is the stored one.
				if got := w.post("cy", name, name, `{}`); !strings.Contains(got, `"result":`+want) {
					t.Errorf("got %s, want the result %s", got, want)
				}
			}
		}
	})
}

// An answer that waits for a guard is stored with the keys that the server has added. Those of an
// earlier format also name the mention of their table, and may be lists.
func TestStoredAnswersWithAddedKeysAreRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	w.createStaff()
	w.serveStaff(teamPayroll)
	const body = `{"input": {"id": 1, "name": "x"}}`
	for _, user := range []string{"ann", "bob"} {
		w.post(user, "keyless", "stored", body)
	}
	const keys = `[[{"table": "public.people", "alias": "2.3", "column": "", "value": [{"id": 2}]},
		{"table": "public.people", "alias": "1", "column": "id", "value": 1}]]`
	w.exec(`UPDATE tidewire_meta.tidewire_mutations SET answer = jsonb_set(answer::jsonb, '{unconfirmed,keys}', '` + keys + `')`)
	w.want(`SELECT count(*) FROM tidewire_meta.tidewire_mutations WHERE answer::text LIKE '%alias%'`, "2")
	for _, user := range []string{"ann", "bob"} {
		w.wantSalary(user, w.post(user, "keyless", "stored", body), user == "ann")
	}
}
