package mysql_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/storage/mysql"
)

func TestAColumnThatIsDroppedDuringADescriptionIsNoMissingGrant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		drops, wantColumns int
		wantErr            error
	}{
		{1, 1, nil},
		{mysql.DescribeAttempts - 1, 1, nil},
		{mysql.DescribeAttempts, 0, feed.ErrAltered},
	} {
		columns := "id int PRIMARY KEY"
		for i := range c.drops {
			columns += fmt.Sprintf(", extra%d int", i)
		}
		db, adapter := newSchema(t, "CREATE TABLE notes ("+columns+")")
		dropped := 0
		got, err := adapter.ColumnsDuring(t.Context(), "notes", func() {
			if dropped < c.drops {
				run(t, db.SQL, fmt.Sprint("ALTER TABLE notes DROP extra", dropped))
				dropped++
			}
		})
		if got != c.wantColumns || !errors.Is(err, c.wantErr) || errors.Is(err, feed.ErrTableUnfit) {
			t.Errorf("after %d drops: %d columns (%v), want %d (%v)", c.drops, got, err, c.wantColumns, c.wantErr)
		}
	}
}
