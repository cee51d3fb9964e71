package rowguards_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// underPolicy limits the table projects by a policy, and returns the options for it.
func underPolicy(db *app.Database, policy string) tidewire.Options {
	createReader.Do(func() { db.Exec("CREATE ROLE reader") })
	db.Exec(`GRANT SELECT, UPDATE ON ALL TABLES IN SCHEMA public TO reader; ALTER TABLE projects ENABLE ROW LEVEL SECURITY;
		CREATE POLICY shared ON projects USING (` + policy + `)`)
	return tidewire.Options{RowSecurity: tidewire.RowSecurity{Role: "reader", AnonymousRole: "reader", Settings: map[string]any{"app.user": "sub"}}}
}

var createReader sync.Once

func stamp(at time.Time) string { return at.UTC().Format("'2006-01-02T15:04:05.000Z'") }

// soon returns a time that the columns of both databases store exactly.
func soon(in time.Duration) time.Time { return time.Now().Add(in).Truncate(time.Millisecond) }

// wantJustAfter checks the time of an event that has just been seen.
func wantJustAfter(t *testing.T, what string, at time.Time) {
	t.Helper()
	switch late := time.Since(at); {
	case late < 0:
		t.Errorf("%s came %v before its time", what, -late)
	case late > time.Second:
		testenv.TooSlow(t, "%s came %v after its time, want at most 1s", what, late)
	}
}

// shortening ends the links of bob and dee soon, keeps that of ann, and returns the end.
type shortening func(db *app.Database, n *node) (end time.Time)

func TestShareLinkBeginsAndEndsAtItsTimes(t *testing.T) {
	testShareLinks(t, func(db *app.Database, _ *node) time.Time {
		end := soon(300 * time.Millisecond)
		db.Exec("UPDATE links SET ends = " + stamp(end) + " WHERE id <> 'ann'")
		return end
	})
}

func TestExtendedShareLinkOutlivesItsEarlierEnd(t *testing.T) {
	testenv.RealTime(t)
	testShareLinks(t, func(db *app.Database, n *node) time.Time {
		end := soon(8 * time.Second)
		db.Exec("UPDATE links SET ends = " + stamp(end))
		n.connect("ann").subscribe("project.7", "") // The node now knows the earlier end.
		db.Exec("UPDATE links SET ends = " + stamp(soon(time.Hour)) + " WHERE id = 'ann'")
		return end
	})
}

func testShareLinks(t *testing.T, shorten shortening) {
	t.Parallel()
	const (
		rule   = "id IN (SELECT project_id FROM links WHERE id = $actor.id AND starts <= $now AND ends > $now)"
		policy = "id IN (SELECT project_id FROM links WHERE links.id = current_setting('app.user', true) AND starts <= now() AND ends > now())"
		tables = `CREATE TABLE links (id text PRIMARY KEY, project_id integer, starts timestamptz, ends timestamptz);
			CREATE TABLE edits (id bigserial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea NOT NULL)`
	)
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		db := openSQLite(t)
		db.Exec(strings.NewReplacer("timestamptz", "text", "bigserial PRIMARY KEY", "INTEGER PRIMARY KEY AUTOINCREMENT", "bytea", "blob").Replace(tables))
		testShareLink(t, db, tidewire.Options{}, tidewire.Entity{Visible: rule}, shorten)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		db := openPostgres(t)
		db.Exec(tables)
		testShareLink(t, db, tidewire.Options{}, tidewire.Entity{Visible: rule}, shorten)
	})
	t.Run("policy", func(t *testing.T) {
		t.Parallel()
		db := openPostgres(t)
		db.Exec(tables)
		testShareLink(t, db, underPolicy(db, policy), tidewire.Entity{RowSecurity: true}, shorten)
	})
}

