package rowguards_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire"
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
	const want = "MySQL has no check of reused keys: set never_reused: true"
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
