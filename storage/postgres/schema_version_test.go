package postgres_test

import (
	"testing"
)

// Compilers share descriptions for as long as the version stays the same.
func TestSchemaVersionChangesWithAllThatIsDescribed(t *testing.T) {
	t.Parallel()
	e := prepare(t, `CREATE DOMAIN amount AS int; CREATE TYPE mood AS ENUM ('good'); CREATE TYPE pair AS (a int);
		CREATE TABLE a (id int PRIMARY KEY, code int NOT NULL UNIQUE, n amount, m mood, p pair);
		CREATE TABLE b (id int PRIMARY KEY, a int); CREATE TABLE c (LIKE b); ALTER TABLE a REPLICA IDENTITY USING INDEX a_pkey`)
	last := ""
	for _, step := range []struct {
		sql     string
		changes bool
	}{
		{"SELECT", true},
		{"INSERT INTO b VALUES (1); TRUNCATE b; ANALYZE b", false},
		{"CREATE TEMPORARY TABLE scratch (id int PRIMARY KEY)", false},
		{"ALTER TABLE a ADD x int", true},
		{"ALTER TABLE a ALTER x TYPE text", true},
		{"ALTER TABLE a ALTER x SET DEFAULT 'x'", true},
		{"ALTER TABLE a DROP x", true},
		{"ALTER TABLE a REPLICA IDENTITY USING INDEX a_code_key", true},
		{"ALTER TABLE b ADD FOREIGN KEY (a) REFERENCES a NOT VALID", true},
		{"ALTER TABLE b VALIDATE CONSTRAINT b_a_fkey", true},
		{"ALTER TABLE b DISABLE TRIGGER ALL", true},
		{"ALTER TABLE b DROP CONSTRAINT b_a_fkey", true},
		{"CREATE UNIQUE INDEX ON b (a)", true},
		{"CREATE INDEX ON b (a)", true},
		{"ALTER TABLE b ENABLE ROW LEVEL SECURITY", true},
		{"CREATE POLICY everybody ON b USING (true)", true},
		{"ALTER DOMAIN amount SET NOT NULL", true},
		{"ALTER TYPE mood ADD VALUE 'bad'", true},
		{"ALTER TYPE mood RENAME TO temper", true},
		{"ALTER TYPE pair RENAME TO couple", true},
		{"ALTER TABLE c INHERIT b", true},
		{"ALTER TABLE b RENAME TO t; ALTER TABLE c RENAME TO b; ALTER TABLE t RENAME TO c", true},
	} {
		e.exec(step.sql)
		version, err := e.db.CatalogVersion(t.Context())
		if err != nil || (version != last) != step.changes {
			t.Errorf("after %s: the version %q became %q (error %v)", step.sql, last, version, err)
		}
		last = version
	}
}
