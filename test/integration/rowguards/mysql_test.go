package rowguards_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/redis"
)

// openMySQL skips the test unless there is a server.
func openMySQL(t *testing.T) *app.Database {
	t.Parallel()
	return withSchema(app.NewDatabase(t, app.MySQL))
}

func TestMySQLRowGuardsTellSpellingsApart(t *testing.T) {
	db := openMySQL(t)
	db.Exec(`CREATE TABLE pages (id text PRIMARY KEY); INSERT INTO pages VALUES ('home')`)
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		declareProjects(t, n, isMember)
		check(t, n.Entity(tidewire.Entity{Name: "page", From: "pages"}),
			n.Channel("page.{id}", tidewire.ChannelOptions{Guard: tidewire.Public, Row: &tidewire.RowGuard{Entity: "page"}}))
	})
	for _, user := range []string{"Bob", "bób"} {
		other := n.connect(user)
		other.ask("project.7", "")
		other.want("refused", forbidden)
	}
	bob := n.connect("bob")
	bob.ask("page.Home", "")
	bob.want("refused", forbidden)
	for channel, respell := range map[string]string{
		"page.home": `UPDATE pages SET id = 'HOME'`,
		"project.7": `UPDATE members SET user_id = 'bob ' WHERE user_id = 'bob'`,
	} {
		bob.subscribe(channel, "")
		db.Exec(respell)
		bob.want("unsubscribed", forbidden)
	}
}

func TestMySQLRowGuardsFollowABanInAnotherSpelling(t *testing.T) {
	db := openMySQL(t)
	db.Exec(`CREATE TABLE pages (id text PRIMARY KEY); CREATE TABLE bans (name text PRIMARY KEY);
		INSERT INTO pages VALUES ('home'); INSERT INTO bans VALUES ('Ann')`)
	const unbanned = "$actor.id NOT IN (SELECT name FROM bans)"
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		guarded := tidewire.ChannelOptions{Guard: tidewire.Public, Row: &tidewire.RowGuard{Entity: "page"}}
		check(t, n.Entity(tidewire.Entity{Name: "page", From: "pages", Visible: unbanned}),
			n.Channel("page.{id}", guarded))
	})
	ann, bob := n.connect("ann"), n.connect("bob")
	ann.ask("page.home", "")
	ann.want("refused", forbidden)
	bob.subscribe("page.home", "")
	db.Exec("INSERT INTO bans VALUES ('BÓB')")
	n.publish("page.home", "secret")
	bob.want("unsubscribed", forbidden)
}

// The server logs only the deletion of the organization. The rule reads only the teammate.
func TestMySQLEndsASubscriptionThreeCascadesAway(t *testing.T) {
	db := openMySQL(t)
	db.Exec(`CREATE TABLE orgs (id text PRIMARY KEY); INSERT INTO orgs VALUES ('acme');
		ALTER TABLE projects ADD FOREIGN KEY (org) REFERENCES orgs (id) ON DELETE CASCADE;
		INSERT INTO teams VALUES (1, 7); INSERT INTO teammates VALUES (1, 'eve')`)
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		check(t, n.Entity(tidewire.Entity{Name: "teammate", From: "teammates", Visible: "user_id = $actor.id"}),
			n.Channel("team.{team_id}.{user_id}", tidewire.ChannelOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "teammate"}}))
	})
	eve := n.connect("eve")
	eve.subscribe("team.1.eve", "")
	db.Exec("DELETE FROM orgs")
	n.publish("team.1.eve", "secret")
	eve.want("unsubscribed", forbidden)
}

func TestMySQLDeliversNothingAfterARemoval(t *testing.T) {
	db := openMySQL(t)
	n := start(t, db, tidewire.Options{})
	var users []*client // Each has a project of its own.
	for id := 100; id < 300; id++ {
		db.Exec(fmt.Sprintf("INSERT INTO projects (id) VALUES (%d); INSERT INTO members VALUES (%[1]d, 'u%[1]d', 'viewer')", id))
		user := n.connect(fmt.Sprint("u", id))
		user.ask(fmt.Sprint("project.", id), "")
		users = append(users, user)
	}
	for i, user := range users {
		user.want("subscribed", "")
		db.Exec(fmt.Sprint("DELETE FROM members WHERE project_id = ", 100+i))
		n.publish(fmt.Sprint("project.", 100+i), "secret")
		user.want("unsubscribed", forbidden)
	}
}

