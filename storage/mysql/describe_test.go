package mysql_test

import "testing"

func TestAColumnThatIsDroppedDuringADescriptionIsNoMissingGrant(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, "CREATE TABLE notes (id int PRIMARY KEY, body text, extra int)")
	columns, err := adapter.ColumnsDuring(t.Context(), "notes", func() {
		run(t, db.SQL, "ALTER TABLE notes DROP extra")
	})
	if err != nil || columns != 2 {
		t.Errorf("the table has %d columns (%v), want 2", columns, err)
	}
}
