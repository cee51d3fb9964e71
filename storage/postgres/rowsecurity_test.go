package postgres_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/storage/postgres"
)

// securedEnv connects as a role that may read t, which has row security, and plain, which has none.
// The role is a member of role_group.
func securedEnv(t *testing.T, role string, change ...func(*postgres.Options)) *env {
	t.Helper()
	e := prepare(t, `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2);
		CREATE TABLE plain (id int PRIMARY KEY); INSERT INTO plain VALUES (1), (2);
		ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE PUBLICATION tidewire FOR TABLE t, plain;
		CREATE ROLE `+role+`_group; CREATE ROLE `+role+` LOGIN REPLICATION IN ROLE `+role+`_group;
		GRANT SELECT ON t, plain TO `+role)
	t.Cleanup(func() {
		e.exec(`DROP OWNED BY ` + role + `, ` + role + `_group; DROP ROLE ` + role + `, ` + role + `_group`)
	})
	o := options(t, strings.Replace(e.url, "postgres@", role+"@", 1))
	for _, f := range change {
		f(&o)
	}
	e.db = open(t, o)
	return e
}

func countRows(t *testing.T, db *postgres.Database, table *row.Table) (n int, err error) {
	err = db.Read(t.Context(), func(s feed.Snapshot) error {
		rows, err := s.Select(t.Context(), feed.Select{Table: table, SQL: `SELECT * FROM ` + table.Name.String()})
		n = len(rows)
		return err
	})
	return n, err
}

func TestOnlyPoliciesThatHideNoRowAreAccepted(t *testing.T) {
	t.Parallel()
	const role = "tidewire_policies"
	e := securedEnv(t, role)
	const reads = `CREATE POLICY a ON t FOR SELECT USING (true); `
	for _, c := range []struct{ ddl, rejection string }{
		{reads, ""},
		{`CREATE POLICY a ON t TO ROLE USING (true); GRANT ALL ON t TO ROLE`, ""},
		{`CREATE POLICY a ON t TO ROLE_group USING (true)`, ""},
		{reads + `CREATE POLICY b ON t USING (id = 1)`, ""},
		{reads + `CREATE POLICY b ON t AS RESTRICTIVE TO postgres USING (id = 1)`, ""},
		{reads + `CREATE POLICY b ON t AS RESTRICTIVE USING (true) WITH CHECK (id = 1)`, ""},
		{reads + `CREATE POLICY b ON t FOR INSERT WITH CHECK (id > 0); GRANT INSERT ON t TO ROLE`, ""},
		{``, "SELECT"},
		{`CREATE POLICY a ON t USING (id > 0)`, "SELECT"},
		{`CREATE POLICY a ON t USING (false)`, "SELECT"},
		{`CREATE POLICY a ON t USING (NULL)`, "SELECT"},
		{`CREATE POLICY a ON t WITH CHECK (true)`, "SELECT"},
		{`CREATE POLICY a ON t TO postgres USING (true)`, "SELECT"},
		{`CREATE POLICY a ON t FOR UPDATE USING (true)`, "SELECT"},
		{`CREATE POLICY a ON t AS RESTRICTIVE USING (true)`, "SELECT"},
		{reads + `CREATE POLICY b ON t AS RESTRICTIVE TO ROLE_group USING (id = 1)`, `policy "b"`},
		// A write would take a row that it may not change for a deleted one.
		{reads + `GRANT UPDATE (id) ON t TO ROLE`, "UPDATE"},
		{reads + `GRANT DELETE ON t TO ROLE`, "DELETE"},
		{reads + `GRANT INSERT ON t TO ROLE`, "INSERT"},
	} {
		e.exec(strings.ReplaceAll(`DROP POLICY IF EXISTS a ON t; DROP POLICY IF EXISTS b ON t;
			REVOKE ALL ON t FROM ROLE; GRANT SELECT ON t TO ROLE; `+c.ddl, "ROLE", role))
		table, err := e.db.Table(t.Context(), named("t"))
		if c.rejection != "" {
			if !errors.Is(err, feed.ErrTableUnfit) || !strings.Contains(err.Error(), c.rejection) {
				t.Errorf("%s: Table = %v, want a rejection that names %s", c.ddl, err, c.rejection)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.ddl, err)
		} else if n, err := countRows(t, e.db, table); n != 2 || err != nil {
			t.Errorf("%s: %d rows, %v", c.ddl, n, err)
		}
	}
}

func TestReadsFailOnceAPolicyHidesRows(t *testing.T) {
	t.Parallel()
	e := securedEnv(t, "tidewire_tightened")
	e.exec(`CREATE POLICY a ON t USING (true)`)
	secured, plain := e.table("t"), e.table("plain")
	e.exec(`ALTER POLICY a ON t USING (id = 1)`)
	if n, err := countRows(t, e.db, secured); err == nil {
		t.Errorf("after ALTER POLICY: %d rows, and no error", n)
	}
	if n, err := countRows(t, e.db, plain); n != 2 || err != nil {
		t.Errorf("another table: %d rows, %v", n, err)
	}
	e.exec(`ALTER POLICY a ON t USING (true); ALTER TABLE plain ENABLE ROW LEVEL SECURITY`)
	if n, err := countRows(t, e.db, plain); err == nil {
		t.Errorf("after ENABLE ROW LEVEL SECURITY: %d rows, and no error", n)
	}
}

func TestChangedRowSecurityIsAReset(t *testing.T) {
	t.Parallel()
	e := securedEnv(t, "tidewire_policy_reset", beat(50*time.Millisecond))
	e.run()
	table := e.table("plain")
	for _, ddl := range []string{
		`ALTER TABLE plain ENABLE ROW LEVEL SECURITY; CREATE POLICY a ON plain USING (true)`,
		`ALTER POLICY a ON plain USING (false); ALTER POLICY a ON plain USING (true)`,
	} {
		e.exec(ddl)
		if r := e.sink.reset(t); r.reason != "table public.plain had its row security changed" {
			t.Errorf("%s: reset: %s", ddl, r.reason)
		}
		if n, err := countRows(t, e.db, table); n != 2 || err != nil {
			t.Errorf("%s: %d rows, %v", ddl, n, err)
		}
	}
}
