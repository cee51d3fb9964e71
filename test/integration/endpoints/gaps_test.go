package endpoints_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

func TestAnyNodeServesAnyTicket(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		first := openTracker(db, t, app.OpenOptions{})
		old := first.issue(tasksOf(1))

		// This node cannot know what has changed before it began to follow the table.
		second := start(t, db, app.OpenOptions{}).connect()
		at := second.await(second.subscribe(old.Ticket, "")).ChangedAt
		second.settle()

		var own, other string
		testenv.Eventually(t, "tickets that the second node keeps", func() bool {
			at = second.await(second.subscribe("none", "")).ChangedAt
			own = second.subscribe(first.issue(tasksOf(1)).Ticket, at)
			other = second.subscribe(first.issue(tasksOf(2)).Ticket, at)
			return len(second.signalled(map[string]string{"own": own, "other": other})) == 0
		})
		first.Close()
		db.Exec("DELETE FROM tasks WHERE id = 1")
		if got := second.signalled(map[string]string{"own": own, "other": other}); !slices.Equal(got, []string{"own"}) {
			t.Errorf("the signals go to %v", got)
		}
	})
}

func TestTheFirstTicketForATableIsSignalled(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(tracker)
		p := start(t, db, app.OpenOptions{}).connect()
		p.await(p.watch(tasksOf(1)))
	})
}

func TestATransactionThatIsTooLargeSignalsItsTables(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{MaxTransaction: 64 << 10})
		sid := p.watch(commentsOf(1))
		var rows []string
		for id := 10; id < 3000; id++ {
			rows = append(rows, fmt.Sprintf("(%d, 2, '%s')", id, strings.Repeat("x", 100)))
		}
		db.Exec("INSERT INTO comments VALUES " + strings.Join(rows, ", ") + ", (9, 1, 'own')")
		p.await(sid)
	})
}

func TestAMigrationSignalsAndIsFollowed(t *testing.T) {
	testenv.Rare(t) // The catalog is checked every five seconds.
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		for _, migration := range []string{
			"ALTER TABLE tasks ADD COLUMN done integer DEFAULT 0",
			`CREATE TABLE next (title varchar(200), team_id integer, id integer PRIMARY KEY);
			INSERT INTO next VALUES ('new', 1, 1); DROP TABLE tasks; ALTER TABLE next RENAME TO tasks`,
		} {
			sid := p.watch(tasksOf(1))
			p.settle()
			db.Exec(migration)
			p.await(sid)
			testenv.Eventually(t, "a ticket that lasts", func() bool {
				sid = p.watch(tasksOf(1))
				return len(p.signalled(map[string]string{"": sid})) == 0
			})
			db.Exec("UPDATE tasks SET title = 'newer' WHERE id = 1")
			p.await(sid)
		}
	})
}

func TestAChangeDuringAnOutageIsSignalled(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		if db.Kind == app.SQLite {
			t.Skip("SQLite has no connection to lose")
		}
		var network *testenv.Proxy
		p := openTracker(db, t, app.OpenOptions{Through: func(url string) string {
			network = testenv.NewProxy(t, url, testenv.ProxyOptions{})
			return network.URL
		}})
		sid := p.watch(commentsOf(1))
		p.settle()
		release := network.Hold(testenv.ToServer)
		network.Cut()
		db.Exec("DELETE FROM comments WHERE id = 1")
		p.await(p.watch(read("CALL anything()"))) // The timer signals without the database.
		release()
		p.await(sid)
	})
}

func TestWhatNoKeyFollowsIsReportedWithItsFix(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		p := openTracker(db, t, app.OpenOptions{})
		db.Exec("CREATE VIEW titles AS SELECT title FROM tasks")
		schema := map[app.Kind]string{app.SQLite: "main", app.Postgres: "public", app.MySQL: "public"}[db.Kind]
		statements := []statement{
			read("SELECT * FROM titles"), read("SELECT * FROM absent"), read("SELECT * FROM tasks"),
			read("SELECT secret_of(?)", "a password"),
		}
		want := []string{"absent", schema + ".titles", "secret_of()"}
		if db.Kind == app.Postgres {
			db.Exec(`CREATE TABLE notes (id integer PRIMARY KEY); ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
				CREATE POLICY own ON notes USING (id IN (SELECT id FROM teams));
				CREATE TABLE logs (line text);
				CREATE SCHEMA tenant; CREATE TABLE files (id integer PRIMARY KEY); CREATE TABLE tenant.files (LIKE files);
				CREATE TABLE users (id integer PRIMARY KEY); CREATE TABLE tenant.users (hash text)`)
			for _, table := range []string{"notes", "logs", "files", "users"} {
				statements = append(statements, read("SELECT * FROM "+table+" WHERE id = 1"))
			}
			want = []string{"absent", "public.logs", "public.notes", "public.titles", "secret_of()", "tenant.files"}
		}
		var findings []byte
		testenv.Eventually(t, fmt.Sprint("the timed sources ", want), func() bool {
			answer := p.issue(statements...)
			_, findings = p.request(http.MethodGet, "/v1/findings", nil)
			return slices.Equal(answer.Timed, want) && slices.Equal(answer.Whole, []string{schema + ".tasks"}) &&
				strings.Count(string(findings), "ENDPOINT_TIMED") == len(want)
		})
		text := string(findings)
		isComplete := strings.Contains(text, "ENDPOINT_TABLE_WHOLE") && strings.Contains(text, "that is a view")
		if !isComplete || strings.Contains(text, "password") {
			t.Errorf("the findings are %s", text)
		}
	})
}

