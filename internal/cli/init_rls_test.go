package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	mathrand "math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/testenv"
)

// In these conditions and policies, @ is the table. They must behave as in PostgreSQL, also in
// random combinations and negated.
var exactConditions = []string{
	"who = auth.uid()", "(SELECT auth.uid()) = who", "open", "open IS NOT TRUE", "who IS DISTINCT FROM auth.uid()", "auth.uid() IS NOT NULL",
	"label IN ('a', 'it''s')", "rank NOT IN ('viewer', 'admin')", "rank > 'viewer'", "team BETWEEN -1 AND 2", "label LIKE 'i%'",
	"auth.uid() = ANY (shared)", "auth.role() = 'authenticated'", "auth.jwt() ->> 'plan' = 'pro'",
	"team = (auth.jwt() -> 'app_metadata' ->> 'team')::int", "auth.jwt() -> 'groups' ? 'ops'", "(auth.jwt() ->> 'vip')::boolean",
	"is_member(team)", "has_rank(team, 'editor', auth.uid())", "sees_open(team)", "shadowed(team)", "team IN (SELECT my_teams())",
	"team IN (SELECT team FROM members WHERE open UNION SELECT id FROM teams)", "EXISTS (SELECT FROM teams WHERE teams.id = @.team)",
	"EXISTS (SELECT 1 FROM members m JOIN teams t ON t.id = m.team WHERE m.who = @.who AND m.rank = 'admin')",
}

var importedPolicies = []string{
	"USING (team = my_team())", "USING (is_admin())", "USING (label = auth.uid()::text)", "USING (who::text = auth.jwt() ->> 'sub')",
	"USING (team = ANY (ARRAY(SELECT my_teams())))", "USING (label = current_setting('app.plan', true))",
	`USING (NOT EXISTS (SELECT FROM "Bans" b WHERE b.id = @.id AND b.open))`, "USING (true); REVOKE ALL ON @ FROM anon",
	"USING (who = auth.uid() OR label = auth.uid()::text)", "USING ((auth.jwt() ->> 'vip')::boolean IS FALSE AND (SELECT is_member(team)))",
	"USING ((SELECT admin FROM profiles WHERE id = auth.uid()) = true)", "USING (lower(label) = lower(auth.jwt() ->> 'plan'))",
	"USING (auth.uid() IN (SELECT who FROM members m WHERE m.team = @.team))",
	"TO staff USING (id % 2 = 0)", "AS RESTRICTIVE USING (true)", "USING (coalesce(open, true))", "USING (strictly(team))",
	"FOR SELECT USING (open); REVOKE ALL ON @ FROM anon, authenticated; GRANT SELECT (id, label) ON @ TO authenticated",
}

var closedConditions = []string{
	"id % 2 = 0", "current_user = 'anon'", "two_steps()", "as_staff()", "team = first_team()", "NOT team = my_team()",
	"now() > '2020-01-01'", "NOT EXISTS (SELECT FROM opaque)", "NOT EXISTS (SELECT FROM locked)", "EXISTS (SELECT FROM @ o)",
	"NOT EXISTS (SELECT FROM teams WHERE auth.jwt() ->> 'vip' <> 'x')", "auth.jwt() ->> 'vip' = 'yes'", "auth.jwt() ->> 'exp' IS NULL",
	"auth.jwt() ->> 'id' = label", "auth.jwt() ->> 'role' IS NULL", "label::varchar(1) = 'i'", "label = current_setting('app.other')",
	"NOT EXISTS (SELECT FROM auth.users)",
}

func oneOf[T any](r *mathrand.Rand, options ...T) T { return options[r.IntN(len(options))] }

func randomCondition(r *mathrand.Rand, depth int) string {
	text := oneOf(r, exactConditions...)
	if depth > 0 && r.IntN(2) == 0 {
		text = randomCondition(r, depth-1) + oneOf(r, " AND ", " OR ") + randomCondition(r, depth-1)
	}
	return oneOf(r, "", "", "NOT ") + "(" + text + ")"
}

