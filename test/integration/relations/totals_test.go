package relations_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

const ledgerRule = "project_id IN (SELECT project_id FROM members WHERE user_id = $actor.id)"

// withLedger runs a test in which user 1 sees the entries of the projects 1 and 2.
func withLedger(t *testing.T, test func(t *testing.T, db *database, e *engine)) {
	onBoth(t, func(t *testing.T, db *database) {
		db.createLedger()
		e := start(db)
		check(t, e.DeclareEntity(live.Entity{Name: "entry", From: "entries", Visible: ledgerRule}))
		test(t, db, e)
	})
}

func (db *database) createLedger() {
	kind := "text"
	if db.Engine() == row.SQLite {
		kind = "text COLLATE NOCASE"
	}
	db.exec(`CREATE TABLE members (id integer PRIMARY KEY, user_id integer, project_id integer);
		CREATE TABLE people (id integer PRIMARY KEY, active boolean);
		CREATE TABLE entries (id integer PRIMARY KEY, project_id integer, person_id integer, points bigint, amount numeric, kind ` + kind + `, note text);
		INSERT INTO members VALUES (1, 1, 1), (2, 1, 2), (3, 2, 3); INSERT INTO people VALUES (1, TRUE), (2, FALSE), (3, TRUE)`)
	for _, name := range []string{"members", "people", "entries"} {
		db.table(name)
	}
}

