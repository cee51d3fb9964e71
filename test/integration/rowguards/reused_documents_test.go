package rowguards_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// difference begins the server's answer to a vector.
const difference = "\x00\x01"

// openPage connects an editor to the document of project 7, and sends its empty vector.
func (n *node) openPage(name string) *user {
	editor, _, err := websocket.Dial(n.t.Context(), n.url+"/v1/yjs/page.7", &websocket.DialOptions{Subprotocols: []string{"tidewire.yjs", "tidewire.token." + name}})
	check(n.t, err)
	n.t.Cleanup(func() { _ = editor.CloseNow() })
	// A refused socket may be closed already, which the next read shows.
	_ = editor.Write(n.t.Context(), websocket.MessageBinary, []byte{0, 0, 1, 0})
	return &user{t: n.t, name: name, editor: editor}
}

func (u *user) wantNoSecretUntil(part string) {
	u.t.Helper()
	if all, err := u.readEdits(part); err != nil || bytes.Contains(all, []byte("secret")) {
		u.t.Fatalf("%s waits for %q, and gets %q and the error %v", u.name, part, all, err)
	}
}

func TestEditsThatOutliveTheirRowAreNotOpened(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable)
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, declareEverything(t))
	ann := n.openPage("ann")
	ann.wantEdit(difference)
	ann.edit(1, "secret")
	awaitRowIn(t, db, "edits")
	must(db.SQL.Exec("PRAGMA foreign_keys = OFF;" + deleteSeven))
	n.catchUp()
	db.Exec(foreignSeven)
	if _, err := n.openPage("eve").readEdits("secret"); websocket.CloseStatus(err) != 4403 {
		t.Errorf("got the secret, or the error %v; want a close with 4403", err)
	}
	db.Exec("DELETE FROM edits")
	eve := n.openPage("eve")
	eve.wantNoSecretUntil(difference)
	const cursorOfClientTwo = "\x01\x06\x01\x02\x01\x02{}"
	check(t, eve.editor.Write(t.Context(), websocket.MessageBinary, []byte(cursorOfClientTwo)))
	eve.edit(2, "fresh")
	n.openPage("eve").wantNoSecretUntil("fresh")
}

// slowEdits is a database whose reads of edits wait while it is locked.
type slowEdits struct {
	stallable
	sync.RWMutex
}

func (s *slowEdits) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return s.Database.Read(ctx, func(inner feed.Snapshot) error { return f(slowSnapshot{inner, s}) })
}

type slowSnapshot struct {
	feed.Snapshot
	of *slowEdits
}

func (s slowSnapshot) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	if strings.Contains(q.SQL, ", data FROM") {
		s.of.RLock()
		defer s.of.RUnlock()
	}
	return s.Snapshot.Select(ctx, q)
}

const (
	cascadingEdits   = "CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects ON DELETE CASCADE, data bytea)"
	secretOnPostgres = `INSERT INTO edits (page, data) VALUES (7, '\x01010100040101740673656372657400')`
	freshOnPostgres  = `INSERT INTO edits (page, data) VALUES (7, '\x010102000401017405667265736800')`
)

// declarePages can turn off the comparison, which makes a new row wait for a lost feed.
func declarePages(t *testing.T, neverReused bool) func(*tidewire.Node) {
	return func(n *tidewire.Node) {
		declareProjects(t, n, isMember)
		guard := &tidewire.RowGuard{Entity: "project", Write: "TRUE", NeverReused: neverReused}
		check(t, n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: guard, Updates: "edits"}))
	}
}

func startNeverReusing(t *testing.T, db *app.Database, opts tidewire.Options) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), opts, declarePages(t, true))
	n.catchUp()
	return n
}

