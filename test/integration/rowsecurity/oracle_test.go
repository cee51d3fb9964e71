package rowsecurity_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

// PostgreSQL under SET ROLE is the oracle for generated policies, grants, rows, users and writes.
// Users follow lists, pages, includes and totals while rows, memberships and policies change. Each
// result must equal what their role reads. Each write must get the verdict of the same statement,
// store the same values, also through triggers, and be answered with what the role reads.
//
// The reference runs each user in a transaction of its own, under the role and the claims of the
// token. The policies also read revoked tokens and the claim role, find tables by the search path,
// and call helpers that keep state in settings. Each trial ends with policies whose reads are tied
// to the actor or to the row.
//
// TIDEWIRE_TEST_CONVERGENCE is the minutes of a longer run. Each trial is named by its seed, with
// which TIDEWIRE_TEST_SEED makes it the first. Every fourth goes through PgBouncer.
func TestRowsVerdictsAndStoredValuesArePostgreSQLs(t *testing.T) {
	t.Parallel()
	soak := testenv.Convergence(t)
	end := time.Now().Add(soak)
	counts := map[string]int{}
	first := testenv.Seed(t)
	for seed := first; !t.Failed() && (seed < first+testenv.Size[uint64](1, 2) || time.Now().Before(end)); seed++ {
		rounds := testenv.Size(4, 9)
		if soak > 0 {
			rounds = 30
		}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newTrial(t, seed, counts).run(rounds) })
	}
	t.Log(counts)
	for _, kind := range []string{
		"rows, translated", "rows, evaluated", "rows, allowed role", "rows, tied to the actor", "rows, tied to the row",
		"write ok", "write WRITE_FORBIDDEN", "write RECORD_GONE",
	} {
		if counts[kind] == 0 && first == 1 && !t.Failed() {
			t.Errorf("nothing was compared of the kind %q", kind)
		}
	}
}

var oracleTables = []string{"members", "tasks", "notes"}

// oracleQuery is a query, and the same in Go over the rows that a role reads.
type oracleQuery struct {
	tidewire.Query
	input object
	want  func(tasks, notes []object) []object
}

func over(entity string, def query.Definition) tidewire.Query {
	return tidewire.Query{Entity: entity, Definition: def}
}

func where(rows []object, keep func(object) bool) []object {
	return slices.DeleteFunc(append([]object{}, rows...), func(r object) bool { return !keep(r) })
}

func number(v any) float64 {
	n, _ := v.(float64)
	return n
}

var oracleQueries = []oracleQuery{
	{list("tasks"), nil, func(tasks, _ []object) []object { return tasks }},
	{list("notes"), nil, func(_, notes []object) []object { return notes }},
	{
		over("tasks", query.Definition{Name: "team", Where: "team = $team"}),
		object{"team": 1},
		func(tasks, _ []object) []object { return where(tasks, func(r object) bool { return r["team"] == 1.0 }) },
	},
	{
		over("tasks", query.Definition{Name: "page", Where: "points >= 0", Order: "points DESC", Page: query.Page{Size: 2}}),
		object{"limit": 4},
		func(tasks, _ []object) []object {
			rows := where(tasks, func(r object) bool { return r["points"] != nil })
			slices.SortStableFunc(rows, func(a, b object) int { return cmp.Compare(number(b["points"]), number(a["points"])) })
			return rows[:min(len(rows), 5)] // a page has one more row than its window
		},
	},
	{
		over("tasks", query.Definition{Name: "board", Where: "status <> 'done'", Include: map[string]query.Include{
			"notes": {Many: "notes", By: "task_id", Limit: 2}, "count": {Count: "notes", By: "task_id"},
		}}), nil,
		func(tasks, notes []object) []object {
			rows := where(tasks, func(r object) bool { return r["status"] != "done" })
			for i, task := range rows {
				own := where(notes, func(r object) bool { return r["task_id"] == task["id"] })
				rows[i] = maps.Clone(task)
				rows[i]["notes"], rows[i]["count"] = own[:min(len(own), 2)], len(own)
			}
			return rows
		},
	},
	{
		over("notes", query.Definition{Name: "attached", Where: "task_id IN VISIBLE tasks"}), nil,
		func(tasks, notes []object) []object {
			return where(notes, func(note object) bool {
				return slices.ContainsFunc(tasks, func(task object) bool { return task["id"] == note["task_id"] })
			})
		},
	},
	{
		over("tasks", query.Definition{Name: "totals", Where: "team = $team", Group: []string{"status"}, Values: map[string]string{"n": "count(*)"}}),
		object{"team": 1},
		func(tasks, _ []object) []object {
			rows := []object{}
			for _, status := range []string{"done", "locked", "open"} {
				if n := len(where(tasks, func(r object) bool { return r["status"] == status && r["team"] == 1.0 })); n > 0 {
					rows = append(rows, object{"status": status, "n": n})
				}
			}
			return rows
		},
	},
}

