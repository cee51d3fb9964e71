package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A Go program gets the defaults of the binary, in whatever order it declares things.
func TestProgramCannotOpenATableByMistake(t *testing.T) {
	t.Parallel()
	boards := func(visible string) tidewire.Entity {
		return tidewire.Entity{Name: "board", From: "boards", Visible: visible}
	}
	list := tidewire.Query{Definition: query.Definition{Name: "boards"}, Entity: "board", Guard: tidewire.Authenticated}
	remove := tidewire.Mutation{Name: "remove", Guard: tidewire.Authenticated, Write: &tidewire.Write{Entity: "board", Delete: true}}
	room := tidewire.ChannelOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "board"}}
	statement := tidewire.Query{Definition: query.Definition{Name: "all", SQL: "SELECT id FROM boards"}, Guard: tidewire.Authenticated}
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE boards (id integer PRIMARY KEY, owner text, shared boolean)")
	for want, declare := range map[string]func(n *tidewire.Node) error{
		`query "boards" would show`: func(n *tidewire.Node) error { return errors.Join(n.Entity(boards("")), n.Query(list)) },
		`the row guard of "b.{id}"`: func(n *tidewire.Node) error { return errors.Join(n.Channel("b.{id}", room), n.Entity(boards(""))) },
		"delete the rows of others": func(n *tidewire.Node) error {
			return errors.Join(n.Entity(boards("shared OR owner = $actor.id")), n.Mutation(remove))
		},
		"unfiltered: true": func(n *tidewire.Node) error { return errors.Join(n.Query(statement), runBriefly(t, n)) },
	} {
		node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})})
		if err := declare(node); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestProgramDoesNotRunPastPolicies(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(`CREATE TABLE boards (id integer PRIMARY KEY, owner text); ALTER TABLE boards ENABLE ROW LEVEL SECURITY;
		CREATE POLICY own ON boards USING (owner = current_setting('request.jwt.claim.sub', true))`)
	node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
		return n.Entity(tidewire.Entity{Name: "board", From: "boards", Visible: "TRUE"})
	})
	if err := runBriefly(t, node); !strings.Contains(fmt.Sprint(err), "past its policies") {
		t.Errorf("Run = %v, want a refusal", err)
	}
}

// runBriefly runs a node that should refuse to start.
func runBriefly(t *testing.T, node *tidewire.Node) error {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	return node.Run(ctx)
}

func TestProgramDoesNotGuessTheZoneOfATimestamp(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(`CREATE TABLE links (id integer PRIMARY KEY, ends timestamp);
		ALTER DATABASE "` + db.Column("SELECT current_database()")[0] + `" SET timezone = 'Europe/London'`)
	node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
		return n.Entity(tidewire.Entity{Name: "link", From: "links", Visible: "ends > $now"})
	})
	if err := runBriefly(t, node); !strings.Contains(fmt.Sprint(err), "TimestampsUTC") {
		t.Errorf("Run = %v, want a refusal", err)
	}
}
