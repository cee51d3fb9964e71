package documents_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// site is a database with pages, on which ann is an editor, bob a reader, and eve no member.
type site struct {
	t          *testing.T
	db         feed.Database
	isPostgres bool
	isMySQL    bool
	open       func() feed.Database // as another node does
	// run executes SQL as the application, and returns the first column of its rows as text.
	run     func(sql string) []string
	log     testenv.Buffer
	webhook func(context.Context, tidewire.WebhookBatch) error
}

func newSite(t *testing.T, db *app.Database) *site {
	s := &site{t: t, db: db.Open(app.OpenOptions{}), isPostgres: db.Kind == app.Postgres, run: db.Column}
	s.open = func() feed.Database { return db.Open(app.OpenOptions{}) }
	key := "integer PRIMARY KEY"
	if db.Kind == app.MySQL {
		s.isMySQL = true
		key = "integer AUTO_INCREMENT PRIMARY KEY"
		s.run = func(sql string) []string {
			if strings.HasPrefix(sql, "SELECT") {
				return db.Column(sql)
			}
			db.Exec(sql) // It translates the types and the foreign keys.
			return nil
		}
	}
	s.run(`CREATE TABLE pages (id ` + key + `, edited_at timestamp)`)
	s.run(`CREATE TABLE members (page_id integer, user_id text, role text, PRIMARY KEY (page_id, user_id))`)
	s.run(`INSERT INTO pages (id) VALUES (1)`)
	s.run(`INSERT INTO members VALUES (1, 'ann', 'editor'), (1, 'bob', 'reader')`)
	return s
}

func onSites(t *testing.T, test func(*testing.T, *site)) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) { test(t, newSite(t, db)) })
}

// createUpdates creates a table of updates with further columns.
func (s *site) createUpdates(name, columns string) {
	key, binary := "integer PRIMARY KEY", "BLOB"
	if s.isPostgres {
		key, binary = "bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "bytea"
	}
	if s.isMySQL {
		key, binary = "bigint AUTO_INCREMENT PRIMARY KEY", "LONGBLOB"
	}
	s.run(fmt.Sprintf("CREATE TABLE %s (id %s, data %s NOT NULL, %s)", name, key, binary, columns))
}

// literal returns the SQL for the first edit of a Yjs client.
func (s *site) literal(id uint64, text string) string {
	if s.isPostgres {
		return fmt.Sprintf(`'\x%x'`, insertion(id, text))
	}
	return fmt.Sprintf("x'%x'", insertion(id, text))
}

func (s *site) awaitRows(sql, want string) {
	s.t.Helper()
	testenv.Eventually(s.t, sql+" to give "+want, func() bool { return strings.Join(s.run(sql), " ") == want })
}

type declarations map[string]tidewire.DocumentOptions

const (
	pageReference = "page_id integer NOT NULL REFERENCES pages ON DELETE CASCADE"
	isEditor      = "id IN (SELECT page_id FROM members WHERE user_id = $actor.id AND role = 'editor')"
)

func documentOf(entity, write string) tidewire.DocumentOptions {
	return tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: entity, Write: write}, Updates: "edits"}
}

// Verify accepts every backend key.
func (s *site) Verify(context.Context, string) (auth.Identity, error) {
	return auth.Identity{Subject: "operator", Claims: map[string]any{access.RoleClaim: "admin"}}, nil
}

func (s *site) declare(all declarations) *tidewire.Node {
	n := app.NewNode(s.t, tidewire.Options{
		Judged:   true, // The patterns share tables on purpose, and the pages have no time of creation.
		Database: s.db, Backend: s, Webhook: s.webhook, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
		Authenticate: func(r *http.Request) (*tidewire.Grant, error) {
			name, _ := auth.Token(r)
			return &tidewire.Grant{Actor: tidewire.Actor{ID: name}}, nil
		},
	})
	check(s.t, n.Entity(tidewire.Entity{Name: "page", From: "pages", Visible: "id IN (SELECT page_id FROM members WHERE user_id = $actor.id)"}))
	check(s.t, n.Entity(tidewire.Entity{Name: "anyPage", From: "pages", Visible: "TRUE"}))
	check(s.t, n.Entity(tidewire.Entity{Name: "task", From: "tasks", Visible: "TRUE"}))
	for pattern, o := range all {
		check(s.t, n.Document(pattern, o))
	}
	return n
}

func (s *site) start(all declarations) *node { return serve(s.t, s.declare(all)) }

func (n *node) wantAnswer(path string, parts ...string) {
	n.t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("Authorization", "Bearer key")
	w := httptest.NewRecorder()
	n.ServeHTTP(w, r)
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(w.Body.String(), text) == absent {
			n.t.Errorf("GET %s: want %s in %s", path, part, w.Body)
		}
	}
}

