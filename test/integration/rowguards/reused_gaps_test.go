package rowguards_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

// remoteStore stands for a store that outlives nodes, and can be down.
type remoteStore struct {
	stream.Store
	down atomic.Bool
}

func newRemoteStore() *remoteStore {
	return &remoteStore{Store: stream.NewMemory(stream.MemoryOptions{})}
}

func (s *remoteStore) Head(ctx context.Context, name string) (stream.Head, error) {
	if s.down.Load() {
		return stream.Head{}, errors.New("the store is down")
	}
	return s.Store.Head(ctx, name)
}

// leaveSecrets runs a node that stores data for project 7, and stops it.
func leaveSecrets(t *testing.T, db *app.Database, visible string) tidewire.Options {
	opts := tidewire.Options{Streams: newRemoteStore()}
	n := startRetaining(t, db, visible, opts)
	n.keepSecrets()
	n.wantBoth("ann/acme", "secret")
	n.stop()
	return opts
}

func TestChangeLogShowsAReuseWhileNoNodeRan(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ statements, user, want string }{
		"reused":     {deleteSeven + ";" + foreignSeven, "eve/other", "deleted row"},
		"renumbered": {"DELETE FROM members; UPDATE projects SET id = 9 WHERE id = 7;" + foreignSeven, "eve/other", "deleted row"},
		"displaced":  {"DELETE FROM members; REPLACE INTO projects VALUES (9, 'seven', 'acme');" + foreignSeven, "eve/other", "deleted row"},
		"moved":      {"UPDATE projects SET org = 'other'", "eve/other", "secret"},
		"upserted":   {"REPLACE INTO projects VALUES (7, 'mine', 'other')", "eve/other", "secret"},
		"restored":   {deleteSeven + "; INSERT INTO projects VALUES (7, 'again', 'acme')", "ann/acme", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			db.Exec("CREATE UNIQUE INDEX names ON projects (name)")
			opts := leaveSecrets(t, db, inOrg)
			db.Exec(c.statements)
			n := startRetaining(t, db, inOrg, opts)
			n.wantBoth(c.user, c.want)

			// The log still has the deletion at the next start, which must not apply it again.
			n.mustRequest("PUT", "/v1/durable-streams/reply.7.second", `"fresh"`)
			n.stop()
			n = startRetaining(t, db, inOrg, opts)
			n.wantBoth(c.user, c.want)
			n.wantRead(c.user, "/v1/durable-streams/reply.7.second", "fresh")
		})
	}
}

func TestChangeLogShowsAReuseInATransactionThatIsTooLarge(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	opened := must(sqlite.OpenDatabase(db.Source, sqlite.DatabaseOptions{MaxBytes: 4096, Logger: quiet}))
	t.Cleanup(func() { _ = opened.Close() })
	n := startWith(t, opened, tidewire.Options{}, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
	n.catchUp()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.wantRead("ann/acme", objectPath, "secret")
	const many = "WITH RECURSIVE n(i) AS (SELECT 100 UNION SELECT i + 1 FROM n WHERE i < 700) INSERT INTO projects (id) SELECT i FROM n"
	db.Exec(deleteSeven + ";" + many + ";" + foreignSeven)
	n.wantRead("eve/other", objectPath, "deleted row")
}

func TestCreationTimeShowsAReuseWhileNoNodeRan(t *testing.T) {
	for name, c := range map[string]struct{ statements, user, want string }{
		"reused":     {deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', CURRENT_TIMESTAMP)", "eve/other", "deleted row"},
		"moved":      {"UPDATE projects SET org = 'other'", "eve/other", "secret"},
		"backfilled": {"UPDATE projects SET created_at = '2021-01-01 00:00:00'", "ann/acme", "secret"},
		"backdated":  {deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', '2019-01-01 00:00:00')", "eve/other", "deleted row"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				db.Exec("ALTER TABLE projects ADD COLUMN created_at timestamptz DEFAULT '2020-01-01 00:00:00'" + datedSeven)
				opts := leaveSecrets(t, db, inOrg)
				db.Exec(c.statements)
				db.Exec("ALTER TABLE projects ADD COLUMN color text") // A migration cuts SQLite's log.
				n := startRetaining(t, db, inOrg, opts)
				db.Exec("UPDATE projects SET color = 'red'")
				n.wantBoth(c.user, c.want)
			})
		})
	}
}

