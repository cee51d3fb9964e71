package relations_test

import (
	"bytes"
	"os"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// exampleDDL has the columns that the queries of examples/workspace read. Its one organization has
// more conversations than a sidebar keeps.
const exampleDDL = `
	CREATE TABLE organizations (id int PRIMARY KEY, name text);
	CREATE TABLE users (id int PRIMARY KEY, name text, email text);
	CREATE TABLE members (id int PRIMARY KEY, organization_id int NOT NULL, user_id int NOT NULL, created_at timestamptz);
	CREATE TABLE invitations (id int PRIMARY KEY, organization_id int NOT NULL, email text, status text, expires_at timestamptz);
	CREATE TABLE conversations (id int PRIMARY KEY, organization_id int NOT NULL, title text);
	CREATE TABLE messages (id int PRIMARY KEY, chat int NOT NULL, author int NOT NULL, created_at timestamptz NOT NULL);
	CREATE TABLE markers (conversation_id int, user_id int, seen timestamptz, PRIMARY KEY (conversation_id, user_id));
	CREATE TABLE links (id text PRIMARY KEY, secret text, conversation_id int NOT NULL, member_id int NOT NULL, expires_at timestamptz NOT NULL);
	CREATE TABLE note_versions (id int PRIMARY KEY, conversation_id int NOT NULL);
	CREATE TABLE visits (user_id int PRIMARY KEY, online boolean, at timestamptz);
	INSERT INTO organizations VALUES (1, '');
	INSERT INTO users SELECT i FROM generate_series(1, 3) i;
	INSERT INTO members SELECT id, 1, id FROM users;
	INSERT INTO conversations SELECT i, 1 FROM generate_series(1, 300) i;
	INSERT INTO messages SELECT id, 300, id, now() FROM users;
	INSERT INTO links VALUES ('link', 'secret', 300, 1, now() + '1 day')`

// declareExample declares the entities and queries of examples/workspace.
func (b *board) declareExample() []query.Definition {
	var config struct {
		Entities []struct{ Name, From, Visible, Write string }
		Queries  []query.Definition
	}
	text := must(os.ReadFile("../../../examples/workspace/tidewire.yaml"))
	check(b.t, yaml.Unmarshal(bytes.ReplaceAll(text, []byte("by: {"), []byte("on: {")), &config))
	for _, e := range config.Entities {
		check(b.t, b.DeclareEntity(live.Entity{Name: e.Name, From: e.From, Visible: e.Visible, Write: e.Write}))
	}
	for _, def := range config.Queries {
		check(b.t, b.DeclareOver(def.Entity, def, nil))
	}
	return config.Queries
}

func TestExampleWorkspaceCostsTheSameInALargeTenant(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(exampleDDL)
	b := newBoard(t, db, live.Options{Audit: -1}, "users", "members", "conversations")
	for _, def := range b.declareExample() {
		if growing := must(b.Compiled(t.Context(), def.Name)).RuleCost().Growing; len(growing) > 0 {
			t.Errorf("%s: %v", def.Name, growing)
		}
	}
	const input = `{"conversation":300}`
	screen := map[string]string{"workspaces": "", "conversation": `{"id":300}`, "messages": input, "versions": input, "links": input}
	var entries []*live.Entry
	for _, actor := range []string{`{"id":1}`, `{"id":9,"link":"link"}`} {
		for name, input := range screen {
			entries = append(entries, must(b.Acquire(t.Context(), name, []byte(input), []byte(actor))))
		}
	}
	b.settle(entries...)
	before := b.Stats().Related
	for _, sql := range []string{
		"INSERT INTO users SELECT -i FROM generate_series(1, 500) i; INSERT INTO members SELECT id, 1, id FROM users WHERE id < 0",
		"INSERT INTO conversations SELECT -i, 1 FROM generate_series(1, 500) i",
	} {
		if got := b.workFor(entries, sql); got != (work{}) || b.Stats().Related != before {
			t.Errorf("%s took %+v and %d bytes", sql, got, b.Stats().Related-before)
		}
	}
}