func TestMySQLServesAClusterOnRedis(t *testing.T) {
	db := openMySQL(t)
	url := "redis://" + testenv.Redis(t).Addr
	var nodes []*node
	for range 2 {
		store := must(redis.New(redis.Options{URL: url, Logger: quiet}))
		t.Cleanup(store.Close)
		app.Run(t, store.Run)
		nodes = append(nodes, start(t, db, tidewire.Options{Cluster: &tidewire.Cluster{Store: store}}))
	}
	for _, n := range nodes {
		testenv.Eventually(t, "both nodes", func() bool { return len(n.Nodes()) == len(nodes) })
	}
	runOracle(t, db, nodes, 10)
}

func TestMySQLRefusesDataUnderAKeyThatMayComeBack(t *testing.T) {
	db := openMySQL(t)
	db.Exec("CREATE TABLE notes (id integer AUTO_INCREMENT PRIMARY KEY); INSERT INTO notes VALUES (7)")
	declare := func(n *tidewire.Node, table string, neverReused bool) {
		check(t, n.Entity(tidewire.Entity{Name: "owner", From: table, Visible: "TRUE"}),
			n.Object("owner.{id}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "owner", NeverReused: neverReused}}))
	}
	refused := must(tidewire.New(tidewire.Options{Database: db.Open(app.OpenOptions{}), Logger: quiet, DrainWindow: -1}))
	declare(refused, "projects", false)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	const want = "MySQL has no full check of reused keys: set never_reused: true"
	if err := refused.Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
	for table, neverReused := range map[string]bool{"projects": true, "notes": false} {
		n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) { declare(n, table, neverReused) })
		n.request("POST", "/v1/objects/owner.7/log", backendKey, `{"text":"first"}`)
		if status, text := n.request("GET", "/v1/objects/owner.7/log", "ann", ""); status != http.StatusOK || !strings.Contains(text, "first") {
			t.Errorf("the object of a row of %s: %d %s", table, status, text)
		}
	}
}

const chats = `CREATE TABLE chats (id integer AUTO_INCREMENT PRIMARY KEY, user_id text);`

const replyPath = "/v1/durable-streams/reply.1"

func startChats(t *testing.T, db *app.Database, visible string) *node {
	return startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		row := &tidewire.RowGuard{Entity: "chat"}
		history := &tidewire.History{}
		check(t, n.Entity(tidewire.Entity{Name: "chat", From: "chats", Visible: visible}),
			n.DurableStream("reply.{id}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: row}),
			n.Channel("chat.{id}", tidewire.ChannelOptions{
				Guard: tidewire.Authenticated, Row: row, History: history,
			}))
	})
}

// readReply returns the first response that is not a retryable error.
func (n *node) readReply(user string) (text string) {
	testenv.Eventually(n.t, "the stream is served or refused", func() bool {
		var status int
		status, text = n.request("GET", replyPath, user, "")
		return status < http.StatusInternalServerError
	})
	return text
}

// All statements are sent at once, so that the new row is inserted before the feed begins again.
func TestMySQLWithholdsTheDataOfATruncatedTable(t *testing.T) {
	t.Parallel()
	const ofBob = "INSERT INTO chats (user_id) VALUES ('bob')"
	for name, c := range map[string]struct {
		statements, reader string
		isWithheld         bool
	}{
		"truncated":     {"TRUNCATE chats;" + ofBob, "bob", true},
		"created again": {"DROP TABLE chats;" + chats + ofBob, "bob", true},
		"behind another migration": {
			"ALTER TABLE chats ADD title text; TRUNCATE TABLE chats;" + ofBob, "bob", true,
		},
		"restored": {"DROP TABLE chats;" + chats + "INSERT INTO chats VALUES (1, 'ann')", "ann", false},
		"migrated and moved": {
			"ALTER TABLE chats ADD title text, FORCE; UPDATE chats SET user_id = 'bob'", "bob", false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := openMySQL(t)
			db.Exec(chats + "INSERT INTO chats (user_id) VALUES ('ann')")
			n := startChats(t, db, "user_id = $actor.id")
			n.mustRequest("PUT", replyPath, `"of ann"`)
			n.wantRead("ann", replyPath, "of ann")
			n.connect("ann").subscribe("chat.1", "")
			n.publish("chat.1", "of ann")

			db.Exec(c.statements)
			if text := n.readReply(c.reader); strings.Contains(text, "of ann") == c.isWithheld {
				t.Errorf("the stream: %s", text)
			}
			reader := n.connect(c.reader)
			reader.subscribe("chat.1", `,"since":{"last":10}`)
			n.publish("chat.1", "later")
			if !c.isWithheld {
				reader.wantData(`"of ann"`)
			}
			reader.wantData(`"later"`)
		})
	}
}

