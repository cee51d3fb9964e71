package endpoints_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// The node sends ten signals a second. The crowd watches one task, either by one key or by a key
// for each page. The quiet page must be signalled while most of the crowd still waits.
func TestACrowdDelaysOnlyItself(t *testing.T) {
	t.Parallel()
	const crowd = 100
	const ofUser = "SELECT t.* FROM members m JOIN tasks t ON t.team_id = m.team_id WHERE m.id = ?"
	for name, requestOf := range map[string]func(user int) statement{
		"one key":   func(int) statement { return tasksOf(1) },
		"many keys": func(user int) statement { return read(ofUser, user) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := app.NewDatabase(t, app.SQLite)
			db.Exec(tracker + "; CREATE TABLE members (id integer PRIMARY KEY, team_id integer)")
			for user := range crowd {
				db.Exec(fmt.Sprintf("INSERT INTO members VALUES (%d, 1)", user))
			}
			s := startPaced(t, db, app.OpenOptions{}, 10)
			quiet := s.connect("tasks", "members")
			for user := range crowd {
				s.dial().watch(requestOf(user))
			}
			sid := quiet.watch(tasksOf(2))
			quiet.settle()
			db.Exec("UPDATE tasks SET title = 'busy' WHERE id = 1")
			testenv.Eventually(t, "a queue", func() bool { return s.metric("delayed_signals") > 0 })
			db.Exec("UPDATE tasks SET title = 'quiet' WHERE id = 2")
			quiet.await(sid)
			if waiting := s.metric("subscriptions"); waiting < crowd/10 {
				t.Errorf("the quiet page has waited until %v of the crowd were left", waiting)
			}
		})
	}
}