type trial struct {
	*database
	t       *testing.T
	r       *rand.Rand
	s       *server
	users   []*user
	results map[*user][]*result
	rules   map[string]string // the statements that made each table's policies and grants
	counts  map[string]int
	// hasGuest means that one user's claim role is no role of the database.
	hasGuest bool
}

func oracleDeclarations() declarations {
	decl := declarations{writes: map[string]tidewire.Write{}}
	decl.options.AllowedRoles = []string{"viewer"}
	decl.options.Settings = object{"app.bypass": "$unset", "app.status": "'open'"}
	for _, table := range oracleTables[1:] {
		values := object{}
		for column := range (generator{Rand: rand.New(rand.NewPCG(0, 0)), table: table}).values() {
			values[column] = "$" + column
		}
		decl.entities = append(decl.entities, secured(table, slices.Collect(maps.Keys(values))...))
		decl.writes["update "+table] = tidewire.Write{Entity: table, Update: maps.Clone(values)}
		decl.writes["delete "+table] = tidewire.Write{Entity: table, Delete: true}
		values["id"] = "$id"
		decl.writes["insert "+table] = tidewire.Write{Entity: table, Insert: values}
		decl.writes["sql "+table] = tidewire.Write{RowSecurity: true, SQL: []string{"UPDATE " + table + " SET status = $status WHERE team = $team"}}
	}
	for _, q := range oracleQueries {
		decl.queries = append(decl.queries, q.Query)
	}
	return decl
}

func newTrial(t *testing.T, seed uint64, counts map[string]int) *trial {
	tr := &trial{
		database: newDatabase(t, file("tracker.sql")), t: t, r: testenv.NewRand(seed, 1),
		results: map[*user][]*result{}, rules: map[string]string{}, counts: counts, hasGuest: seed%2 == 1,
	}
	if seed%5 < 3 {
		const path = "SET search_path = app, public;"
		tr.exec("ALTER DATABASE " + tr.exec("SELECT current_database()") + " " + path + path)
	}
	if seed%5 == 2 { // for this role, the same name means the table of the next schema
		tr.exec("REVOKE USAGE ON SCHEMA app FROM viewer")
	}
	if seed%3 == 0 {
		tr.exec("ALTER TABLE tasks REPLICA IDENTITY FULL; ALTER TABLE members REPLICA IDENTITY FULL")
	}
	for _, table := range oracleTables {
		tr.changeRules(table, seed%2 == 0) // even a short trial then has translated policies
	}
	for range 2 * oracleRows {
		tr.exec(transaction(tr.r))
	}
	options := postgres.Options{URL: tr.url}
	if seed%4 == 0 {
		options = postgres.Options{URL: testenv.PgBouncer(t, tr.url, "transaction"), ReplicationURL: tr.url}
	}
	tr.s = serve(t, options, oracleDeclarations())
	role := "authenticated"
	if tr.hasGuest {
		role = "guest"
	}
	tr.users = []*user{
		tr.s.user(0),
		tr.s.user(1, "plan", "pro", "jti", "t1", "exp", 2000, "id", "a", "trial", false),
		tr.s.user(2, "plan", "it's", "app", object{"team": 1}, "jti", "t2", "exp", 1000, "id", "b", "trial", true, "role", role),
		tr.s.user(3, "role", "service_role"),
		tr.s.user(1, "role", "viewer", "jti", "t3", "app", object{"team": "2"}),
	}
	for _, u := range tr.users {
		for _, q := range oracleQueries {
			tr.results[u] = append(tr.results[u], u.follow(q.Name, q.input))
		}
	}
	return tr
}