func TestMySQLWithholdsTheDocumentsOfATruncatedTable(t *testing.T) {
	t.Parallel()
	const (
		edits = `CREATE TABLE edits (id integer AUTO_INCREMENT PRIMARY KEY, page integer NOT NULL,
			data longblob, FOREIGN KEY (page) REFERENCES chats (id) ON DELETE CASCADE);`
		ofAnn = "INSERT INTO chats VALUES (7, 'ann');"
		ofBob = "INSERT INTO chats VALUES (7, 'bob');"
	)
	for name, c := range map[string]struct {
		isUnopened bool
		// The node follows each step before the next is sent.
		steps        []string
		reader, want string
	}{
		"truncated":      {false, []string{"TRUNCATE chats;" + ofBob}, "bob", "deleted row"},
		"created again":  {false, []string{"DROP TABLE chats;" + chats + ofBob}, "bob", "deleted row"},
		"deleted":        {false, []string{"DELETE FROM chats;" + ofBob}, "bob", "deleted row"},
		"never opened":   {true, []string{"TRUNCATE chats;" + ofBob}, "bob", "deleted row"},
		"the same owner": {false, []string{"TRUNCATE chats;" + ofAnn}, "ann", "secret"},
		"both emptied": {
			false, []string{"TRUNCATE chats; TRUNCATE edits;" + ofBob + freshEdit}, "bob", "fresh",
		},
		"edits emptied earlier": {
			false,
			[]string{"TRUNCATE edits;" + secretEdit, "TRUNCATE chats;" + ofBob},
			"bob", "deleted row",
		},
		"restored, edits first": {
			true, []string{"TRUNCATE edits;" + secretEdit, "TRUNCATE chats;" + ofAnn}, "ann", "secret",
		},
		"restored, edits last": {
			true, []string{"TRUNCATE chats;" + ofAnn, "TRUNCATE edits;" + secretEdit}, "ann", "secret",
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := openMySQL(t)
			db.Exec(chats + edits + ofAnn + secretEdit)
			n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
				check(t, n.Entity(tidewire.Entity{Name: "chat", From: "chats", Visible: "user_id = $actor.id"}),
					n.Document("page.{id}", tidewire.DocumentOptions{
						Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "chat"}, Updates: "edits",
					}))
			})
			n.request("GET", "/v1/documents/page.8", backendKey, "") // The tables are followed then.
			check(t, n.feed.Probe(t.Context()))
			if !c.isUnopened {
				n.wantDocument("ann", http.StatusOK, "secret")
				awaitRowIn(t, db, "_tidewire_generations")
			}
			for _, step := range c.steps {
				db.Exec("SET foreign_key_checks = 0;" + strings.TrimSuffix(step, ";") +
					"; SET foreign_key_checks = 1")
				check(t, n.feed.Probe(t.Context()))
			}
			var text string
			testenv.Eventually(t, "the document is served or refused", func() bool {
				var status int
				path := `/v1/documents/page.7?actor={"id":"` + c.reader + `"}`
				status, text = n.request("GET", path, backendKey, "")
				return status < http.StatusInternalServerError
			})
			if !strings.Contains(text, c.want) {
				t.Errorf("%s gets %q, want %q", c.reader, text, c.want)
			}
		})
	}
}

// The rows are equal, so only their members tell them apart. Those are too many to be listed.
func TestMySQLComparesTheMembersOfAReseededRow(t *testing.T) {
	t.Parallel()
	const seed = `INSERT INTO chats VALUES (1, NULL); INSERT INTO members (project_id, user_id)
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)
		SELECT 1, 'u' || i FROM n; INSERT INTO members (project_id, user_id) VALUES (1, '%s')`
	for member, want := range map[string]string{"ann": "secret", "eve": "deleted row"} {
		t.Run(member, func(t *testing.T) {
			db := openMySQL(t)
			db.Exec(chats + "INSERT INTO projects (id) VALUES (1);" + fmt.Sprintf(seed, "ann"))
			n := startChats(t, db, "id IN (SELECT project_id FROM members WHERE user_id = $actor.id)")
			n.mustRequest("PUT", replyPath, `"secret"`)
			n.wantRead("ann", replyPath, "secret")
			db.Exec("TRUNCATE members; TRUNCATE chats;" + fmt.Sprintf(seed, member))
			if text := n.readReply(member); !strings.Contains(text, want) {
				t.Errorf("the stream: %s, want %q", text, want)
			}
		})
	}
}