func TestRenamedEntityKeepsItsRecords(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		opts := leaveSecrets(t, db, inOrg)
		first := startRetaining(t, db, inOrg, opts)
		db.Exec(deleteSeven)
		first.catchUp()
		db.Exec(foreignSeven)
		first.wantBoth("eve/other", "deleted row")
		renamed := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
			row := &tidewire.RowGuard{Entity: "board", Key: map[string]string{"id": "board"}}
			check(t,
				n.Entity(tidewire.Entity{Name: "board", From: "projects", Visible: inOrg}),
				n.Object("project.{board}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: row}))
		})
		renamed.wantRead("eve/other", objectPath, "deleted row")
	})
}

func TestObjectsThatNobodyHasOpenedAreProtected(t *testing.T) {
	for _, writer := range []string{"an earlier version", "the object package"} {
		t.Run(writer, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				opts := tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
				if writer == "an earlier version" {
					opts.Streams = newRemoteStore()
					must(opts.Streams.Append(t.Context(), object.LogName("notes.7.a"), []byte("secret"), stream.AppendOptions{}))
				}
				declare := func(n *tidewire.Node) {
					declareProjects(t, n, inOrg)
					check(t, n.Object("notes.{id}.{part}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
				}
				n := startWith(t, db.Open(app.OpenOptions{}), opts, declare)
				n.catchUp()
				if writer == "the object package" {
					check(t, n.Objects().Do(t.Context(), "notes.7.a", func(ctx context.Context, e *object.Event) error {
						_, err := e.AppendFor(ctx, "", "secret", "")
						return err
					}))
				}
				db.Exec(deleteSeven)
				n.catchUp()
				n.stop()
				db.Exec(foreignSeven)
				startWith(t, db.Open(app.OpenOptions{}), opts, declare).wantRead("eve/other", "/v1/objects/notes.7.a/log", "deleted row")
			})
		})
	}
}

const (
	editsTable   = "CREATE TABLE edits (id INTEGER PRIMARY KEY, page INTEGER NOT NULL REFERENCES projects, data BLOB)"
	editsTrigger = "CREATE TRIGGER cleanup AFTER DELETE ON projects BEGIN DELETE FROM edits WHERE page = old.id; END"
	// These insert the Yjs updates of the texts "secret" and "fresh".
	secretEdit = "INSERT INTO edits (page, data) VALUES (7, x'01010100040101740673656372657400')"
	freshEdit  = "INSERT INTO edits (page, data) VALUES (7, x'010102000401017405667265736800')"
	reuseSeven = "PRAGMA foreign_keys = OFF;" + deleteSeven + ";" + foreignSeven
)

func startDocuments(t *testing.T, db *app.Database, opts tidewire.Options) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), opts, declareEverything(t))
	n.catchUp()
	return n
}

func (n *node) wantDocument(user string, wantStatus int, want string) {
	n.t.Helper()
	status, text := n.request("GET", `/v1/documents/page.7?actor={"id":"`+user+`"}`, backendKey, "")
	if status != wantStatus || !strings.Contains(text, want) {
		n.t.Errorf("%s opens the document: %d %q, want %d with %q", user, status, text, wantStatus, want)
	}
}

// Each node here has a new store in memory, as with the default configuration.
func TestLeftoverEditsStayWithheldAcrossRestarts(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	n.stop()
	must(db.SQL.Exec(reuseSeven))
	n = startDocuments(t, db, tidewire.Options{})
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
	n.stop()

	db.Exec("ALTER TABLE projects ADD COLUMN color text") // The log no longer has the deletion.
	n = startDocuments(t, db, tidewire.Options{})
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
	n.mustRequest("POST", "/v1/row-guards/document/page.7/adopt", "")
	n.stop()
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusOK, "secret")
}

func TestNewRowKeepsItsOwnEdits(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + editsTrigger + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	must(db.SQL.Exec(reuseSeven + ";" + freshEdit))
	n.wantDocument("eve", http.StatusOK, "fresh")
	n.stop()
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusOK, "fresh")
}

func TestOutageOfTheStoreOpensNoLeftoverEdits(t *testing.T) {
	t.Parallel()
	db, store := openSQLite(t), newRemoteStore()
	db.Exec(editsTable + ";" + secretEdit)
	store.down.Store(true)
	n := startDocuments(t, db, tidewire.Options{DurableStreams: store})
	n.wantDocument("ann", http.StatusOK, "secret")
	must(db.SQL.Exec(reuseSeven))
	n.wantDocument("eve", http.StatusServiceUnavailable, "record")
	store.down.Store(false)
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
	awaitRowIn(t, db, "_tidewire_leftovers WHERE record ->> 'leftover'") // A slow write ends later.
	store.down.Store(true)
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
}
