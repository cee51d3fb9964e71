package integration_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

// A Go program's declarations are compiled like those of a file, before Run or Redeclare serves any
// of them. That includes rules which nothing uses yet.
func TestProgramIsRefusedWhatDoesNotFitItsDatabase(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(`CREATE TABLE notes (id integer PRIMARY KEY, owner text, team_id integer, body json);
		CREATE TABLE tags (id integer PRIMARY KEY, owner text, team_id integer)`)
	options := tidewire.Options{Database: db.Open(app.OpenOptions{})}
	const own = "owner = $actor.id"
	entities := func(n *tidewire.Node) error {
		return errors.Join(
			n.Entity(tidewire.Entity{Name: "note", From: "notes", Visible: own}),
			n.Entity(tidewire.Entity{Name: "tag", From: "tags", Visible: own}),
		)
	}
	notes := func(def query.Definition) func(*tidewire.Node) error {
		def.Name = "notes"
		return func(n *tidewire.Node) error {
			return n.Query(tidewire.Query{Definition: def, Entity: "note", Guard: tidewire.Authenticated})
		}
	}
	for want, declare := range map[string]func(*tidewire.Node) error{
		`query "notes": include tag: both tables have the column`: notes(query.Definition{
			Include: map[string]query.Include{"tag": {One: "tag", By: "team_id"}},
		}),
		"operator does not exist: json = json": notes(query.Definition{Where: "body = body"}),
		`entity "mine": delete at 1: `: func(n *tidewire.Node) error {
			return n.Entity(tidewire.Entity{Name: "mine", From: "tags", Visible: own, Delete: "onwer = $actor.id"})
		},
	} {
		serving := app.NewNode(t, options)
		for how, err := range map[string]error{
			"Run":       runBriefly(t, app.NewNode(t, options, entities, declare)),
			"Redeclare": serving.Redeclare(t.Context(), app.NewNode(t, options, entities, declare), nil),
		} {
			if !errors.Is(err, &wire.Error{Code: wire.CodeConfigInvalid}) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want CONFIG_INVALID with %q", how, err, want)
			}
		}
	}
}

// A query that is declared after the verdict is compiled when it is first used.
func TestLateQueryWithAnAmbiguousIncludeIsRefused(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE notes (id integer PRIMARY KEY, team_id integer); CREATE TABLE tags (id integer PRIMARY KEY, team_id integer)")
	node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
		return errors.Join(
			n.Entity(tidewire.Entity{Name: "note", From: "notes", Visible: "TRUE"}),
			n.Entity(tidewire.Entity{Name: "tag", From: "tags", Visible: "TRUE"}),
		)
	})
	if _, err := node.Can(t.Context(), tidewire.Actor{}, "read", "note", 1); err != nil { // It awaits the verdict.
		t.Fatal(err)
	}
	def := query.Definition{Name: "notes", Include: map[string]query.Include{"tag": {One: "tag", By: "team_id"}}}
	if err := node.Query(tidewire.Query{Definition: def, Entity: "note", Guard: tidewire.Public}); err != nil {
		t.Fatal(err)
	}
	if _, err := node.CompiledQuery(t.Context(), "notes"); !strings.Contains(fmt.Sprint(err), "both tables have the column") {
		t.Errorf("got %v, want a refusal of the include", err)
	}
}
