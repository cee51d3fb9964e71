package writes_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

const annAndBob = "DELETE FROM people; INSERT INTO people (id, name) VALUES (1, 'x'); INSERT INTO people (id, owner, salary) VALUES (2, 'bob', 9002)"

// wantResult runs a statement on fresh rows, and then gets its stored answer.
func (w *world) wantResult(sql, input string, byUser map[string]string) {
	w.t.Helper()
	name := w.declare(tidewire.Write{SQL: []string{sql}, RowSecurity: w.kind == onPolicies})
	for user, want := range byUser {
		w.exec(annAndBob)
		for range 2 {
			if got := w.post(user, name, name+user, `{"input": `+input+`}`); !strings.Contains(got, want) {
				w.t.Errorf("%s: %s got %s, want %s", sql, user, got, want)
			}
		}
	}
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
			writes = append(writes, tidewire.Write{SQL: []string{"UPDATE people SET name = 'x' WHERE id = $id RETURNING name, salary", "WITH u AS (" + take + ") SELECT 1"}})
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
			// Of a statement, the server does not know which columns PostgreSQL's trigger leaves
			// alone.
			mayLackTeam := def.SQL != nil && w.kind != onSQLite && strings.Contains(got, `"result":[{`)
			if strings.Contains(got, `"salary":4242`) || !strings.Contains(got, `"team":2`) && !mayLackTeam {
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

func worldOfTwoOwners(t *testing.T, kind string) *world {
	w := newWorld(t, kind, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", inOwnTeam)
	w.exec("INSERT INTO parts (id, code, team, note) VALUES (1, '', 1, 'ann-1'), (2, '', 2, 'bob-2')")
	return w
}

var ownedNote = regexp.MustCompile(`(ann|bob)-\d`)

func notesIn(text string) []string {
	return slices.Sorted(slices.Values(ownedNote.FindAllString(text, -1)))
}

func TestResponsesLoseOnlyTheRowWhoseRuleRaises(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, key := range []string{"id", "id, code"} {
		w := newWorld(t, onPolicies, nil)
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.exec(`CREATE TABLE parts (id integer, code text, note text DEFAULT 'private', PRIMARY KEY (` + key + `));
			CREATE FUNCTION is_open(id integer) RETURNS boolean STABLE LANGUAGE plpgsql
				AS $$ BEGIN IF id IN (3, 70) THEN RAISE 'closed'; END IF; RETURN true; END $$;
			GRANT SELECT ON parts TO app_user; ALTER TABLE parts ENABLE ROW LEVEL SECURITY;
			CREATE POLICY reads ON parts USING (is_open(id))`)
		check(w.node.Entity(tidewire.Entity{Name: "part", From: "parts", RowSecurity: true}))
		check(w.node.Query(tidewire.Query{Entity: "part", Guard: tidewire.Public, Definition: query.Definition{Name: "part", Where: "id = $id"}}))
		w.fillParts("parts", 100)
		for _, sql := range []string{"UPDATE parts SET code = code", "DELETE FROM parts"} {
			got := w.post("ann", w.declare(tidewire.Write{SQL: []string{sql + " RETURNING id, note"}}), "", "{}")
			if notes := strings.Count(got, "private"); notes != 98 || !strings.Contains(got, `{"id":70}`) {
				t.Errorf("%s with the key %s: got %d notes in %.200s, want all but those of 3 and 70", sql, key, notes, got)
			}
		}
	}
}

// JSON has the replacement character for both keys.
func TestResponsesTellAnInvalidKeyFromItsReplacement(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	w.exec(`CREATE TABLE stock (id text NOT NULL PRIMARY KEY DEFAULT '', code integer NOT NULL UNIQUE, team integer, n integer, note text);
		INSERT INTO stock VALUES (char(65533), 1, 1, 0, 'ann-1'), (CAST(x'ff' AS text), 2, 2, 0, 'bob-2')`)
	check(w.node.Entity(tidewire.Entity{Name: "stock", From: "stock", Writable: []string{"code", "n"}}))
	check(w.node.Query(tidewire.Query{Entity: "stock", Guard: tidewire.Public, Definition: query.Definition{Name: "stock", Where: inOwnTeam}}))
	name := w.declare(tidewire.Write{Entity: "stock", Upsert: object{"code": "$code", "n": 1}, On: []string{"code"}})
	for code, want := range map[int]string{1: "[ann-1]", 2: "[]"} {
		response := w.post("ann", name, "", fmt.Sprintf(`{"input": {"code": %d}}`, code))
		if fmt.Sprint(notesIn(response)) != want || !strings.Contains(response, `"records":`) {
			t.Errorf("got %s, want the notes %s", response, want)
		}
	}
}
