package rowsecurity_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// In these conditions, @ is the table. The first are within the reach of a translator.
var (
	simpleConditions = []string{
		"owner = auth.uid()", "(SELECT auth.uid()) = owner", "status = 'open'", "status <> 'locked'", "points > 3", "true",
		"auth.jwt() ->> 'plan' = 'pro'", "team = (auth.jwt() -> 'app' ->> 'team')::int", "memo = 'a'",
		"private.is_member(team)", "team IN (SELECT my_teams())", "EXISTS (SELECT FROM members m WHERE m.team = @.team AND m.rank > 0)",
		"has_rank(team)", "has_rank(team, 2)", "counted(team)", "(SELECT count(*) FROM members m WHERE m.team = @.team) > 1",
		"CASE WHEN points > 4 THEN owner = auth.uid() ELSE private.is_member(team) END", "coalesce(auth.jwt() ->> 'plan', 'free') <> 'pro'",
		"role_in(team) IN ('lead', 'member')", "role_in(team) <> 'lead'", "in_parent(team)", "in_parent(team, strict_only => true) IS NOT FALSE",
		"NOT EXISTS (SELECT FROM revoked r WHERE r.jti = auth.jwt() ->> 'jti')", "(auth.jwt() ->> 'exp')::bigint > 1500", "auth.jwt() ->> 'id' <> 'b'",
		"team::text = auth.jwt() -> 'app' ->> 'team'", "auth.jwt() ->> 'trial' <> 'true'", "auth.role() <> 'viewer'", "is_staff()", "is_public_staff()",
		"EXISTS (SELECT FROM members m WHERE m.team = team AND m.who = who AND m.rank > 1)",
		"EXISTS (SELECT FROM teams t LEFT JOIN members m ON m.team = t.id AND m.who = auth.uid() WHERE t.id = @.team AND (t.parent = 2 OR m.rank > 0))",
		"team IN (SELECT t.id FROM teams t LEFT JOIN members m ON m.team = t.id AND m.rank = 2 WHERE m.id IS NULL)",
		"current_setting('app.bypass', true) = 'on' OR points < 5", "status = current_setting('app.status')",
	}
	proceduralConditions = []string{
		"inherited(team)", "whole_row(team)", "team ~>~> 0", "id % 3 <> 0",
		"EXISTS (SELECT FROM leads l WHERE l.team = @.team AND l.who = auth.uid())", "current_user = 'anon'",
		"length(memo) = 1", "NOT is_revoked()", "auth.jwt() ->> 'role' <> 'guest'", "auth.role() NOT IN ('guest', 'viewer')",
		`NOT auth.jwt() @> '{"jti": "t1"}'`, "team = cached_team('app.local', true)", "team = cached_team('app.session', false)",
	}
	// PostgreSQL evaluates these, and their reads of members are tied to the actor or to the row.
	tiedToActor = []string{
		"best_rank(team) > 0", "best_rank(team, person => auth.uid()) IS NULL", "team IN (SELECT r.team FROM ranks_of_mine() r WHERE r.total > 1)",
		"(SELECT sum(m.rank) FROM members m WHERE m.team = (auth.jwt() -> 'app' ->> 'team')::int) > points",
	}
	tiedToRow = []string{"team_rank(team) % 2 = 0", "best_rank(team, owner) > 0", "(SELECT max(m.rank) FROM members m WHERE m.who = @.owner) = 2"}
	// These look tied, and are not.
	seeminglyTied = []string{
		"next_team_rank(team) % 2 = 0", "(SELECT sum(m.rank) FROM members m WHERE m.who = auth.uid() OR m.team = @.team) % 2 = 0",
		"(SELECT count(*) FROM members m LEFT JOIN teams t ON m.who = auth.uid() AND t.id = m.team WHERE m.rank > 0) % 2 = 0",
	}
	memberPolicies = []string{"true", "who = auth.uid()", "private.is_member(team)", "counted(team) OR rank = 0", "inherited(team)"}
)

func oneOf[T any](r *rand.Rand, options ...T) T { return options[r.IntN(len(options))] }

// generator makes the policies and grants of one table.
type generator struct {
	*rand.Rand
	table      string
	procedural bool // it may use conditions that only PostgreSQL can evaluate
	// testsSignedIn means that it may compare auth.role() with authenticated. That holds for a
	// token whose role is the application's own, although the claim differs.
	testsSignedIn bool
}

