package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// anyKey accepts every backend key.
type anyKey struct{}

func (anyKey) Verify(context.Context, string) (auth.Identity, error) {
	return auth.Identity{Subject: "backend"}, nil
}

// render reads a query as a backend does for a page.
func render(t *testing.T, node *app.Server, name, actor string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, node.URL+"/v1/queries/"+name+"?actor="+url.QueryEscape(actor), nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer key")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A backend renders the payroll for a clerk. It must not get what the clerk's socket would not.
func TestReadForAUserAsksTheGuard(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(`CREATE TABLE salaries (id integer PRIMARY KEY, amount integer); INSERT INTO salaries VALUES (1, 5000)`)
	forManagers := func(_ context.Context, a tidewire.Access) error {
		if a.Actor.Claims["role"] != "manager" {
			return tidewire.ErrDenied
		}
		return nil
	}
	node := app.Start(t, tidewire.Options{Database: db.Open(app.OpenOptions{}), Backend: anyKey{}}, func(n *tidewire.Node) error {
		return n.Query(tidewire.Query{Definition: query.Definition{Name: "payroll", From: "salaries", Visible: "TRUE"}, Guard: forManagers})
	})
	for actor, want := range map[string]string{
		`{"id": "ann", "claims": {"role": "clerk"}}`:   "TOPIC_FORBIDDEN",
		`{"id": 7, "role": "clerk"}`:                   "TOPIC_FORBIDDEN",
		`{"id": "bob", "claims": {"role": "manager"}}`: `"amount":5000`,
		`{"id": "bob", "role": "manager"}`:             `"amount":5000`,
		`{"id": null}`:                                 "TOPIC_FORBIDDEN",
		`null`:                                         "TOPIC_FORBIDDEN",
		``:                                             "TOPIC_FORBIDDEN",
	} {
		if got := render(t, node, "payroll", actor); !strings.Contains(got, want) {
			t.Errorf("for %s: got %s, want %s", actor, got, want)
		}
	}
}

// Users have a password hash, and a migration adds a token. Neither may reach a client by any way.
func TestSecretColumnsReachNoClient(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(`CREATE TABLE invites (token varchar(20) PRIMARY KEY, salt text);
			CREATE TABLE users (id integer PRIMARY KEY, name text, password_hash text, invite_token varchar(20) REFERENCES invites (token));
			CREATE TABLE files (id integer PRIMARY KEY, user_id integer REFERENCES users (id), content_hash text);
			INSERT INTO invites VALUES ('key', 'LEAK'); INSERT INTO users VALUES (1, 'ann', 'LEAK', 'key'); INSERT INTO files VALUES (1, 1, 'listed')`)
		var log testenv.Buffer
		options := tidewire.Options{Database: db.Open(app.OpenOptions{}), Backend: anyKey{}, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		rename := tidewire.Write{Entity: "user", Update: map[string]any{"name": "$name"}}
		renameInSQL := tidewire.Write{SQL: []string{"UPDATE users SET name = $name WHERE id = $id RETURNING *"}}
		node := app.Start(t, options, func(n *tidewire.Node) error {
			declare := func(entity string, def query.Definition) error {
				return n.Query(tidewire.Query{Entity: entity, Definition: def, Guard: tidewire.Public})
			}
			return errors.Join(
				n.Entity(tidewire.Entity{Name: "user", From: "users", Visible: "TRUE", Write: "TRUE", Writable: []string{"name"}}),
				n.Entity(tidewire.Entity{Name: "file", From: "files", Visible: "TRUE", Columns: []string{"user_id", "content_hash"}}),
				declare("user", query.Definition{Name: "users"}),
				declare("file", query.Definition{Name: "files", Include: map[string]query.Include{"user": {One: "user", By: "user_id"}}}),
				declare("", query.Definition{Name: "invites", From: "invites"}),
				declare("", query.Definition{Name: "usersInSQL", SQL: "SELECT * FROM users"}),
				declare("", query.Definition{Name: "invitesInSQL", SQL: "SELECT * FROM invites"}),
				n.Mutation(tidewire.Mutation{Name: "rename", Write: &rename, Guard: tidewire.Public}),
				n.Mutation(tidewire.Mutation{Name: "renameInSQL", Write: &renameInSQL, Guard: tidewire.Public}),
			)
		})
		wantNoLeak := func(column string) {
			t.Helper()
			for name, want := range map[string]string{
				"users": column, "usersInSQL": column, "files": `"content_hash":"listed"`, "invites": `"token":"key"`, "invitesInSQL": `"token":"key"`,
			} {
				testenv.Eventually(t, name+" with "+want, func() bool {
					got := render(t, node, name, "")
					if strings.Contains(got, "LEAK") {
						t.Fatalf("%s = %s", name, got)
					}
					return strings.Contains(got, want)
				})
			}
			for _, name := range []string{"rename", "renameInSQL"} {
				input := map[string]any{"id": 1, "name": "bob"}
				answer, err := node.Mutate(t.Context(), tidewire.Actor{ID: "ann"}, name, input, tidewire.MutateOptions{})
				text, _ := json.Marshal(answer) // Its parts are JSON.
				if got := string(text); err != nil || strings.Contains(got, "LEAK") || !strings.Contains(got, `"name":"bob"`) {
					t.Errorf("%s = %s, %v", name, got, err)
				}
			}
		}
		wantNoLeak(`"invite_token":"key"`)
		db.Exec(`ALTER TABLE users ADD reset_token varchar(9) DEFAULT 'LEAK'; ALTER TABLE users ADD city varchar(9) DEFAULT 'Oslo';
			UPDATE users SET name = 'ann'`)
		wantNoLeak(`"city":"Oslo"`)
		for _, column := range []string{"users.password_hash", "users.reset_token"} {
			if n := strings.Count(log.String(), "column="+column); n != 1 {
				t.Errorf("%s is logged %d times, want once:\n%s", column, n, log.String())
			}
		}
	})
}
