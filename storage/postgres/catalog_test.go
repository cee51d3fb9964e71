package postgres_test

import "testing"

// A column that counts as NOT NULL gets no test for NULL in the statement for the next page.
func TestColumnIsNullableUntilItsConstraintIsValidated(t *testing.T) {
	t.Parallel()
	e := start(t, `CREATE TABLE t (id int PRIMARY KEY, due date, title text NOT NULL);
		INSERT INTO t VALUES (1, NULL, 'a')`)
	if e.value("SELECT (current_setting('server_version_num')::int >= 180000)::text") != "true" {
		t.Skip("scripts/test-matrix runs this test on PostgreSQL 18")
	}
	for _, step := range []struct {
		sql     string
		notNull bool
	}{
		{"ALTER TABLE t ADD CONSTRAINT nn NOT NULL due NOT VALID", false},
		{"DELETE FROM t; ALTER TABLE t VALIDATE CONSTRAINT nn", true},
		{"ALTER TABLE t ADD CHECK (due > '2027-01-01') NOT VALID", true},
	} {
		e.exec(step.sql)
		columns := e.table("t").Columns
		if due, title := columns[1], columns[2]; due.NotNull != step.notNull || !title.NotNull {
			t.Errorf("after %s: NotNull is %t for due and %t for title, want %t and true",
				step.sql, due.NotNull, title.NotNull, step.notNull)
		}
	}
}