// wantContent asks for the whole document, which must have one text and lack the others. So must
// the edits that arrive before it.
func (c *client) wantContent(has string, lacks ...string) {
	c.t.Helper()
	c.send(0, []byte{0})
	for {
		_, message, err := c.conn.Read(c.ctx)
		check(c.t, err)
		for _, text := range lacks {
			if bytes.Contains(message, []byte(text)) {
				c.t.Errorf("got %q, want no %q", message, text)
			}
		}
		if bytes.HasPrefix(message, []byte{0, 1}) {
			if !bytes.Contains(message, []byte(has)) {
				c.t.Errorf("the document is %q, want %q", message, has)
			}
			return
		}
	}
}

func TestAUserMustPassEveryPatternOverATable(t *testing.T) {
	onSites(t, func(t *testing.T, s *site) {
		s.createUpdates("edits", pageReference)
		s.run(`INSERT INTO members VALUES (1, 'banned', 'editor')`)
		page := documentOf("page", isEditor)
		page.Guard = func(_ context.Context, a tidewire.Access) error {
			if a.Actor.ID == "banned" || a.Channel != "page.1" || a.Params["id"] != "1" {
				return tidewire.ErrDenied
			}
			return nil
		}
		comments := documentOf("anyPage", "TRUE")
		comments.Row.Key = map[string]string{"id": "page"}
		n := s.start(declarations{"page.{id}": page, "comments.{page}": comments})

		n.dial("eve", "comments.1").awaitClose(4403)
		n.dial("banned", "comments.1").awaitClose(4403)
		ann, bob := n.open("ann", "comments.1"), n.open("bob", "comments.1")
		bob.insert(1, "forbidden")
		bob.wantContent("") // The answer shows that the edit before it was handled.
		ann.insert(2, "allowed")
		bob.await("allowed")
		n.dial("ann", "page.1").wantContent("allowed", "forbidden")

		s.run(`UPDATE members SET role = 'editor' WHERE user_id = 'bob'`)
		bob.awaitClose(4205)
		bob = n.open("bob", "comments.1")
		bob.insert(3, "promoted")
		ann.await("promoted")
		s.run(`DELETE FROM members WHERE user_id = 'bob'`)
		ann.insert(4, "secret")
		bob.awaitClose(4403)

		n.wantAnswer("/v1/row-guards/document/comments.1?actor=%7B%22id%22:%22bob%22%7D", "page.1 is the same document", `!"shown"`)
		n.wantAnswer("/v1/row-guards/document/comments.1?actor=%7B%22id%22:%22ann%22%7D", `"shown"`)
		n.wantAnswer("/v1/findings", "DOCUMENT_SHARED", "keeps all that is stored")
		if log := s.log.String(); strings.Count(log, `level=ERROR msg="different names lead to one document`) != 1 {
			t.Errorf("want one error in the log:\n%s", log)
		}
	})
}

func TestAReloadAppliesAnotherPatternToOpenDocuments(t *testing.T) {
	t.Parallel()
	s := newSite(t, app.NewDatabase(t, app.SQLite))
	s.createUpdates("edits", pageReference)
	open := documentOf("anyPage", "TRUE")
	n := s.start(declarations{"open.{id}": open})
	n.wantAnswer("/v1/findings", "!DOCUMENT_SHARED")
	eve := n.open("eve", "open.1")
	check(t, n.Redeclare(t.Context(), s.declare(declarations{"open.{id}": open, "view.{id}": documentOf("page", "")}), nil))
	eve.awaitClose(4205)
	n.dial("eve", "open.1").awaitClose(4403)
	// A pattern without a write condition lets nobody write.
	ann := n.open("ann", "open.1")
	n.wantAnswer("/v1/documents", `"readers":1,"writers":0`)

	closed := documentOf("page", "")
	closed.Guard = nil
	check(t, n.Redeclare(t.Context(), s.declare(declarations{"open.{id}": open, "view.{id}": closed}), nil))
	ann.awaitClose(4403)
}

func TestForeignKeysToDifferentTablesKeepTheirDocumentsApart(t *testing.T) {
	t.Parallel()
	s := newSite(t, app.NewDatabase(t, app.SQLite))
	s.run(`CREATE TABLE tasks (id integer PRIMARY KEY)`)
	s.run(`INSERT INTO tasks VALUES (1)`)
	s.createUpdates("edits", "page_id integer REFERENCES pages, task_id integer REFERENCES tasks")
	n := s.start(declarations{"page.{id}": documentOf("page", "TRUE"), "task.{id}": documentOf("task", "TRUE")})
	page, task := n.open("bob", "page.1"), n.open("eve", "task.1")
	n.open("ann", "page.1").insert(1, "PAGE")
	n.open("ann", "task.1").insert(2, "TASK")
	page.await("PAGE")
	task.await("TASK")
	page.wantContent("PAGE", "TASK")
	task.wantContent("TASK", "PAGE")
}