func userUUID(n int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", n) }

func randomRows(r *mathrand.Rand, table string) (sql string) {
	user := func() string { return oneOf(r, "NULL", "'"+userUUID(1)+"'", "'"+userUUID(2)+"'", "'"+userUUID(3)+"'") }
	for id := range 12 {
		sql += fmt.Sprintf("INSERT INTO %s VALUES (%d, %s, nullif(%d, 0), %s, %s, %s, ARRAY[%s]::uuid[]);", table, id, user(), r.IntN(6),
			oneOf(r, "NULL", "'viewer'", "'editor'", "'admin'"), oneOf(r, "'a'", "'pro'", "'it''s'", user()), oneOf(r, "NULL", "true", "false"), user())
	}
	return sql
}

// policySchema creates a table t0, t1, … for each policy.
func policySchema(r *mathrand.Rand, policies []string) string {
	ddl := fileText("testdata/rls.sql") + randomRows(r, "members") + randomRows(r, "teams") + randomRows(r, `"Bans"`)
	ddl += fmt.Sprintf("INSERT INTO profiles VALUES ('%s', 1, true), ('%s', 2, NULL);", userUUID(1), userUUID(2))
	for i, policy := range policies {
		ddl += strings.ReplaceAll("CREATE TABLE @ (LIKE members INCLUDING ALL); ALTER TABLE @ ENABLE ROW LEVEL SECURITY;"+
			randomRows(r, "@")+"CREATE POLICY p ON @ "+policy+";", "@", fmt.Sprint("t", i))
	}
	return ddl
}

// asRole runs a statement as a client would, and rolls it back. What is denied returns "".
func asRole(t *testing.T, conn *pgconn.PgConn, claims map[string]any, sql string) (value string) {
	t.Helper()
	results, err := conn.Exec(t.Context(), fmt.Sprintf("BEGIN; SET LOCAL ROLE %s; SET LOCAL request.jwt.claims = '%s'; SET LOCAL app.plan = '%v'; %s",
		claims["role"], orPanic(json.Marshal(claims)), claims["plan"], sql)).ReadAll()
	if err == nil && len(results[4].Rows) > 0 {
		value = string(results[4].Rows[0][0])
	} else if err == nil && results[4].CommandTag.RowsAffected() > 0 {
		value = "written"
	} else if err != nil && !strings.Contains(err.Error(), "42501") {
		t.Fatalf("%s: %v", sql, err)
	}
	orPanic(conn.Exec(t.Context(), "ROLLBACK").ReadAll())
	return value
}

func visibleIDs(t *testing.T, s *running, bearer, query string) string {
	t.Helper()
	rows, err := queryOnce(t, s, query, bearer)
	if err != nil {
		t.Errorf("%s: %v", query, err)
	}
	var ids []string
	for row := range strings.Lines(rows) {
		ids = append(ids, sprint(decoded(row).(map[string]any)["id"]))
	}
	return strings.Join(ids, ",")
}

func TestImportedPoliciesAgreeWithPostgres(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := testenv.Rand(t)
	var policies []string
	for _, c := range append(closedConditions, exactConditions...) {
		policies = append(policies, "USING ("+c+")")
	}
	policies = append(policies, importedPolicies...)
	for range testenv.Size(4, 12) {
		policy := oneOf(r, "", "FOR SELECT ") + "USING (" + randomCondition(r, 1) + ")"
		for i := range r.IntN(4) {
			command := oneOf(r, [2]string{"ALL", "USING"}, [2]string{"SELECT", "USING"}, [2]string{"INSERT", "WITH CHECK"}, [2]string{"UPDATE", "USING"}, [2]string{"DELETE", "USING"})
			policy += fmt.Sprintf("; CREATE POLICY p%d ON @ AS %s FOR %s TO %s %s (%s)", i, oneOf(r, "PERMISSIVE", "RESTRICTIVE"), command[0],
				oneOf(r, "public", "anon", "authenticated", "readers", "staff"), command[1], randomCondition(r, 1))
		}
		policies = append(policies, policy)
	}
	url := testenv.NewServer(t, "jit=off").URL // roles belong to the whole server
	orPanic(psql(url, policySchema(r, policies)))
	config, out := initProject(t, "--database", url, "--setting", "app.plan=plan", "--copy-policies")
	wantInText(t, fileText(config), "columns: [id, label]", "#   POLICY p FOR ALL TO public USING (((id % 2) = 0))", "#   locked: it has row-level security and no policy")
	for i, policy := range policies {
		if closed := regexp.MustCompile(fmt.Sprintf("closed +(\\w+, )*t%d[,:].*", i)).FindString(out); (strings.Contains(closed, "policy") || strings.Contains(closed, "fails")) != (i < len(closedConditions)) {
			t.Errorf("%s: %q", policy, closed)
		}
	}
	s := serveProject(t, config, `&guard "false"`, "&guard public\nlimits: {frames_per_second: 10000, frame_burst: 10000}")
	conn := orPanic(pgconn.Connect(t.Context(), url))
	defer conn.Close(t.Context())
	var writers []func() // after all reads, which could otherwise be stale
	for user := range testenv.Size(3, 6) {
		claims, bearer := map[string]any{"role": "anon"}, ""
		if user > 0 {
			claims = map[string]any{"role": "authenticated", "plan": oneOf[any](r, nil, "pro", "free"), "vip": oneOf[any](r, nil, true, false)}
			if user != 2 {
				claims["app_metadata"], claims["groups"] = map[string]any{"team": r.IntN(4)}, oneOf(r, []string{}, []string{"dev", "ops"})
			}
			bearer = token(t, userUUID(user), claims)
			claims["sub"] = userUUID(user)
		}
		for i, policy := range policies {
			want := ""
			if i >= len(closedConditions) {
				want = asRole(t, conn, claims, fmt.Sprintf("SELECT string_agg(id::text, ',' ORDER BY id DESC) FROM t%d", i))
			}
			if got := visibleIDs(t, s, bearer, fmt.Sprintf("t%ds", i)); got != want {
				t.Errorf("%s: %v sees %q, want %q", policy, claims, got, want)
			}
		}
		for i := len(closedConditions); i < len(policies) && user > 0; i++ {
			writers = append(writers, func() { compareWrite(t, r, conn, s, claims, bearer, i, policies[i]) })
		}
	}
	for _, write := range writers {
		write()
	}
}

// compareWrite tries a random write on table i.
func compareWrite(t *testing.T, r *mathrand.Rand, conn *pgconn.PgConn, s *running, claims map[string]any, bearer string, i int, policy string) {
	t.Helper()
	id, newID, team := r.IntN(12), 100+r.IntN(1e9), r.IntN(6)
	write := oneOf(r,
		[3]string{"create", fmt.Sprintf(`{"id":%d,"team":%d}`, newID, team), fmt.Sprintf("INSERT INTO t%d (id, team) VALUES (%d, %d)", i, newID, team)},
		[3]string{"update", fmt.Sprintf(`{"id":%d,"team":%d}`, id, team), fmt.Sprintf("UPDATE t%d SET team = %d WHERE id = %d", i, team, id)},
		[3]string{"delete", fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf("DELETE FROM t%d WHERE id = %d", i, id)})
	allowed := asRole(t, conn, claims, write[2]) != ""
	code, body := callAPI(t, "POST", fmt.Sprintf("%s/v1/mutations/%sT%d", s.url, write[0], i), bearer, rand.Text(), `{"input":`+write[1]+`}`)
	if (code == 200) != allowed {
		t.Errorf("%s: %s by %v = %d %s, want allowed %v", policy, write[2], claims, code, body, allowed)
	}
}

func TestDoctorReportsChangedPolicies(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE notes (id int PRIMARY KEY, open boolean); CREATE TABLE other (id int PRIMARY KEY);
		CREATE FUNCTION inner_rule() RETURNS boolean LANGUAGE sql AS 'SELECT true'; CREATE FUNCTION allowed() RETURNS boolean LANGUAGE sql AS 'SELECT inner_rule()';
		ALTER TABLE notes ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON notes USING (allowed()) WITH CHECK (open); GRANT ALL ON notes TO PUBLIC`)
	_, out := initProject(t, "--database", db.url, "--copy-policies")
	wantInText(t, out, "name it with --role")
	// Without the role, changed policies would close the entity, and doctor would fail.
	db.super("GRANT pg_monitor TO " + db.role)
	for i, change := range []string{
		"CREATE OR REPLACE FUNCTION inner_rule() RETURNS boolean LANGUAGE sql AS 'SELECT false'",
		"ALTER POLICY p ON notes USING (open)", "REVOKE DELETE ON notes FROM PUBLIC", "ALTER TABLE other ENABLE ROW LEVEL SECURITY",
	} {
		config, _ := initProject(t, "--database", db.url, "--role", "pg_monitor", "--copy-policies")
		if i == 0 {
			wantInText(t, fileText(config), "insert: $actor.id IS NOT NULL AND open", "update: $actor.id IS NOT NULL AND allowed()", "update_check: $actor.id IS NOT NULL AND open")
			wantInText(t, fileText(config), "opens every entity with imported rules")
		}
		wantInText(t, mustRun(t, "doctor", "-c", config), "unchanged since the import")
		db.sql(change)
		wantInText(t, mustRun(t, "doctor", "-c", config), "has changed since the import")
	}
}
