package endpoints_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const tracker = `
	CREATE TABLE teams (id integer PRIMARY KEY, slug varchar(40));
	CREATE TABLE tasks (id integer PRIMARY KEY, team_id integer, title varchar(200));
	CREATE TABLE comments (id integer PRIMARY KEY, task_id integer, body varchar(200));
	CREATE TABLE sessions (id integer PRIMARY KEY, user_id integer, seen integer);
	INSERT INTO teams VALUES (1, 'acme'), (2, 'other');
	INSERT INTO tasks VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 1, 'c');
	INSERT INTO comments VALUES (1, 1, 'a'), (2, 2, 'b');
	INSERT INTO sessions VALUES (1, 1, 0)`

var trackerTables = []string{"teams", "tasks", "comments", "sessions"}

func tasksOf(team int) statement { return read("SELECT * FROM tasks WHERE team_id = ?", team) }

func commentsOf(team int) statement {
	return read("SELECT c.* FROM comments c JOIN tasks t ON t.id = c.task_id WHERE t.team_id = ?", team)
}

// openTracker returns a page whose node gets the old row with each change.
func openTracker(db *app.Database, t *testing.T, open app.OpenOptions) *page {
	t.Helper()
	db.Exec(tracker)
	if db.Kind == app.Postgres {
		for _, table := range trackerTables {
			db.Exec("ALTER TABLE " + table + " REPLICA IDENTITY FULL")
		}
	}
	return start(t, db, open).connect(trackerTables...)
}

// expect watches some requests, runs a write, and compares which of them are signalled.
func (p *page) expect(requests map[string][]statement, write, want string) {
	p.t.Helper()
	sids := map[string]string{}
	for name, statements := range requests {
		sids[name] = p.watch(statements...)
	}
	p.db.Exec(write)
	if got := strings.Join(p.signalled(sids), " "); got != want {
		p.t.Errorf("%s signals %q, want %q", write, got, want)
	}
	for _, sid := range sids {
		p.send(map[string]any{"type": "unsubscribe", "sid": sid})
	}
}

func TestAChangeSignalsOnlyTheRequestsThatItConcerns(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		requests := map[string][]statement{
			"tasks1": {tasksOf(1)}, "tasks2": {tasksOf(2)},
			"comments1": {commentsOf(1)}, "comments2": {commentsOf(2)},
		}
		p.expect(requests, "INSERT INTO comments VALUES (3, 3, 'new')", "comments1")
		p.expect(requests, "UPDATE comments SET task_id = 2 WHERE id = 3", "comments1 comments2")
		p.expect(requests, "UPDATE comments SET task_id = NULL WHERE id = 3", "comments2")
		p.expect(requests, "DELETE FROM comments WHERE id = 3", "")
		p.expect(requests, "UPDATE tasks SET title = 'new' WHERE id = 2", "tasks2")
		p.expect(requests, "UPDATE teams SET slug = 'new' WHERE id = 2", "")
		if db.Kind != app.SQLite {
			p.expect(map[string][]statement{"1": {commentsOf(1)}}, "TRUNCATE TABLE comments", "1")
		}
	})
}

// The lookup for the deleted comment finds its task in another team already.
func TestAParentThatMovesInTheSameCommitSignals(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		p.expect(map[string][]statement{"moved": {commentsOf(1)}},
			"DELETE FROM comments WHERE id = 1; UPDATE tasks SET team_id = 2 WHERE id = 1", "moved")
	})
}

func TestAConditionOutsideALimitNarrowsNothing(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		last := read("SELECT * FROM (SELECT * FROM tasks ORDER BY id DESC LIMIT 1) t WHERE team_id = 1")
		p.expect(map[string][]statement{"last": {last}}, "INSERT INTO tasks VALUES (4, 2, 'd')", "last")
	})
}

func TestValuesAreHashedMoreCoarselyThanTheyAreCompared(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		bySlug := func(slug string) []statement { return []statement{read("SELECT * FROM teams WHERE slug = ?", slug)} }
		requests := map[string][]statement{"acme": bySlug("acme"), "other": bySlug("other")}
		p.expect(requests, "INSERT INTO teams VALUES (3, 'ACME  ')", "acme")
		if db.Kind == app.MySQL {
			p.expect(requests, "INSERT INTO teams VALUES (4, 'ácme')", "acme other")
		}
	})
}