func TestBadRequestsAndTooManyTicketsAreRefused(t *testing.T) {
	t.Parallel()
	p := openTracker(app.NewDatabase(t, app.SQLite), t, app.OpenOptions{})
	for body, want := range map[string]int{
		`{"age_ms": 1.5, "statements": [{"sql": "select :a", "params": {"a": 1}}]}`: http.StatusOK,
		`{"age_ms": 1e300}`:  http.StatusOK,
		`{"statements": []}`: http.StatusBadRequest,
		`{"age_ms": -1}`:     http.StatusBadRequest,
		`{"age_ms": 1`:       http.StatusBadRequest,
		`{"age_ms": 1, "statements": [{"sql": "` + strings.Repeat(" ", 1<<20) + `"}]}`: http.StatusRequestEntityTooLarge,
	} {
		if status, answer := p.request(http.MethodPost, "/v1/tickets", []byte(body)); status != want {
			t.Errorf("%.80s: %d %s", body, status, answer)
		}
	}

	ticket := p.issue(tasksOf(1)).Ticket
	var sids []string
	for range 257 {
		sids = append(sids, p.subscribe(ticket, ""))
	}
	testenv.Eventually(t, "a refusal", func() bool { return p.reply(sids[256]).Code == wire.CodeSubscriptionLimit })
	p.db.Exec("DELETE FROM tasks")
	for _, sid := range sids[:256] {
		p.await(sid)
	}
	if waiting := p.metric("subscriptions"); waiting != 0 {
		t.Errorf("%v subscriptions remain", waiting)
	}
}

func TestAKeyTooLongForTheOldRowsIsReported(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(`CREATE TABLE tokens (id integer PRIMARY KEY, token text);
		INSERT INTO tokens SELECT n, repeat('x', 100) || n FROM generate_series(1, 20000) n`)
	p := start(t, db, app.OpenOptions{}).connect("tokens")
	p.watch(read("SELECT * FROM tokens WHERE token = 'mine'"))
	testenv.Eventually(t, "the finding", func() bool {
		db.Exec("DELETE FROM tokens WHERE id = (SELECT min(id) FROM tokens)")
		p.settle()
		_, findings := p.request(http.MethodGet, "/v1/findings", nil)
		return strings.Contains(string(findings), "ENDPOINT_OLD_ROWS")
	})
}

func TestATableTooLargeForItsOldRowsSignalsWidelyAndIsReported(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(tracker + "; INSERT INTO tasks SELECT n, 2 FROM generate_series(1000, 20000) n")
	db.Exec("ALTER TABLE tasks SET (autovacuum_enabled = false)")
	db.Exec("UPDATE pg_class SET reltuples = 1e9 WHERE relname = 'tasks'")
	p := start(t, db, app.OpenOptions{}).connect("tasks")
	sid := p.watch(tasksOf(1))
	p.settle()
	// A change that arrives while the index may still be loaded is not reported.
	next := 1000
	testenv.Eventually(t, "the finding", func() bool {
		next++
		db.Exec(fmt.Sprint("DELETE FROM tasks WHERE id = ", next))
		p.await(sid)
		_, findings := p.request(http.MethodGet, "/v1/findings", nil)
		return strings.Contains(string(findings), `ALTER TABLE \"public\".\"tasks\" REPLICA IDENTITY FULL`)
	})
}

func TestTheFixForAWholeTableIsItsMissingIndex(t *testing.T) {
	testenv.Rare(t) // The catalog is checked every five seconds.
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(tracker)
		var rows []string
		for id := 10; id < 6000; id++ {
			rows = append(rows, fmt.Sprintf("(%[1]d, %[1]d, 'task')", id))
		}
		db.Exec("INSERT INTO tasks VALUES " + strings.Join(rows, ", "))
		p := start(t, db, app.OpenOptions{}).connect("teams", "tasks")
		team := read("SELECT slug FROM tasks LEFT JOIN teams ON teams.id = team_id WHERE tasks.id = 1")
		var findings struct{ Items []finding.Finding }
		hasIndexFix := func(f finding.Finding) bool { return strings.HasPrefix(f.Fix, "CREATE INDEX") }
		testenv.Eventually(t, "the finding", func() bool {
			p.issue(team)
			_, data := p.request(http.MethodGet, "/v1/findings", nil)
			check(t, json.Unmarshal(data, &findings))
			return slices.ContainsFunc(findings.Items, hasIndexFix)
		})
		_, err := db.SQL.Exec(findings.Items[slices.IndexFunc(findings.Items, hasIndexFix)].Fix)
		check(t, err)
		before := p.metric("whole_tables")
		testenv.Eventually(t, "a key", func() bool { return len(p.issue(team).Whole) == 0 })
		// The findings for the statements of connect are not fixed, so they stay.
		_, data := p.request(http.MethodGet, "/v1/findings", nil)
		if strings.Contains(string(data), "CREATE INDEX") || p.metric("whole_tables") != before-1 {
			t.Errorf("the findings are %s, want all of the %v but that of the index", data, before)
		}
	})
}
