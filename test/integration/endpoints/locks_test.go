package endpoints_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestATableThatCannotJoinTheFeedDelaysNoOther(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(tracker)
	p := start(t, db, app.OpenOptions{}).connect()
	job := db.Begin("UPDATE tasks SET title = 'busy' WHERE id = 1")
	p.await(p.watch(tasksOf(1)))

	p.connect("teams")
	if timed := p.issue(tasksOf(1)).Timed; len(timed) > 0 {
		t.Errorf("the other table has waited until the description of %v failed", timed)
	}
	check(t, job.Commit())
	p.connect("tasks")
}

func TestALockedTableAffectsOnlyItsOwnPages(t *testing.T) {
	testenv.Rare(t) // The tests give a lookup several seconds.
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	p := openTracker(db, t, app.OpenOptions{})
	// The sessions have a second lookup, which always follows the one of the locked table.
	sessionsOf := func(slug string) []statement {
		return []statement{read(`SELECT s.* FROM sessions s JOIN comments c ON c.id = s.user_id
			JOIN teams t ON t.id = c.task_id WHERE t.slug = ?`, slug)}
	}
	requests := map[string][]statement{
		"locked": {commentsOf(2)}, "acme": sessionsOf("acme"), "other": sessionsOf("other"),
	}
	write := func(id int) string {
		return fmt.Sprintf(`INSERT INTO comments VALUES (%d, 1, 'new');
			INSERT INTO sessions VALUES (%[1]d, 1, 0)`, id)
	}
	p.expect(requests, write(10), "acme")

	migration := db.Begin("LOCK tasks")
	p.expect(requests, write(11), "acme locked")
	failures := p.metric("lookup_failures_total")
	p.expect(requests, write(12), "acme locked")
	if p.metric("lookup_failures_total") != failures {
		t.Error("a further lookup has waited for the lock")
	}

	check(t, migration.Commit())
	p.awaitIgnored(requests["locked"], "UPDATE comments SET body = body || '!' WHERE id = 1")
}