func (tr *trial) run(rounds int) {
	tr.compareResults(true)
	for round := 0; round < rounds && !tr.t.Failed(); round++ {
		// Rows and memberships change beside the policies, and faster than results follow them.
		var churn sync.WaitGroup
		r := testenv.NewRand(tr.r.Uint64(), 2)
		churn.Go(func() {
			for range r.IntN(12) {
				_, _, err := run(tr.super, transaction(r))
				if sqlState(err) != deadlock {
					check(err)
				}
				time.Sleep(time.Duration(r.IntN(3)*r.IntN(20)) * time.Millisecond)
			}
		})
		newRules := round%3 == 2
		if newRules {
			table, procedural := oneOf(tr.r, "members", "tasks", "tasks", "notes", "notes"), tr.r.IntN(2) == 0
			if round == 2 { // even a short trial then has evaluated policies
				table, procedural = "notes", true
			}
			tr.changeRules(table, procedural)
			tr.s.plan("tasks")
		}
		churn.Wait()
		for range 8 {
			tr.compareWrite(oneOf(tr.r, tr.users...))
		}
		tr.compareResults(newRules)
	}
	for round := 0; round < max(2, rounds/5) && !tr.t.Failed(); round++ {
		tr.runTied(round)
	}
	tr.counts["trials"]++
}

// runTied compares the results after each transaction, under policies with few reads. Otherwise a
// later change that rereads all results would hide a change that has not reached one.
func (tr *trial) runTied(round int) {
	forTasks, forNotes := tiedToActor, tiedToRow
	if round%2 == 1 {
		forTasks, forNotes = tiedToRow, []string{"EXISTS (SELECT FROM tasks t WHERE t.id = notes.task_id AND t.points % 2 = 0)"}
	}
	if round > 1 && tr.r.IntN(2) == 0 {
		forNotes = slices.Concat(tiedToActor, seeminglyTied)
	}
	tr.setRules("members", generator{Rand: tr.r, table: "members"}.dropPolicies()+"CREATE POLICY p0 ON members USING (true);\n")
	tr.setRules("tasks", generator{Rand: tr.r, table: "tasks"}.onlyPolicy(oneOf(tr.r, forTasks...)))
	tr.setRules("notes", generator{Rand: tr.r, table: "notes"}.onlyPolicy(oneOf(tr.r, forNotes...)))
	tr.s.plan("tasks")
	tr.compareResults(true)
	for range testenv.Size(5, 15) {
		g := generator{Rand: tr.r, table: "members"}
		id := tr.r.IntN(oracleRows / 3)
		sql := statement("update", "members", id, some(tr.r, g.values()))
		if tr.r.IntN(2) == 0 {
			sql = statement("delete", "members", id, nil) + ";" + statement("insert", "members", id, g.values())
		}
		if tr.r.IntN(2) == 0 {
			sql += ";" + transaction(tr.r)
		}
		tr.exec(sql)
		tr.compareResults(false)
	}
}

const deadlock = "40P01"

func (tr *trial) changeRules(table string, procedural bool) {
	g := generator{Rand: tr.r, table: table, procedural: procedural, testsSignedIn: !tr.hasGuest}
	tr.setRules(table, g.policies()+g.grants())
}

func (tr *trial) setRules(table, sql string) {
	tr.rules[table] = sql
	for _, _, err := run(tr.owner, tr.rules[table]); err != nil; _, _, err = run(tr.owner, tr.rules[table]) {
		if sqlState(err) != deadlock {
			tr.t.Fatal(err)
		}
	}
	tr.counts["policy changes"]++
}

func literal(v any) string {
	if v == nil {
		return "NULL"
	}
	return "'" + strings.ReplaceAll(fmt.Sprint(v), "'", "''") + "'"
}

// some keeps a random part of the values, and at least one.
func some(r *rand.Rand, values object) object {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if r.IntN(3) > 0 && len(values) > 1 {
			delete(values, name)
		}
	}
	return values
}