func TestTheRingClosesTheGapBeforeASubscription(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		own, other := p.issue(commentsOf(1)), p.issue(commentsOf(2))
		db.Exec("UPDATE comments SET body = 'new' WHERE id = 1")
		p.settle()
		at := p.await(p.subscribe(own.Ticket, "")).ChangedAt

		// A request may have begun long before the change that has caused it, by its padded age.
		refetched := p.issueAged(250, commentsOf(1))
		got := p.signalled(map[string]string{
			"other":     p.subscribe(other.Ticket, ""),
			"refetched": p.subscribe(refetched.Ticket, at),
			"cached":    p.subscribe(own.Ticket, at),
			"slow":      p.subscribe(p.issueAged(60_000, commentsOf(1)).Ticket, ""),
		})
		if !slices.Equal(got, []string{"cached", "slow"}) {
			t.Errorf("the signals go to %v", got)
		}
	})
}

func TestARequestIgnoresWhatItWritesItself(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		db.Exec(fmt.Sprint("UPDATE sessions SET seen = ", time.Now().Unix()))
		p.settle()
		session := read("SELECT * FROM sessions WHERE user_id = 1")
		requests := map[string][]statement{
			"reads":   {session},
			"touches": {session, read("UPDATE sessions SET seen = ? WHERE id = 1", 5)},
			"inserts": {session, read("INSERT INTO sessions VALUES (?, 1, 0)", 5)},
		}
		p.expect(requests, "UPDATE sessions SET seen = seen + 1", "inserts reads")
		p.expect(requests, "INSERT INTO sessions VALUES (3, 3, 0)", "") // Another user signs in.
		p.expect(requests, "DELETE FROM sessions WHERE id = 3", "")
		p.expect(requests, "INSERT INTO sessions VALUES (2, 1, 0)", "inserts reads touches")
		p.expect(requests, "UPDATE sessions SET seen = 2, user_id = 2 WHERE id = 2", "inserts reads touches")
		p.expect(requests, "DELETE FROM sessions WHERE id = 1", "inserts reads touches")
	})
}

// Ann's page logs its views. Each refetch inserts again, so only the first insert may signal her at
// once. That delays neither a delete, nor Bob.
func TestAnInsertThatMayBeTheRequestsOwnCausesNoLoop(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		ann := openTracker(db, t, app.OpenOptions{})
		logs := []statement{commentsOf(1), read("INSERT INTO comments VALUES (3, 1, 'view')")}
		tabs := map[string][]statement{"1": logs, "2": logs}
		ann.expect(tabs, "INSERT INTO comments VALUES (3, 1, 'view')", "1 2")
		ann.expect(tabs, "INSERT INTO comments VALUES (4, 1, 'view')", "")
		ann.expect(tabs, "DELETE FROM comments WHERE id = 4", "1 2")
		bob := ann.connect()
		bob.expect(tabs, "INSERT INTO comments VALUES (5, 1, 'view')", "1 2")
	})
}

// The read names the schema as Prisma does, and the database stamps each update.
func TestARequestIgnoresWhatItsWriteCauses(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(`CREATE TABLE users (id integer PRIMARY KEY, seen integer, updated_at bigint, role integer);
			INSERT INTO users VALUES (1, 0, 0, 0)`)
		db.Exec(fmt.Sprintf("UPDATE users SET seen = %d, updated_at = %[1]d", time.Now().Unix()))
		users := "public.users"
		if db.Kind == app.SQLite {
			users = "main.users"
		}
		if db.Kind == app.Postgres {
			db.Exec("ALTER TABLE users REPLICA IDENTITY FULL")
		}
		p := start(t, db, app.OpenOptions{}).connect(users)
		requests := map[string][]statement{
			"touches": {read("UPDATE users SET seen = 5"), read("SELECT * FROM " + users + " WHERE id = 1")},
		}
		p.expect(requests, "UPDATE users SET seen = seen + 1, updated_at = updated_at + 1", "")
		p.expect(requests, "UPDATE users SET role = 1, updated_at = updated_at + 1", "touches")
		p.expect(requests, "UPDATE users SET updated_at = updated_at + 1", "touches")
	})
}