func TestAMappedColumnGivesARowSeveralDocuments(t *testing.T) {
	onSites(t, func(t *testing.T, s *site) {
		s.createUpdates("edits", pageReference)
		s.run(`INSERT INTO edits (page_id, data) VALUES (1, ` + s.literal(1, "STORED") + `)`)
		parts := documentOf("page", isEditor)
		parts.Touch = "edited_at"
		n := s.start(declarations{"page.{id}.{part}": parts})
		before := n.dial("ann", "page.1.any")
		before.wantContent("STORED")
		migration := `ADD COLUMN "part" text NOT NULL DEFAULT 'main'`
		if s.isMySQL {
			migration = "ADD COLUMN `part` varchar(191) NOT NULL DEFAULT 'main'"
		}
		n.wantAnswer("/v1/findings", "DOCUMENT_SHARED", strings.ReplaceAll(migration, `"`, `\"`))

		s.run(`ALTER TABLE edits ` + migration)
		parts.Columns = map[string]string{"part": "part"}
		check(t, n.Redeclare(t.Context(), s.declare(declarations{"page.{id}.{part}": parts}), nil))
		before.awaitClose(4205)
		n.wantAnswer("/v1/findings", "!DOCUMENT_SHARED")
		n.dial("eve", "page.1.title").awaitClose(4403)
		n.dial("ann", "page.1.a=b").awaitClose(4403)

		title, body := n.open("bob", "page.1.title"), n.open("bob", "page.1.body")
		titleEditor, bodyEditor := n.open("ann", "page.1.title"), n.open("ann", "page.1.body")
		titleEditor.insert(2, "TITLE")
		bodyEditor.insert(3, "BODY")
		title.await("TITLE")
		body.await("BODY")
		s.run(`INSERT INTO edits (page_id, part, data) VALUES (1, 'title', ` + s.literal(4, "BACKEND") + `)`)
		title.await("BACKEND")
		title.wantContent("TITLE", "BODY", "STORED")
		body.wantContent("BODY", "TITLE", "BACKEND", "STORED")
		n.dial("bob", "page.1.main").wantContent("STORED", "TITLE", "BODY")
		n.wantAnswer("/v1/documents", "page.1.title", "page.1.body")

		// The last one to leave has the title compacted, and only the title.
		_ = title.conn.CloseNow()
		_ = titleEditor.conn.CloseNow()
		s.awaitRows(`SELECT part FROM edits ORDER BY part`, "body main title")
		title = n.dial("bob", "page.1.title")
		title.wantContent("BACKEND", "BODY", "STORED")

		s.run(`DELETE FROM edits WHERE part = 'body'`)
		body.awaitClose(4205)
		title.wantContent("TITLE")
		s.awaitRows(`SELECT 'touched' FROM pages WHERE edited_at IS NOT NULL`, "touched")
	})
}

func TestMappedColumnsOfOtherTypes(t *testing.T) {
	t.Parallel()
	s := newSite(t, app.NewDatabase(t, app.Postgres))
	s.run(`CREATE TYPE kind AS ENUM ('note', 'sketch')`)
	s.createUpdates("edits", pageReference+", kind kind NOT NULL, n smallint NOT NULL, sub uuid NOT NULL")
	parts := documentOf("page", isEditor)
	parts.Columns = map[string]string{"kind": "k", "n": "n", "sub": "sub"}
	n := s.start(declarations{"page.{id}.{k}.v{n}.{sub}": parts})
	const sub = "0b0e3f1c-0000-4000-8000-000000000000"
	reader := n.open("bob", "page.1.note.v7."+sub)
	n.open("ann", "page.1.note.v7."+sub).insert(1, "typed")
	reader.await("typed")
	s.awaitRows(`SELECT concat(kind, n, sub) FROM edits`, "note7"+sub)
	n.dial("ann", "page.1.other.v7."+sub).awaitClose(4403)
	s.run(`DELETE FROM pages`)
	reader.awaitClose(4403)
}

func TestColumnsThatCannotTellDocumentsApartAreRejected(t *testing.T) {
	onSites(t, func(t *testing.T, s *site) {
		loose := "text COLLATE NOCASE"
		if s.isPostgres {
			loose = "char(8)"
		}
		if s.isMySQL { // Its texts are all compared by their bytes.
			loose = "set('a')"
		}
		s.createUpdates("edits", pageReference+", optional text, loose "+loose+" NOT NULL DEFAULT '', exact varchar(8) NOT NULL DEFAULT ''")
		parts := documentOf("page", "")
		n := s.start(nil)
		for column, want := range map[string]string{
			"absent": "ADD COLUMN", "optional": "must be NOT NULL", "loose": "tells all spellings apart", "page_id": "another use", "exact": "<nil>",
		} {
			parts.Columns = map[string]string{column: "part"}
			err := n.Redeclare(t.Context(), s.declare(declarations{"page.{id}.{part}": parts}), nil)
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: error = %v, want %q", column, err, want)
			}
		}
		err := s.declare(declarations{"page.{id}.{part}": parts}).Document("whole.{id}", documentOf("page", ""))
		if !strings.Contains(fmt.Sprint(err), "needs a table of its own") {
			t.Errorf("a second pattern: error = %v", err)
		}
	})
}
