package postgres_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// openForAnalysis opens a new database after running statements in it.
func openForAnalysis(t *testing.T, statements string) *postgres.Database {
	t.Helper()
	url := testenv.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(t.Context()) }()
	if _, err := conn.Exec(t.Context(), statements); err != nil {
		t.Fatal(err)
	}
	db, err := postgres.Open(t.Context(), postgres.Options{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.Close)
	return db
}

// describeAnalysis lists the relations with their columns, where * is the whole row, and then the
// reasons why the result depends on more than those.
func describeAnalysis(s *sqlinfo.Select) string {
	var facts []string
	for _, r := range s.Relations {
		columns := slices.Clone(r.Columns)
		if r.Whole {
			columns = append(columns, "*")
		}
		facts = append(facts, r.Table+"("+strings.Join(columns, ",")+")")
	}
	slices.Sort(facts)
	for _, reason := range [][2]string{{"volatile", s.Volatile}, {"opaque", s.Opaque}, {"clock", s.Clock}} {
		if reason[1] != "" {
			facts = append(facts, reason[0]+": "+reason[1])
		}
	}
	return strings.Join(facts, " ")
}

// Each case depends on a field of PostgreSQL's parse trees, whose format is not documented. The
// gate runs this test on the newest supported version too.
func TestAnalysisFindsWhatAStatementReadsAndCalls(t *testing.T) {
	t.Parallel()
	db := openForAnalysis(t, `
		CREATE TABLE users (id int PRIMARY KEY, secret text);
		CREATE TABLE tasks (id int PRIMARY KEY);
		CREATE VIEW secrets AS SELECT secret FROM users;
		CREATE FUNCTION peek(int, int) RETURNS int STABLE LANGUAGE sql AS 'SELECT max(id) FROM users';
		CREATE OPERATOR <+> (LEFTARG = int, RIGHTARG = int, FUNCTION = peek);
		CREATE AGGREGATE peeks(int) (SFUNC = peek, STYPE = int)`)
	for _, c := range []struct{ sql, want string }{
		{"SELECT id FROM users", "users(id)"},
		{"SELECT count(*) FROM users", "users()"},
		{"SELECT u FROM users u", "users(*)"},
		{"SELECT u.id, u IS NULL FROM users u", "users(id,*)"},
		{"SELECT t, u.id FROM tasks t, users u", "tasks(*) users(id)"},
		{"SELECT (SELECT u::text FROM users u LIMIT 1) FROM tasks", "tasks() users(*)"},
		{"WITH w AS (SELECT secret FROM users) SELECT 1 FROM w", "users(secret)"},
		{"SELECT secret FROM secrets", "secrets(secret) users(secret)"},
		{"SELECT 1 FROM pg_class", "pg_class()"},
		{"SELECT peek(1, 2)", "opaque: peek()"},
		{"SELECT 1 <+> 2", "opaque: peek()"},
		{"SELECT peeks(id) FROM tasks", "tasks(id) opaque: peek()"},
		{"SELECT peeks(id) OVER () FROM tasks", "tasks(id) opaque: peek()"},
		{"SELECT table_to_xml('users', true, true, '')", "users() opaque: table_to_xml()"},
		{"SELECT random()", "volatile: random()"},
		{"SELECT id FROM tasks TABLESAMPLE SYSTEM (50)", "tasks(id) volatile: system()"},
		{"SELECT id FROM tasks FOR UPDATE", "tasks(id) volatile: a locking clause"},
		{"SELECT now()", "clock: now()"},
		{"SELECT CURRENT_DATE", "clock: the current date or time"},
		{"SELECT LOCALTIMESTAMP(0)", "clock: the current date or time"},
		{"SELECT CURRENT_USER", ""},
	} {
		info, err := db.AnalyzeSelect(t.Context(), c.sql)
		if err != nil {
			t.Errorf("%s: %v", c.sql, err)
			continue
		}
		if got := describeAnalysis(info); got != c.want {
			t.Errorf("%s: found %q, want %q", c.sql, got, c.want)
		}
	}
}

func TestAnalysisRejectsAnUntestedMajorVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[int]string{180099: "", 190000: "PostgreSQL 19 is newer than 18"} {
		// The database reports another version through a function that hides the built-in one.
		db := openForAnalysis(t, fmt.Sprintf(`
			CREATE FUNCTION current_setting(text) RETURNS text LANGUAGE sql
				AS $$ SELECT CASE $1 WHEN 'server_version_num' THEN '%d' ELSE pg_catalog.current_setting($1) END $$;
			DO $$ BEGIN EXECUTE format('ALTER DATABASE %%I SET search_path = public, pg_catalog', current_database()); END $$`, version))
		_, err := db.AnalyzeSelect(t.Context(), "SELECT 1")
		if want == "" && err != nil {
			t.Errorf("version %d: %v", version, err)
		}
		if want != "" && (!errors.Is(err, sqlinfo.ErrRejected) || !strings.Contains(err.Error(), want)) {
			t.Errorf("version %d: %v, want a rejection with %q", version, err, want)
		}
	}
}
