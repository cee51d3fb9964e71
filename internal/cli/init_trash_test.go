package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Ann owns room 1, and is a member of Bob's deleted room 2, which she must not restore.
func TestInitGeneratesATrash(t *testing.T) {
	const ddl = `CREATE TABLE users (id text PRIMARY KEY);
		CREATE TABLE rooms (id SERIAL PRIMARY KEY, owner_id text REFERENCES users, name text, "deletedAt" timestamp, deleted_by text REFERENCES users);
		CREATE TABLE room_members (room_id int REFERENCES rooms, user_id text REFERENCES users, PRIMARY KEY (room_id, user_id));
		INSERT INTO users VALUES ('ann'), ('bob');
		INSERT INTO rooms (owner_id, "deletedAt") VALUES ('ann', NULL), ('bob', '2026-01-01 00:00:00'), ('bob', '2026-01-01 00:00:00');
		INSERT INTO room_members VALUES (2, 'ann')`
	withEachDatabase(t, ddl, func(t *testing.T, url string, _ func(string)) {
		config, _ := initProject(t, "--database", url)
		wantInText(t, fileText(config), "writable: [name]", "deleted_by: $actor.id", "name: deletedRoom\n    from: rooms\n    visible: \"FALSE\"")
		mustRun(t, "doctor", "-c", config)
		mustRun(t, "check", "-c", writeConfig(t, strings.NewReplacer(acceptSuggestions...).Replace(fileText(config))))
		s := serveProject(t, config, acceptSuggestions...)
		await := func(query string, rows int) {
			testenv.Eventually(t, "the rows of "+query, func() bool {
				return strings.Count(orPanic(queryOnce(t, s, query, token(t, "ann", nil))), "\n") == rows
			})
		}
		applyMutation(t, s, "deleteRoom", "delete", `{"id":1}`)
		await("rooms", 0)
		await("deletedRooms", 2)
		applyMutation(t, s, "restoreRoom", "restore", `{"id":1}`)
		await("rooms", 1)
		if code, body := tryMutation(t, s, "restoreRoom", "foreign", `{"id":2}`); code != http.StatusForbidden {
			t.Errorf("restoring Bob's room: %d %s", code, body)
		}
	})
}

// The domain stands for pgvector's type, of which init reads only the name.
func TestInitServesTablesWithoutPolicies(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE DOMAIN vector AS text;
		CREATE TABLE icons (id serial PRIMARY KEY, icon text, position text COLLATE "und-x-icu");
		CREATE TABLE pages (id serial PRIMARY KEY, user_id text, icon int REFERENCES icons, embedding vector, search tsvector);
		ALTER TABLE pages ENABLE ROW LEVEL SECURITY; ALTER TABLE icons ENABLE ROW LEVEL SECURITY;
		INSERT INTO pages (user_id) VALUES ('ann'), ('bob')`)
	config, out := initProject(t, "--database", db.url)
	wantInText(t, out, "Using 2 of 2 tables")
	wantInText(t, fileText(config), "hide: [embedding, search] # vectors", "writable: [icon]")
	wantNotInText(t, mustRun(t, "doctor", "--verbose", "-c", config)+mustRun(t, "check", "-c", config), "INCLUDE_", "QUERY_REREAD", "ROW_SECURITY")
	if got := visibleIDs(t, serveProject(t, config, acceptSuggestions...), token(t, "ann", nil), "pages"); got != "1" {
		t.Errorf("Ann's pages = %q, want 1", got)
	}

	shortBy := db.config("") + `
entities: [{name: icon, from: icons, writable: [icon]}, {name: page, from: pages, writable: [icon]}]
queries: [{name: pages, entity: page, guard: public, include: {picture: {one: icon, by: icon}}}]`
	out, _, _ = tw(t, nil, "doctor", "--timeout", "1ns", "-c", writeConfig(t, shortBy))
	wantInText(t, out, "CHECK_INCOMPLETE")
	wantNotInText(t, out, "INCLUDE_AMBIGUOUS")

	db.sql("CREATE POLICY shown ON icons USING (true)")
	_, out = initProject(t, "--database", db.url)
	wantInText(t, out, "pages: it has row-level security and no policy", "name it in init --tables")
	config, _ = initProject(t, "--database", db.url, "--tables", "*,pages")
	wantInText(t, fileText(config), "from: pages\n    visible: \"FALSE\"")
}
