package endpoints_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestAWriteInARequestHidesNoChangeOfAnotherRow(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		expire := read("UPDATE tasks SET title = 'expired' WHERE team_id = 1 AND title = 'pending'")
		requests := map[string][]statement{"expires": {expire, tasksOf(1)}}
		p.expect(requests, "UPDATE tasks SET title = 'paid' WHERE id = 3", "expires")
	})
}