// testShareLink gives bob and dee links that are shortened, and ann one that lasts.
// Nothing is sent to dee, so only the time can end her subscription.
func testShareLink(t *testing.T, db *app.Database, opts tidewire.Options, entity tidewire.Entity, shorten shortening) {
	testenv.Slow(t)
	db.Exec(fmt.Sprintf("INSERT INTO links VALUES ('ann', 7, %[1]s, %[3]s), ('bob', 7, %[2]s, %[3]s), ('dee', 8, %[1]s, %[3]s)",
		stamp(soon(-time.Hour)), stamp(soon(time.Hour)), stamp(soon(2*time.Hour))))
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		entity.Name, entity.From, entity.Writable = "project", "projects", []string{"name"}
		guard, row := tidewire.Authenticated, &tidewire.RowGuard{Entity: "project", Write: "TRUE"}
		check(t, n.Entity(entity),
			n.Query(tidewire.Query{Entity: "project", Guard: guard, Definition: query.Definition{Name: "projects"}}),
			n.Entity(tidewire.Entity{Name: "link", From: "links", Visible: "id = $actor.id AND starts <= $now AND ends > $now"}),
			n.Query(tidewire.Query{Entity: "link", Guard: guard, Definition: query.Definition{Name: "links"}}),
			n.Mutation(tidewire.Mutation{Name: "rename", Guard: guard, Write: &tidewire.Write{Entity: "project", Update: map[string]any{"name": "$name"}}}),
			n.Channel("project.{id}", tidewire.ChannelOptions{Guard: guard, Row: row}),
			n.Channel("log.{id}", tidewire.ChannelOptions{Guard: guard, Row: row, History: &tidewire.History{Size: 100}}),
			n.Object("project.{id}", tidewire.ObjectOptions{Guard: guard, Row: row}),
			n.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: guard, Row: row}),
			n.Document("page.{id}", tidewire.DocumentOptions{Guard: guard, Row: row, Updates: "edits"}))
	})
	n.mustRequest("PUT", streamPath, "")
	wantAccess := func(step string, want bool) {
		t.Helper()
		if _, text := n.request("GET", "/v1/queries/projects?actor="+url.QueryEscape(`{"id":"bob"}`), backendKey, ""); strings.Contains(text, `"acme"`) != want {
			t.Errorf("%s: the read of bob is %s, want the row: %v", step, text, want)
		}
		response := n.open("POST", "/v1/mutations/rename", "bob", `{"input":{"id":7,"name":"seven"}}`, "Idempotency-Key", "key-of-the-step-"+step)
		if (response.StatusCode == http.StatusOK) != want {
			t.Errorf("%s: the write of bob has the status %d, want success: %v", step, response.StatusCode, want)
		}
	}

	rows, links, early := n.connect("bob"), n.connect("bob"), n.connect("bob")
	for name, c := range map[string]*client{"projects": rows, "links": links} {
		c.send(`{"type":"subscribe","sid":"rows","query":%q}`, name)
		c.want("subscribed", "")
		c.want("snapshot", "")
	}
	early.ask("project.7", withStandby)
	early.want("refused", forbidden)
	wantAccess("before", false)
	start := soon(300 * time.Millisecond)
	db.Exec("UPDATE links SET starts = " + stamp(start) + " WHERE id = 'bob'")
	early.want("granted", "")
	wantJustAfter(t, "the grant", start)
	rows.want("patch", "")
	links.want("patch", "")
	wantJustAfter(t, "the row", start)
	wantAccess("during", true)

	ann, bob, dee := n.join("ann"), n.join("bob"), n.connect("dee")
	dee.subscribe("project.8", "")
	n.tell("public")
	ann.wantTold("public")
	bob.wantTold("public")
	end := shorten(db, n)

	dee.want("unsubscribed", forbidden)
	wantJustAfter(t, "the end of the idle channel", end)
	n.tell("secret")
	ann.edit(1, "secret")
	bob.wantRemoved()
	rows.want("patch", "")
	wantJustAfter(t, "the end of the rows, channels, stream, object and document", end)
	ann.wantTold("secret")
	wantAccess("after", false)
}

func TestRowGuardAcceptsAStatedInterval(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	db := openPostgres(t)
	db.Exec("CREATE UNLOGGED TABLE sessions (user_id text); INSERT INTO sessions VALUES ('ann'), ('bob')")
	opts := underPolicy(db, "current_setting('app.user', true) IN (SELECT user_id FROM sessions) AND now() > '2020-01-01'")
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		check(t, n.Entity(tidewire.Entity{Name: "project", From: "projects", RowSecurity: true}))
		for name, every := range map[string]time.Duration{"strict": 0, "fast": time.Second, "slow": time.Hour} {
			check(t, n.Channel(name+".{id}", tidewire.ChannelOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project", Every: every}}))
		}
	})
	bob := n.connect("bob")
	bob.ask("strict.7", "")
	bob.want("refused", wire.CodeGuardFailed)
	bob.subscribe("slow.7", "")
	bob.subscribe("fast.7", "")
	db.Exec("DELETE FROM sessions WHERE user_id = 'bob'")
	if f := bob.want("unsubscribed", forbidden); f.SID != "fast.7" {
		t.Errorf("%s has ended, want fast.7", f.SID)
	}
	again := n.connect("bob")
	again.ask("slow.7", "")
	again.want("refused", forbidden)
	n.connect("ann").subscribe("slow.7", "")
}
