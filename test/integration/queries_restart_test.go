package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	goclient "github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A client moves to a node that has just started. It ends with the database's rows in their order,
// and is sent them again only if they have changed, or their checksum cannot vouch for them.
func TestUnchangedResultIsNotSentAgainAfterARestart(t *testing.T) {
	t.Parallel()
	const padding = 2000
	related := query.Definition{Where: "id IN (SELECT task FROM tags)", Order: "id"}
	included := query.Definition{Order: "id", Include: map[string]query.Include{"tags": {Count: "tag", By: "task"}}}
	for name, c := range map[string]struct {
		before, after query.Definition // after is before, unless it has an order
		change        string
		ids           string // the SQL for the ids of the final rows
		resent        bool
	}{
		"a subquery":         {before: related, ids: "SELECT task FROM tags ORDER BY 1"},
		"an include":         {before: included, ids: "SELECT id FROM tasks ORDER BY 1"},
		"totals":             {before: query.Definition{Group: []string{"id"}, Values: map[string]string{"title": "max(title)"}, Order: "id"}, ids: "SELECT id FROM tasks ORDER BY 1"},
		"a changed subquery": {before: related, change: "DELETE FROM tags WHERE task = 1", ids: "SELECT task FROM tags ORDER BY 1", resent: true},
		"a changed include":  {before: included, change: "DELETE FROM tags WHERE task = 1", ids: "SELECT id FROM tasks ORDER BY 1", resent: true},
		"a hidden order": {
			before: query.Definition{Where: related.Where, Order: "place", Columns: []string{"title"}},
			change: "UPDATE tasks SET place = -place", ids: "SELECT task FROM tags ORDER BY 1 DESC", resent: true,
		},
		"another order with a subquery": {
			before: related, after: query.Definition{Where: related.Where, Order: "id DESC"},
			ids: "SELECT task FROM tags ORDER BY 1 DESC", resent: true,
		},
		"another order of a plain list": {
			before: query.Definition{Order: "id"}, after: query.Definition{Order: "id DESC"},
			ids: "SELECT id FROM tasks ORDER BY 1 DESC", resent: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := app.NewDatabase(t, app.SQLite)
			db.Exec(fmt.Sprintf(`CREATE TABLE tasks (id integer PRIMARY KEY, place integer, title text);
				CREATE TABLE tags (task integer PRIMARY KEY);
				INSERT INTO tasks VALUES (1, 1, '%[1]s'), (2, 2, '%[1]s'), (3, 3, '%[1]s');
				INSERT INTO tags VALUES (1), (2)`, strings.Repeat("x", padding)))
			start := func(def query.Definition) *app.Server {
				def.Name = "tasks"
				return app.Start(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
					return errors.Join(
						n.Entity(tidewire.Entity{Name: "task", From: "tasks", Visible: "TRUE"}),
						n.Entity(tidewire.Entity{Name: "tag", From: "tags", Visible: "TRUE"}),
						n.Query(tidewire.Query{Definition: def, Entity: "task", Guard: tidewire.Public}),
					)
				})
			}
			first := start(c.before)
			var received atomic.Int64
			front := testenv.NewProxy(t, strings.TrimPrefix(first.URL, "http://"), testenv.ProxyOptions{Watch: func() testenv.Hooks {
				return testenv.Hooks{ToClient: func(data []byte) { received.Add(int64(len(data))) }}
			}})
			user := app.Connect(t, goclient.Options{URL: "ws://" + front.Addr})
			tasks, err := user.Query("tasks", nil, goclient.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "the rows have arrived", tasks.Live)

			front.Redirect("127.0.0.1:" + testenv.FreePort(t))
			first.Close()
			front.Cut()
			testenv.Eventually(t, "the client is away", func() bool { return !tasks.Live() })
			if c.change != "" {
				db.Exec(c.change)
			}
			if c.after.Order == "" {
				c.after = c.before
			}
			received.Store(0)
			front.Redirect(strings.TrimPrefix(start(c.after).URL, "http://"))
			testenv.Eventually(t, "the result is live again", tasks.Live)
			var ids []string
			for _, raw := range tasks.Rows() {
				var r struct{ ID json.Number }
				if err := json.Unmarshal(raw, &r); err != nil {
					t.Fatal(err)
				}
				ids = append(ids, r.ID.String())
			}
			if got, want := fmt.Sprint(ids), fmt.Sprint(db.Column(c.ids)); got != want || tasks.Drifts() > 0 {
				t.Errorf("the client has %s after %d drifts, want %s", got, tasks.Drifts(), want)
			}
			if resent := received.Load() > padding; resent != c.resent {
				t.Errorf("the client has received %d bytes; want its rows among them: %t", received.Load(), c.resent)
			}
			db.Exec("DELETE FROM tags WHERE task = 2; DELETE FROM tasks WHERE id = 2")
			testenv.Eventually(t, "the result follows the new node", func() bool { return len(tasks.Rows()) == len(ids)-1 })
		})
	}
}

// The operator learns which limit refuses subscriptions.
func TestLimitOfLiveQueriesIsLogged(t *testing.T) {
	t.Parallel()
	var log testenv.Buffer
	options := tidewire.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Limits: tidewire.Limits{LiveQueries: 2}}
	c := startBoard(t, options, cardsDB(t), board(tidewire.Public)).connect()
	for i := range 5 {
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"%d","query":"board","input":{"list":"%[1]d"}}`, i))
	}
	testenv.Eventually(t, "a warning names the limit", func() bool { return strings.Contains(log.String(), "limits.live_queries") })
}