// Ann belongs to both rows, so she keeps the old document in the node's memory.
func TestNewRowDoesNotOpenTheCopyInMemory(t *testing.T) {
	t.Parallel()
	for _, withFeed := range []bool{true, false} {
		t.Run(fmt.Sprint("with a feed: ", withFeed), func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			db.Exec(cascadingEdits + ";" + secretOnPostgres)
			slow := &slowEdits{stallable: stallable{Database: db.Open(app.OpenOptions{})}}
			n := startWith(t, slow, tidewire.Options{}, declarePages(t, !withFeed))
			n.openPage("ann").wantEdit("secret")
			if !withFeed {
				defer n.loseFeed(db)()
			}
			slow.Lock()
			db.Exec(deleteSeven + ";" + foreignSeven + "; INSERT INTO members VALUES (7, 'ann', 'viewer')")
			time.AfterFunc(500*time.Millisecond, slow.Unlock)
			n.openPage("eve").wantNoSecretUntil(difference)
		})
	}
}

func TestLateFeedBringsNoEditsOfADeletedRow(t *testing.T) {
	t.Parallel()
	db := openPostgres(t)
	db.Exec(cascadingEdits)
	n := startNeverReusing(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "")
	resume := n.loseFeed(db)
	defer resume()
	db.Exec(secretOnPostgres)
	db.Exec("INSERT INTO projects (id) SELECT generate_series(100, 5000)") // It keeps the feed busy.
	db.Exec(deleteSeven + ";" + foreignSeven)
	eve := n.openPage("eve")
	eve.wantNoSecretUntil(difference)
	resume()
	n.awaitFeed()
	db.Exec(freshOnPostgres)
	eve.wantNoSecretUntil("fresh")
}

// The application holds the write lock, and stores the new row's first edit as soon as the document
// has opened. That edit must not count as one of the deleted row.
func TestCleanedDocumentStaysOpenBehindALock(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	must(db.SQL.Exec(reuseSeven))
	n.wantDocument("eve", http.StatusForbidden, "deleted row")
	awaitRowIn(t, db, "_tidewire_leftovers WHERE record ->> 'leftover'")
	db.Exec("DELETE FROM edits")

	locking := must(db.SQL.Begin())
	must(locking.Exec("UPDATE projects SET name = 'locked' WHERE id = 8"))
	unlock := time.AfterFunc(500*time.Millisecond, func() { _ = locking.Rollback() })
	n.wantDocument("eve", http.StatusOK, "")
	if isLocked := unlock.Stop(); !isLocked {
		locking = must(db.SQL.Begin())
	}
	must(locking.Exec(freshEdit))
	check(t, locking.Commit())
	n.wantDocument("eve", http.StatusOK, "fresh")
}

// The foreign key goes with its table, and the new row lets it be added again.
func TestEditsOfADroppedTableAreNotOpened(t *testing.T) {
	t.Parallel()
	const table = `CREATE TABLE notes (id serial PRIMARY KEY, owner text,
		created_at timestamptz NOT NULL DEFAULT now());`
	db := openPostgres(t)
	db.Exec(table + "INSERT INTO notes VALUES (7, 'ann');" +
		strings.Replace(cascadingEdits, "projects", "notes", 1) + ";" + secretOnPostgres)
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		check(t, n.Entity(tidewire.Entity{Name: "note", From: "notes", Visible: "owner = $actor.id"}),
			n.Document("page.{id}", tidewire.DocumentOptions{
				Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "note"}, Updates: "edits",
			}))
	})
	n.wantDocument("ann", http.StatusOK, "secret")
	db.Exec("DROP TABLE notes CASCADE;" + table)
	db.Exec(`INSERT INTO notes VALUES (7, 'eve');
		ALTER TABLE edits ADD FOREIGN KEY (page) REFERENCES notes ON DELETE CASCADE`)
	var status int
	var text string
	testenv.Eventually(t, "the document is served or refused", func() bool {
		status, text = n.request("GET", `/v1/documents/page.7?actor={"id":"eve"}`, backendKey, "")
		return status < http.StatusInternalServerError
	})
	if !strings.Contains(text, "deleted row") {
		t.Errorf("eve gets %d %q", status, text)
	}
}
