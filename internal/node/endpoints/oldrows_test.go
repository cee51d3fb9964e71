package endpoints

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

// The first ticket is issued before its table is described, and nobody subscribes with it.
func TestOldRowsAreLoadedWhenATicketFirstUpdatesWhatItReads(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]bool{
		"SELECT * FROM tasks WHERE id = 1; UPDATE tasks SET seen = 1":    true,
		"SELECT * FROM tasks WHERE id = 1; INSERT INTO tasks VALUES (1)": false,
		"SELECT * FROM comments WHERE id = 1; UPDATE tasks SET seen = 1": false,
	} {
		s := withTables()
		described := s.tables.schema.Swap(newSchema(row.PostgreSQL, nil))
		s.tables.want(row.Name{Table: "tasks"})
		d := newDraft(s.tables)
		d.add(sql, nil)
		d.seal(s.sealer, s.clock.ticket(0), "")
		s.tables.schema.Store(described)

		store := oldrows.New(oldrows.Options{})
		old := newOldColumns(store, store.Need)
		old.sweep(nil, s.tables.updated())
		if got := store.Loads(described.table(row.Name{Table: "tasks"}).Table); got != want {
			t.Errorf("%s: the old rows load: %t, want %t", sql, got, want)
		}
	}
}