func statement(op, table string, id int, values object) string {
	var names, literals, sets []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		names, literals, sets = append(names, name), append(literals, literal(values[name])), append(sets, name+" = "+literal(values[name]))
	}
	switch op {
	case "insert":
		return fmt.Sprintf("INSERT INTO %s (id, %s) VALUES (%d, %s)", table, strings.Join(names, ", "), id, strings.Join(literals, ", "))
	case "update":
		return fmt.Sprintf("UPDATE %s SET %s WHERE id = %d", table, strings.Join(sets, ", "), id)
	case "sql":
		return fmt.Sprintf("UPDATE %s SET status = %s WHERE team = %s", table, literal(values["status"]), literal(values["team"]))
	}
	return fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id)
}

// transaction returns random writes of the application's backend.
func transaction(r *rand.Rand) (sql string) {
	for range 1 + r.IntN(3) {
		g := generator{Rand: r, table: oneOf(r, "members", "tasks", "tasks", "tasks", "notes", "notes")}
		id := r.IntN(oracleRows)
		if g.table == "members" {
			id /= 3
		}
		switch r.IntN(14) {
		case 0:
			sql += statement("delete", g.table, id, nil)
		case 1:
			sql += fmt.Sprintf("UPDATE teams SET parent = %s WHERE id = 3", oneOf(r, "1", "2", "4", "NULL"))
		case 12:
			sql += fmt.Sprintf("INSERT INTO revoked VALUES (%d, 't%d') ON CONFLICT (id) DO UPDATE SET jti = excluded.jti", r.IntN(2), r.IntN(5))
		case 13:
			sql += fmt.Sprintf("INSERT INTO %s.staff VALUES (%d, %s) ON CONFLICT (id) DO UPDATE SET who = excluded.who",
				oneOf(r, "app", "public"), r.IntN(2), literal(g.someone()))
		case 2, 3, 4, 5, 6:
			sql += statement("update", g.table, id, some(r, g.values()))
		default:
			sql += statement("insert", g.table, id, g.values()) + " ON CONFLICT DO NOTHING"
		}
		sql += ";"
	}
	return sql
}

func sqlState(err error) string {
	if raised, ok := errors.AsType[*pgconn.PgError](err); ok {
		return raised.Code
	}
	return ""
}

// become begins a transaction as a user, the way that Supabase's API does.
func (tr *trial) become(u *user) {
	claims := maps.Clone(u.claims)
	switch {
	case claims["sub"] == nil:
		claims["role"] = "anon"
	case claims["role"] == nil, claims["role"] == "service_role": // no token gets to bypass the policies
		claims["role"] = "authenticated"
	}
	role := claims["role"]
	if role == "guest" { // it is no role of the database
		role = "authenticated"
	}
	tr.exec(fmt.Sprintf("BEGIN; SET LOCAL ROLE %s; SET LOCAL app.status = 'open'; SET LOCAL request.jwt.claims = %s", role, literal(canonical(claims))))
}

// readable returns the rows and columns of a table that the current role reads. denied means that
// it lacks a privilege.
func (tr *trial) readable(table string) (rows []object, denied bool) {
	columns := tr.exec(fmt.Sprintf(`SAVEPOINT reading; SELECT coalesce(string_agg(attname, ', '), 'id') FROM pg_attribute
		WHERE attrelid = '%s'::regclass AND attnum > 0 AND has_column_privilege(attrelid, attnum, 'SELECT')`, table))
	text, _, err := run(tr.owner, "SELECT coalesce(json_agg(t ORDER BY id), '[]') FROM (SELECT "+columns+" FROM "+table+") t")
	tr.exec("ROLLBACK TO reading")
	if sqlState(err) == "42501" {
		return []object{}, true
	}
	check(err)
	check(json.Unmarshal([]byte(text), &rows))
	return rows, false
}

