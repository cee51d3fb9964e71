package relations_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// fullNode is a node whose budget any result of the query total uses up. Its users are all in one
// organization, and the total is a hundred times that number.
type fullNode struct {
	*app.Server
	org atomic.Int64
}

func startFullNode(t *testing.T) *fullNode {
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE sale (id integer PRIMARY KEY, org integer, n integer); INSERT INTO sale VALUES (1, 1, 100), (2, 2, 200)")
	n := &fullNode{}
	n.org.Store(1)
	options := tidewire.Options{
		Database: db.Open(app.OpenOptions{}), Limits: tidewire.Limits{RelatedBytes: 1},
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) { return n.grant(r.Header.Get("User")), nil },
	}
	total := query.Definition{Name: "total", From: "sale", Visible: "org = $actor.org", Where: "n > $least", Values: map[string]string{"n": "sum(n)"}}
	n.Server = app.Start(t, options, func(node *tidewire.Node) error {
		return node.Query(tidewire.Query{Definition: total, Guard: tidewire.Public})
	})
	return n
}

func (n *fullNode) grant(user string) *tidewire.Grant {
	refresh := func(context.Context) (*tidewire.Grant, error) { return n.grant(user), nil }
	return &tidewire.Grant{Actor: tidewire.Actor{ID: user, Claims: map[string]any{"org": n.org.Load()}}, Session: true, Refresh: refresh}
}

// totalOf follows the total on a connection of its own, which the returned function ends.
func totalOf(t *testing.T, url, user string, least int) (_ *client.LiveQuery, disconnect func()) {
	c := app.NewClient(t, client.Options{URL: url, Header: http.Header{"User": {user}}})
	return must(c.Query("total", map[string]int{"least": least}, client.QueryOptions{})), app.Run(t, c.Run)
}

func awaitTotal(t *testing.T, q *client.LiveQuery, want string) {
	t.Helper()
	testenv.Eventually(t, "the total "+want, func() bool {
		r := q.Result()
		return r.Live && strings.Contains(string(r.Rows[0]), want)
	})
}

func TestAtTheBudgetReturningUsersAndReplacedResultsAreAdmitted(t *testing.T) {
	t.Parallel()
	n := startFullNode(t)
	ann, disconnect := totalOf(t, n.URL, "ann", 1)
	awaitTotal(t, ann, "100")
	disconnect()
	bob, _ := totalOf(t, n.URL, "bob", 2) // This takes the memory of the first result.
	awaitTotal(t, bob, "100")

	ann, _ = totalOf(t, n.URL, "ann", 1)
	awaitTotal(t, ann, "100")
	n.org.Store(2)
	check(t, n.Reauthorize(t.Context(), "bob"))
	awaitTotal(t, bob, "200")
}
