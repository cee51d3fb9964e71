package integration_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/sqlite"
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
		"unfiltered: true": func(n *tidewire.Node) error { return n.Query(statement) },
	} {
		node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})})
		if err := errors.Join(declare(node), runBriefly(t, node)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// sharedBoards returns a database in which Ann shares a board, and the entity without a write rule.
func sharedBoards(t *testing.T) (*app.Database, tidewire.Entity) {
	db := app.NewDatabase(t, app.SQLite)
	db.Exec("CREATE TABLE boards (id integer PRIMARY KEY, owner text, shared boolean); INSERT INTO boards VALUES (1, 'ann', true)")
	return db, tidewire.Entity{Name: "board", From: "boards", Visible: "shared OR owner = $actor.id"}
}

// Bob must not delete Ann's board, whether the program never runs its node, declares the mutation
// while it runs, or redeclares it. His guard is a function of the program.
func TestProgramCannotGetAroundTheVerdict(t *testing.T) {
	t.Parallel()
	db, board := sharedBoards(t)
	asBob := func(*http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "bob"}}, nil
	}
	options := tidewire.Options{Database: db.Open(app.OpenOptions{}), Authenticate: asBob}
	declareBoard := func(n *tidewire.Node) error { return n.Entity(board) }
	declareRemove := func(n *tidewire.Node) error {
		anybody := func(context.Context, tidewire.Access) error { return nil }
		return n.Mutation(tidewire.Mutation{Name: "remove", Guard: anybody, Write: &tidewire.Write{Entity: "board", Delete: true}})
	}
	wantRefusal := func(how string, err error) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), "it has no write rule") {
			t.Errorf("%s: got %v, want a refusal", how, err)
		}
	}

	idle := app.NewNode(t, options, declareBoard, declareRemove)
	_, err := idle.Mutate(t.Context(), tidewire.Actor{ID: "bob"}, "remove", map[string]int{"id": 1}, tidewire.MutateOptions{})
	wantRefusal("Mutate", err)
	response := httptest.NewRecorder()
	idle.ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/v1/mutations/remove", strings.NewReader(`{"input":{"id":1}}`)))
	if body := response.Body.String(); !strings.Contains(body, "CONFIG_INVALID") || strings.Contains(body, "board") {
		t.Errorf("a request got %s, want a refusal without the rules", body)
	}

	running := app.Start(t, options, declareBoard)
	if _, err := running.Can(t.Context(), tidewire.Actor{}, "read", "board", 1); err != nil { // It awaits the verdict.
		t.Fatal(err)
	}
	wantRefusal("a late declaration", declareRemove(running.Node))
	wantRefusal("Redeclare", running.Redeclare(t.Context(), idle, nil))
	if got := db.Column("SELECT owner FROM boards"); len(got) != 1 {
		t.Errorf("the boards have the owners %v, want Ann", got)
	}
}

func TestReadingIsNoRightToChange(t *testing.T) {
	t.Parallel()
	db, board := sharedBoards(t)
	node := app.NewNode(t, tidewire.Options{Database: db.Open(app.OpenOptions{})}, func(n *tidewire.Node) error {
		own := tidewire.Entity{Name: "own", From: "boards", Visible: "owner = $actor.id"}
		open := tidewire.Entity{Name: "open", From: "boards", Visible: board.Visible, Update: "TRUE"}
		return errors.Join(n.Entity(board), n.Entity(own), n.Entity(open))
	})
	for question, want := range map[[3]string]bool{
		{"bob", "read", "board"}: true, {"bob", "update", "board"}: false, {"", "delete", "board"}: false,
		{"ann", "delete", "own"}: true, {"bob", "update", "open"}: true, {"bob", "delete", "open"}: false,
	} {
		got, err := node.Can(t.Context(), tidewire.Actor{ID: question[0]}, tidewire.Operation(question[1]), question[2], 1)
		if got != want || err != nil {
			t.Errorf("Can(%q) = %v, %v, want %v", question, got, err, want)
		}
	}
}

// awayDatabase cannot describe a table while it is away.
type awayDatabase struct {
	*sqlite.Database
	isAway atomic.Bool
}

func (db *awayDatabase) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	if db.isAway.Load() {
		return nil, errors.New("connection refused")
	}
	return db.Database.Table(ctx, name)
}

func TestProgramServesNobodyUntilItsDatabaseHasBeenAsked(t *testing.T) {
	t.Parallel()
	tables := app.NewDatabase(t, app.SQLite)
	tables.Exec("CREATE TABLE users (id integer PRIMARY KEY); CREATE TABLE tasks (id integer PRIMARY KEY, author integer REFERENCES users)")
	db := &awayDatabase{Database: tables.Open(app.OpenOptions{}).(*sqlite.Database)}
	db.isAway.Store(true)
	node := app.NewNode(t, tidewire.Options{Database: db}, func(n *tidewire.Node) error {
		return n.Entity(tidewire.Entity{Name: "task", From: "tasks", Visible: "id = $actor.id"})
	})
	done := make(chan error, 1)
	go func() { done <- runBriefly(t, node) }()
	_, err := node.Can(t.Context(), tidewire.Actor{ID: "1"}, "read", "task", 1)
	if !strings.Contains(fmt.Sprint(err), "yet to be checked") {
		t.Errorf("during the outage, Can returned %v", err)
	}
	db.isAway.Store(false)
	if err := <-done; !strings.Contains(fmt.Sprint(err), "RULE_WRONG_TABLE") {
		t.Errorf("Run = %v, want a refusal", err)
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