// compareResults compares all results with the oracle. After a change of the rules, the server may
// still be replacing them.
func (tr *trial) compareResults(replaced bool) {
	for _, u := range tr.users {
		tr.become(u)
		tasks, _ := tr.readable("tasks")
		notes, _ := tr.readable("notes")
		tr.exec("ROLLBACK")
		u.reach()
		for i, q := range oracleQueries {
			rows := q.want(tasks, notes)
			want, got := canonical(rows), tr.results[u][i]
			for deadline := time.Now().Add(testenv.Patience); got.text() != want && (replaced || !got.Live()) && time.Now().Before(deadline); {
				time.Sleep(5 * time.Millisecond)
			}
			if got.text() != want {
				tr.t.Fatalf("query %s for %v:\n got %s\nwant %s\n%s", q.Name, u.claims, got.text(), want, tr.describe())
			}
			if len(rows) > 0 {
				compiled := must(tr.s.CompiledQuery(tr.t.Context(), q.Name))
				plan := "translated"
				if compiled.Role != "" {
					plan = "evaluated"
				}
				for kind, words := range map[string]string{"actor": "concerns the actors", "row": "concerns the rows"} {
					if strings.Contains(strings.Join(compiled.RowSecurity, " "), words) {
						tr.counts["rows, tied to the "+kind]++
					}
				}
				if u.claims["role"] == "viewer" { // it has plans of its own
					plan = "allowed role"
				}
				tr.counts["rows, "+plan]++
			}
		}
	}
}

func (tr *trial) describe() string {
	return fmt.Sprintf("%s%s%s%+v", tr.rules["members"], tr.rules["tasks"], tr.rules["notes"], tr.s.RowSecurityPlans())
}

const dumpSQL = `SELECT concat_ws(E'\n', (SELECT string_agg(t::text, ' ' ORDER BY id) FROM tasks t),
	(SELECT string_agg(n::text, ' ' ORDER BY id) FROM notes n), (SELECT string_agg(entry, ', ' ORDER BY entry) FROM audit))`

// outcome is what a write has done.
type outcome struct{ verdict, row, stored string }

// tryWrite runs a statement as a user, and rolls it back.
func (tr *trial) tryWrite(u *user, op, table string, id int, values object) outcome {
	want := outcome{verdict: "ok", row: "null", stored: tr.exec("DELETE FROM audit; " + dumpSQL)}
	find := func() (found object, denied bool) {
		rows, denied := tr.readable(table)
		for _, r := range where(rows, func(r object) bool { return r["id"] == float64(id) }) {
			found = r
		}
		return found, denied
	}
	tr.become(u)
	defer tr.exec("ROLLBACK")
	before, denied := find()
	_, changed, err := run(tr.owner, statement(op, table, id, values))
	if err == nil {
		_, _, err = run(tr.owner, "SET CONSTRAINTS ALL IMMEDIATE")
	}
	byKey := op == "update" || op == "delete"
	switch {
	case byKey && changed == 0 && before == nil && !denied:
		want.verdict = string(wire.CodeRecordGone)
	case sqlState(err) == "42501", err == nil && byKey && changed == 0:
		want.verdict = string(wire.CodeWriteForbidden)
	case err != nil:
		want.verdict = string(wire.CodeMutationRefused)
	default:
		if after, _ := find(); op != "sql" {
			want.row = canonical(after)
		}
		want.stored = tr.exec("RESET ROLE; " + dumpSQL)
	}
	return want
}

func (tr *trial) compareWrite(u *user) {
	g := generator{Rand: tr.r, table: oneOf(tr.r, "tasks", "notes")}
	op, id, values := oneOf(tr.r, "insert", "insert", "update", "update", "update", "delete", "sql"), tr.r.IntN(oracleRows), some(tr.r, g.values())
	if _, set := values["points"]; set && tr.r.IntN(5) == 0 {
		values["points"] = 9 // fails a CHECK
	}
	input := maps.Clone(values)
	input["id"] = id
	switch op {
	case "delete":
		input = object{"id": id}
	case "sql":
		values = g.values()
		input = object{"status": values["status"], "team": values["team"]}
	}
	want := tr.tryWrite(u, op, g.table, id, values)
	verdict, applied, message := u.write(op+" "+g.table, input)
	got := outcome{verdict: verdict, row: "null", stored: tr.exec(dumpSQL)}
	if len(applied.Records) > 0 && applied.Records[0].Row != nil {
		got.row = canonical(applied.Records[0].Row)
	}
	if got != want {
		tr.t.Fatalf("%s as %v: %s\n got %+v\nwant %+v\n%s", statement(op, g.table, id, values), u.claims, message, got, want, tr.describe())
	}
	tr.counts["write "+verdict]++
}