// addEntries inserts n entries with ids from 1,001 on. values are the project, the person and the
// points of entry i.
func (db *database) addEntries(n int, values string) {
	db.t.Helper()
	db.exec(fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO entries (id, project_id, person_id, points) SELECT 1000 + i, %s FROM n`, n, values))
}

// sendOldRows makes the feed send the old version of each changed entry, as SQLite's always does.
func (db *database) sendOldRows() {
	if db.Engine() == row.PostgreSQL {
		db.exec("ALTER TABLE entries REPLICA IDENTITY FULL")
	}
}

// wantDatabase compares a result of user 1, without inputs, with the database's answer, to the
// digit.
func (e *engine) wantDatabase(db *database, en *live.Entry, after string) {
	e.t.Helper()
	e.settle(en)
	q := en.Query()
	var got, want []string
	for _, r := range db.rows(q.Table, bind(q, "", claimsOf(1)).SQL(query.Read{})) {
		want = append(want, string(q.Projection.AppendJSON(nil, r)))
	}
	for _, r := range rowsOf[json.RawMessage](en) {
		got = append(got, string(r))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		e.t.Fatalf("%v by %v after %s:\n got %s\nwant %s", q.Definition.Values, q.Definition.Group, after, got, want)
	}
}

// totalsStep is a transaction, and whether it makes a result be read.
type totalsStep struct {
	sql  string
	read bool
}

func (e *engine) runSteps(db *database, def query.Definition, steps ...totalsStep) {
	e.t.Helper()
	def.Entity = "entry"
	e.settle()
	en := must(e.try(def, ""))
	defer en.Release()
	for _, step := range steps {
		before := e.Stats().Selects
		db.exec(step.sql)
		e.wantDatabase(db, en, step.sql)
		if statements := e.Stats().Selects - before; (statements > 0) != step.read {
			e.t.Errorf("%v by %v: %s caused %d statements", def.Values, def.Group, step.sql, statements)
		}
	}
}

var sums = map[string]string{"n": "count(*)", "given": "count(points)", "points": "sum(points)"}

func TestCountsAndSumsNeedNoStatement(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		steps := []totalsStep{
			{sql: "INSERT INTO entries (id, project_id, person_id, points) VALUES (1, 1, 7, NULL)"},
			{sql: "INSERT INTO entries (id, project_id, person_id, points) VALUES (2, 1, 7, 5), (3, 2, NULL, -5), (4, 3, 7, 100)"},
			{sql: "UPDATE entries SET points = 0 WHERE id = 2"},
			{sql: "UPDATE entries SET person_id = 8 WHERE id = 2; UPDATE entries SET note = 'x' WHERE id < 9"},
			{sql: "UPDATE entries SET project_id = 3 WHERE id = 3"},
			{sql: "DELETE FROM entries WHERE id = 2; INSERT INTO entries (id, project_id, person_id, points) VALUES (2, 1, 8, 0)"},
			{sql: "UPDATE entries SET id = 5, project_id = 2 WHERE id = 4"},
			{sql: "DELETE FROM members WHERE id = 2", read: true},
			{sql: "INSERT INTO members VALUES (2, 1, 2)", read: true},
			{sql: "DELETE FROM entries WHERE id < 9"},
		}
		for _, rows := range []int{0, testenv.Size(2*sqlinfo.MaxWatchedRows, 200_000)} {
			if rows > 0 {
				db.addEntries(rows, "1, i % 5, i")
			}
			e.runSteps(db, query.Definition{Values: sums}, steps...)
			e.runSteps(db, query.Definition{Values: sums, Group: []string{"person_id"}, Order: "points DESC", Limit: 2}, steps...)
		}
	})
}

func TestTotalsOutgrowTheRowsThatTheyKeep(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(sqlinfo.MaxWatchedRows-1, "1, 1, i")
		db.sendOldRows()
		e.runSteps(db, query.Definition{Values: sums},
			totalsStep{sql: "INSERT INTO entries (id, project_id, points) VALUES (1, 1, 1), (2, 1, 2), (3, 1, 3)"},
			totalsStep{sql: "DELETE FROM entries WHERE id IN (1, 3, 1001)"},
		)
	})
}

func TestExtremesAreReadOnlyWhenTheyLeave(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(5, "1, 1, i")
		e.runSteps(db, query.Definition{Values: map[string]string{"lo": "min(points)", "hi": "max(points)", "people": "sum(person_id)"}},
			totalsStep{sql: "INSERT INTO entries (id, project_id, points) VALUES (1, 1, 9), (2, 1, 9), (3, 1, 3)"},
			totalsStep{sql: "DELETE FROM entries WHERE id IN (1, 3)"},
			totalsStep{sql: "UPDATE entries SET person_id = 2"},
			totalsStep{sql: "UPDATE entries SET points = 10 WHERE id = 2"},
			totalsStep{sql: "UPDATE entries SET points = 2 WHERE id = 2", read: true},
			totalsStep{sql: "DELETE FROM entries WHERE points = 1", read: true},
			totalsStep{sql: "DELETE FROM entries"},
		)
	})
}

func TestSumsEqualTheDatabaseToTheDigit(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.exec("INSERT INTO entries (id, project_id, amount) VALUES (1, 1, 1.25), (2, 1, 2.25), (3, 1, 0.50)")
		steps := []totalsStep{
			{sql: "DELETE FROM entries WHERE id = 3"},
			{sql: "UPDATE entries SET amount = -1.25 WHERE id = 2"},
			{sql: "INSERT INTO entries (id, project_id, amount) VALUES (4, 1, 1.000)"},
			{sql: "DELETE FROM entries WHERE id = 4", read: true},
			{sql: "INSERT INTO entries (id, project_id, amount) VALUES (5, 1, 'NaN')"},
			{sql: "DELETE FROM entries WHERE id = 5", read: true},
			{sql: "UPDATE entries SET points = 9223372036854775807"},
		}
		if db.Engine() == row.SQLite { // These amounts are reals.
			steps = []totalsStep{
				{sql: "DELETE FROM entries WHERE id = 3", read: true},
				{sql: "UPDATE entries SET amount = 2", read: true},
				{sql: "UPDATE entries SET amount = 3"},
				{sql: "UPDATE entries SET points = 'many' WHERE id = 1", read: true},
			}
		}
		e.runSteps(db, query.Definition{Values: map[string]string{"amount": "sum(amount)", "points": "sum(points)"}}, steps...)
	})
}

func TestGroupsBehindTheLimit(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(1500, "1, 2 * i, 10000 - i")
		insert := func(id, person int) string {
			return fmt.Sprintf("INSERT INTO entries (id, project_id, person_id, points) VALUES (%d, 1, %d, 5000)", id, person)
		}
		e.runSteps(db, query.Definition{Values: sums, Group: []string{"person_id"}, Order: "points DESC", Limit: 3},
			totalsStep{sql: insert(1, 1000)},             // a spare group enters the window
			totalsStep{sql: insert(2, 3000), read: true}, // its totals were not read
		)
		e.runSteps(db, query.Definition{Values: sums, Group: []string{"person_id"}, Limit: 3},
			totalsStep{sql: insert(3, 3000)},
			totalsStep{sql: insert(4, 3)},
			totalsStep{sql: "DELETE FROM entries WHERE person_id < 9"},
			totalsStep{sql: "DELETE FROM entries WHERE person_id < 99", read: true},
		)
	})
}

// The watch of people has only those that the entries named when the result was read.
func TestNewRowThatLeadsToUnreadInnerRows(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(1, "1, 1, 1")
		e.runSteps(db, query.Definition{Values: sums, Where: "person_id IN (SELECT id FROM people WHERE active)"},
			totalsStep{sql: "INSERT INTO entries (id, project_id, person_id) VALUES (1, 1, 1)"},
			totalsStep{sql: "INSERT INTO entries (id, project_id, person_id) VALUES (2, 1, 3)", read: true},
		)
	})
}

func TestRowThatWasAddedInMemoryIsRevokedWithoutARead(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		db.addEntries(1, "1, 1, 1")
		e.settle()
		en := must(e.try(query.Definition{Entity: "entry", Group: []string{"person_id"}}, ""))
		db.exec("INSERT INTO entries (id, project_id, person_id) VALUES (1, 2, 2)")
		e.wantRows(en, "[{person_id:1},{person_id:2}]")
		e.holdReads()
		db.exec("DELETE FROM members WHERE id = 2")
		testenv.Eventually(t, "the revocation", func() bool { return brief(en) == "[{person_id:1}]" })
	})
}

// ledgerWrite returns a random statement. Values come from small sets, so that groups empty, sums
// pass through zero and extremes tie.
func ledgerWrite(r *rand.Rand) string {
	id := r.IntN(40)
	values := map[string]string{
		"project_id": pick(r, "1", "1", "2", "3"),
		"person_id":  pick(r, "NULL", "1", "2", "3", fmt.Sprint(r.IntN(30))),
		"points":     pick(r, "NULL", "0", "1", "-1", "7"),
		"amount":     pick(r, "NULL", "0", "2", "-2", "3", "1.50", "-1.50", "0.25", "0.125"),
		"kind":       pick(r, "NULL", "'a'", "'b'", "'c'"),
	}
	column := pick(r, "project_id", "person_id", "points", "amount", "kind")
	insert := fmt.Sprintf("INSERT INTO entries VALUES (%d, %s, %s, %s, %s, %s, NULL) ON CONFLICT DO NOTHING",
		id, values["project_id"], values["person_id"], values["points"], values["amount"], values["kind"])
	update := fmt.Sprintf("UPDATE entries SET %s = %s WHERE id = %d", column, values[column], id)
	if r.IntN(25) == 0 {
		return pick(r, "UPDATE members SET project_id = 5 - project_id WHERE id = 2", "UPDATE people SET active = NOT active WHERE id = 1")
	}
	return pick(r, insert, insert, update, update, update, fmt.Sprintf("DELETE FROM entries WHERE id = %d", id))
}

func TestRandomTotalsEqualTheDatabase(t *testing.T) {
	withLedger(t, func(t *testing.T, db *database, e *engine) {
		extremes := map[string]string{"lo": "min(amount)", "hi": "max(points)", "first": "min(kind)"}
		var entries []*live.Entry
		for _, def := range []query.Definition{
			{Values: sums},
			{Values: extremes, Where: "person_id > 1"},
			{Values: map[string]string{"amount": "sum(amount)"}, Group: []string{"kind"}},
			{Values: sums, Group: []string{"person_id", "kind"}, Order: "n DESC, points", Limit: 2},
			{Values: extremes, Group: []string{"person_id", "project_id"}, Order: "person_id DESC", Limit: 1},
			{Values: sums, Group: []string{"amount"}, Where: "person_id NOT IN (SELECT id FROM people WHERE active)"},
		} {
			def.Entity = "entry"
			entries = append(entries, must(e.try(def, "")))
		}
		r, rounds := testenv.Rand(t), testenv.Size(10, 60)
		for round := range rounds {
			if round == rounds/2 { // From here on, no result keeps the rows of its source.
				db.addEntries(sqlinfo.MaxWatchedRows+1, "1, 2, 1")
			}
			var writers sync.WaitGroup
			var all []string
			for range pick(r, 1, 1, 3) {
				sql := ledgerWrite(r) + "; " + ledgerWrite(r) + "; " + ledgerWrite(r)
				all = append(all, sql)
				writers.Go(func() { _ = db.try(sql) }) // It may deadlock.
			}
			writers.Wait()
			for _, en := range entries {
				e.wantDatabase(db, en, strings.Join(all, "\n"))
			}
		}
	})
}