func TestAColumnDeclaredAsUUIDIsAKeyOnSQLite(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE notes (id integer PRIMARY KEY, team_id UUID)")
	p := start(t, db, app.OpenOptions{}).connect("notes")
	ofTeam := func(id string) []statement { return []statement{read("SELECT * FROM notes WHERE team_id = ?", id)} }
	requests := map[string][]statement{"text": ofTeam("0a-1b"), "number": ofTeam("1e2")}
	p.expect(requests, "INSERT INTO notes VALUES (1, '0a-1b')", "text")
	p.expect(requests, "INSERT INTO notes VALUES (2, '100')", "number text")
}

func TestCascadesAndTablesWithoutAKeySignal(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		key := ", PRIMARY KEY (team_id, user_id)"
		if db.Kind == app.MySQL {
			key = ""
		}
		db.Exec(`CREATE TABLE orgs (id integer PRIMARY KEY); INSERT INTO orgs VALUES (1), (2);
			CREATE TABLE members (team_id integer REFERENCES orgs (id) ON DELETE CASCADE, user_id integer` + key + `);
			INSERT INTO members VALUES (1, 1), (2, 2)`)
		if db.Kind == app.SQLite {
			_, err := db.SQL.Exec("PRAGMA foreign_keys = ON")
			check(t, err)
		}
		p := start(t, db, app.OpenOptions{}).connect("members")
		ofUser := func(id int) []statement { return []statement{read("SELECT * FROM members WHERE user_id = ?", id)} }
		p.expect(map[string][]statement{"1": ofUser(1), "2": ofUser(2)}, "INSERT INTO members VALUES (1, 2)", "2")
		p.expect(map[string][]statement{"1": ofUser(1)}, "DELETE FROM orgs WHERE id = 1", "1")
	})
}

// PostgreSQL has its default replica identity here, so the node has to restore the old rows.
func TestOtherTenantsCauseNoSignal(t *testing.T) {
	t.Parallel()
	const tenants, screens = 1000, 100
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(tracker + "; DELETE FROM tasks; DELETE FROM comments")
		var tasks, comments []string
		for id := range 6 * tenants {
			tasks = append(tasks, fmt.Sprintf("(%d, %d, 'task')", id, id%tenants))
			comments = append(comments, fmt.Sprintf("(%[1]d, %[1]d, 'comment')", id))
		}
		db.Exec("INSERT INTO tasks VALUES " + strings.Join(tasks, ", "))
		db.Exec("INSERT INTO comments VALUES " + strings.Join(comments, ", "))
		p := start(t, db, app.OpenOptions{}).connect(trackerTables...)
		testenv.Eventually(t, "the old rows", func() bool {
			sid := p.watch(commentsOf(0))
			p.settle()
			id := db.Column("SELECT max(id) FROM tasks WHERE title = 'task' AND team_id > 0")[0]
			db.Exec("UPDATE tasks SET title = 'old' WHERE id = " + id + "; DELETE FROM comments WHERE id = " + id)
			return len(p.signalled(map[string]string{"": sid})) == 0
		})

		sids := map[string]string{}
		for team := range screens {
			sids[fmt.Sprint(team)] = p.watch(tasksOf(team), commentsOf(team))
		}
		for team := screens; team < screens+60; team += 3 {
			db.Exec(fmt.Sprintf("UPDATE comments SET body = 'new' WHERE id = %d", team))
			db.Exec(fmt.Sprintf("DELETE FROM comments WHERE id = %[1]d; DELETE FROM tasks WHERE id = %[1]d", team+1))
			db.Exec(fmt.Sprintf("UPDATE tasks SET team_id = team_id + 1 WHERE id = %d", team+2))
		}
		db.Exec("UPDATE comments SET body = 'new' WHERE id = 1007")
		if got := p.signalled(sids); !slices.Equal(got, []string{"7"}) {
			t.Errorf("the signals go to the teams %v", got)
		}
		if failures := p.metric("lookup_failures_total"); failures > 0 || p.metric("lookups_total") == 0 {
			t.Errorf("%v of %v lookups have failed", failures, p.metric("lookups_total"))
		}
	})
}