func (g generator) condition(depth int) string {
	text := oneOf(g.Rand, simpleConditions...)
	switch n := g.IntN(8); {
	case depth > 0 && n < 3:
		text = g.condition(depth-1) + oneOf(g.Rand, " AND ", " OR ", " OR ") + g.condition(depth-1)
	case g.table == "notes" && n == 3:
		text = "EXISTS (SELECT FROM tasks t WHERE t.id = notes.task_id)"
	case g.testsSignedIn && n == 4 && g.IntN(4) == 0:
		text = "auth.role() = 'authenticated'"
	case g.procedural && n > 3:
		text = oneOf(g.Rand, slices.Concat(proceduralConditions, tiedToActor, tiedToRow, seeminglyTied)...)
	}
	return g.written(text)
}

// written returns a condition for the table, and negates some.
func (g generator) written(text string) string {
	return oneOf(g.Rand, "", "", "", "", "NOT ") + "(" + strings.ReplaceAll(text, "@.", g.table+".") + ")"
}

const maxPolicies = 6

func (g generator) dropPolicies() (sql string) {
	for i := range maxPolicies {
		sql += fmt.Sprintf("DROP POLICY IF EXISTS p%d ON %s;\n", i, g.table)
	}
	return sql
}

// onlyPolicy returns the statements that give the table one policy, and all roles their grants.
func (g generator) onlyPolicy(condition string) string {
	return fmt.Sprintf("%sCREATE POLICY p0 ON %s USING (%s); GRANT ALL ON %[2]s TO anon, authenticated, viewer;\n", g.dropPolicies(), g.table, g.written(condition))
}

// policies returns the statements that replace the table's policies.
func (g generator) policies() (sql string) {
	sql = g.dropPolicies()
	if g.table == "members" {
		return sql + "CREATE POLICY p0 ON members FOR SELECT USING (" + oneOf(g.Rand, memberPolicies...) + ");\n"
	}
	for i := range 1 + g.IntN(maxPolicies) {
		command := oneOf(g.Rand, "ALL", "SELECT", "INSERT", "UPDATE", "DELETE")
		kind, role := oneOf(g.Rand, "PERMISSIVE", "PERMISSIVE", "PERMISSIVE", "RESTRICTIVE"), oneOf(g.Rand, "public", "public", "authenticated", "anon", "viewer")
		if i == 0 {
			command, kind, role = oneOf(g.Rand, "ALL", "ALL", "SELECT"), "PERMISSIVE", oneOf(g.Rand, "public", "authenticated", "authenticated, viewer")
		}
		sql += fmt.Sprintf("CREATE POLICY p%d ON %s AS %s FOR %s TO %s", i, g.table, kind, command, role)
		if command != "INSERT" {
			using := g.condition(1)
			if i == 0 && g.procedural {
				using = g.condition(0) + oneOf(g.Rand, " AND ", " OR ", " OR ") + g.written(oneOf(g.Rand, proceduralConditions...))
			}
			sql += " USING (" + using + ")"
		}
		if command == "INSERT" || (command == "ALL" || command == "UPDATE") && g.IntN(3) == 0 {
			sql += " WITH CHECK (" + g.condition(1) + ")"
		}
		sql += ";\n"
	}
	return sql
}

// grants returns the statements that replace the table's grants.
func (g generator) grants() (sql string) {
	if g.table == "members" {
		return ""
	}
	shown := "id, team, owner, status, points" + map[string]string{"notes": ", task_id"}[g.table]
	sql = "REVOKE ALL ON " + g.table + " FROM anon, authenticated, viewer;\n"
	for _, role := range []string{"anon", "authenticated", "viewer"} {
		privileges := oneOf(g.Rand, "ALL", "ALL", "ALL", "ALL", "SELECT", "SELECT ("+shown+"), INSERT, UPDATE (status, team), DELETE",
			"SELECT ("+shown+", editor), INSERT ("+shown+"), UPDATE")
		if g.IntN(12) == 0 {
			privileges = "INSERT, UPDATE"
		}
		sql += "GRANT " + privileges + " ON " + g.table + " TO " + role + ";\n"
	}
	return sql
}

const (
	oracleUsers = 3
	oracleRows  = 24
)

func (g generator) someone() any {
	if g.IntN(6) == 0 {
		return nil
	}
	return uuid(1 + g.IntN(oracleUsers))
}

// values returns random values for some columns of the table, other than its key.
func (g generator) values() object {
	if g.table == "members" {
		return object{"team": 1 + g.IntN(4), "who": g.someone(), "rank": g.IntN(3), "seen": g.IntN(4)}
	}
	all := object{
		"team": oneOf[any](g.Rand, 1, 1, 2, 3, 4, nil), "owner": g.someone(), "status": oneOf(g.Rand, "open", "open", "done", "locked"),
		"points": oneOf[any](g.Rand, g.IntN(9), g.IntN(9), nil), "memo": oneOf[any](g.Rand, "a", "it's", nil),
	}
	if g.table == "notes" {
		all["task_id"] = g.IntN(oracleRows / 2)
	}
	return all
}
