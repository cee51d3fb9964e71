package integration_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/tidewire/tidewire"
	goclient "github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// CONTRIBUTING.md prints the test below as its model.

// Ann follows her cards. When another program gives one to Bob, she must not keep it.
func TestCardLeavesTheQueryOfItsFormerOwner(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(`CREATE TABLE cards (id integer PRIMARY KEY, owner text);
			INSERT INTO cards VALUES (1, 'ann'), (2, 'bob')`)
		asAnn := func(*http.Request) (*tidewire.Grant, error) {
			return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann"}}, nil
		}
		node, err := tidewire.New(tidewire.Options{Database: db.Open(app.OpenOptions{}), Authenticate: asAnn})
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(
			node.Entity(tidewire.Entity{Name: "card", From: "cards", Visible: "owner = $actor.id"}),
			node.Query(tidewire.Query{Name: "cards", Entity: "card", Guard: tidewire.Authenticated}),
		)
		if err != nil {
			t.Fatal(err)
		}
		app.Run(t, node.Run)
		web := httptest.NewServer(node)
		t.Cleanup(web.Close)

		ann := app.Connect(t, goclient.Options{URL: web.URL})
		cards, err := ann.Query("cards", nil, goclient.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "Ann has her card", func() bool { return len(cards.Rows()) == 1 })

		db.Exec("UPDATE cards SET owner = 'bob' WHERE id = 1")
		testenv.Eventually(t, "Ann has no card", func() bool { return len(cards.Rows()) == 0 })
	})
}
