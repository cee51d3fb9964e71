// Package documents_test checks what a node does to the sockets of documents, under the race
// detector. The published providers run in js/e2e.
package documents_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) { os.Exit(testenv.M{M: m}.Run()) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wiki is a database, and what its nodes ask about users. A token is its user's name.
type wiki struct {
	t        *testing.T
	file     *app.Database
	db       *sqlite.Database
	banned   atomic.Bool // the guard denies bob
	revoked  atomic.Bool // bob's credential
	notifies bool        // the changed webhook is declared
	maxBytes int
}

func newWiki(t *testing.T) *wiki {
	t.Parallel()
	a := &wiki{t: t, file: app.NewDatabase(t, app.SQLite)}
	a.db = a.open()
	a.exec(`CREATE TABLE pages (org TEXT, id INTEGER, PRIMARY KEY (org, id))`)
	a.exec(`CREATE TABLE edits (n INTEGER PRIMARY KEY, page INTEGER, owner TEXT, data BLOB, FOREIGN KEY (page, owner) REFERENCES pages (id, org))`)
	a.exec(`INSERT INTO pages VALUES ('acme', 1), ('acme', 2)`)
	return a
}

func (a *wiki) open() *sqlite.Database { return a.file.Open(app.OpenOptions{}).(*sqlite.Database) }

func (a *wiki) exec(sql string, args ...any) {
	a.t.Helper()
	check(a.t, a.db.Write(a.t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(sql, args...)
		return err
	}))
}

// stored returns the rows of all documents, merged, and their number.
func (a *wiki) stored() (merged *yupdate.Update, count int) {
	merged = &yupdate.Update{}
	check(a.t, a.db.Write(a.t.Context(), func(tx *sqlite.Tx) error {
		rows, err := tx.Query(`SELECT data FROM edits`)
		for _, r := range rows {
			merged.Add(must(yupdate.Parse([]byte(r[0].Text()))))
		}
		count = len(rows)
		return err
	}))
	return merged, count
}

type node struct {
	*tidewire.Node
	t    *testing.T
	url  string
	stop func()
}

func (a *wiki) declare(o tidewire.Options, updates string) *tidewire.Node {
	o.Database = a.open()
	o.HelloTimeout = testenv.Patience
	o.Authenticate = func(r *http.Request) (*tidewire.Grant, error) {
		name, _ := auth.Token(r)
		return &tidewire.Grant{Actor: tidewire.Actor{ID: name}, Revoked: func() bool { return name == "bob" && a.revoked.Load() }}, nil
	}
	guard := func(_ context.Context, q tidewire.Access) error {
		if q.Actor.ID == "bob" && a.banned.Load() || q.Actor.ID == "reader" && q.Action == tidewire.ActionPublish {
			return tidewire.ErrDenied
		}
		return nil
	}
	n := app.NewNode(a.t, o)
	check(a.t, n.Entity(tidewire.Entity{Name: "page", From: "pages", Visible: "TRUE"}))
	row := &tidewire.RowGuard{Entity: "page", Write: "TRUE"}
	options := tidewire.DocumentOptions{Guard: guard, Row: row, Updates: updates, MaxBytes: a.maxBytes}
	if a.notifies {
		options.Webhooks = []tidewire.WebhookType{tidewire.WebhookChanged}
	}
	check(a.t, n.Document("{org}.{id}", options))
	return n
}

func (a *wiki) start(o tidewire.Options) *node { return serve(a.t, a.declare(o, "edits")) }

// serve runs a node, and returns when it is ready.
func serve(t *testing.T, n *tidewire.Node) *node {
	server := app.Serve(t, n, "")
	started := &node{n, t, server.URL, server.Close}
	testenv.Eventually(t, "readiness", func() bool { return strings.Contains(started.get("/readyz"), `"ready"`) })
	return started
}

func (n *node) get(path string) string {
	response := must(http.Get(n.url + path))
	defer func() { _ = response.Body.Close() }()
	return string(must(io.ReadAll(response.Body)))
}

// client speaks the protocol of y-websocket.
type client struct {
	t    *testing.T
	ctx  context.Context
	conn *websocket.Conn
}

func (n *node) dial(user, name string) *client {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	n.t.Cleanup(cancel)
	conn, _, err := websocket.Dial(ctx, n.url+"/v1/yjs/"+name, &websocket.DialOptions{Subprotocols: []string{"tidewire.yjs", "tidewire.token." + user}})
	check(n.t, err)
	conn.SetReadLimit(-1)
	n.t.Cleanup(func() { _ = conn.CloseNow() })
	return &client{n.t, ctx, conn}
}

// open returns when the server has sent the document.
func (n *node) open(user, name string) *client {
	c := n.dial(user, name)
	c.send(0, []byte{0})
	c.await("\x00\x01")
	return c
}

func (c *client) send(step byte, data []byte) {
	check(c.t, c.conn.Write(c.ctx, websocket.MessageBinary, yupdate.AppendBytes([]byte{0, step}, data)))
}

// insertion is the first edit of a Yjs client.
func insertion(id uint64, text string) []byte {
	update := append(yupdate.AppendNumber([]byte{1, 1}, id), 0, 4, 1, 1, 't')
	return append(yupdate.AppendBytes(update, text), 0)
}

func (c *client) insert(id uint64, text string) { c.send(2, insertion(id, text)) }

func (c *client) await(part string) {
	c.t.Helper()
	for {
		_, message, err := c.conn.Read(c.ctx)
		check(c.t, err)
		if bytes.Contains(message, []byte(part)) {
			return
		}
	}
}

// awaitClose fails if the word "secret" arrives first.
func (c *client) awaitClose(want websocket.StatusCode) {
	c.t.Helper()
	for {
		_, message, err := c.conn.Read(c.ctx)
		if bytes.Contains(message, []byte("secret")) {
			c.t.Error("an edit arrived after the revocation")
		}
		if err == nil {
			continue
		}
		if got := websocket.CloseStatus(err); got != want {
			c.t.Errorf("closed with %v, want %d", err, want)
		}
		return
	}
}

func TestRevocationsCloseDocumentsOnEveryNode(t *testing.T) {
	a := newWiki(t)
	shared := stream.NewMemory(stream.MemoryOptions{})
	var nodes []*node
	for i := range 2 {
		nodes = append(nodes, a.start(tidewire.Options{Name: fmt.Sprint("node", i), Cluster: &tidewire.Cluster{Store: shared, Address: "http://127.0.0.1:1"}}))
	}
	ann := nodes[0].open("ann", "acme.1")
	for i, c := range []struct {
		revoke func()
		code   websocket.StatusCode
	}{
		{func() { must(nodes[0].Disconnect(t.Context(), "bob")) }, 1008},
		{func() {
			a.banned.Store(true)
			check(t, nodes[0].Reauthorize(t.Context(), "bob"))
		}, 4403},
		{func() {
			a.revoked.Store(true)
			nodes[0].DisconnectRevoked()
			nodes[1].DisconnectRevoked()
		}, 4401},
	} {
		a.banned.Store(false)
		// The other node must have applied the previous order before bob returns.
		nodes[1].open("ann", "acme.1")
		bobs := []*client{nodes[0].open("bob", "acme.1"), nodes[1].open("bob", "acme.1")}
		ann.insert(uint64(2*i), fmt.Sprint("public", i))
		for _, bob := range bobs {
			bob.await(fmt.Sprint("public", i))
		}
		c.revoke()
		ann.insert(uint64(2*i+1), "secret")
		for _, bob := range bobs {
			bob.awaitClose(c.code)
		}
		testenv.Eventually(t, "the edit", func() bool {
			merged, _ := a.stored()
			return merged.Has(uint64(2*i + 1))
		})
	}
}

func TestEditsOfClosedSocketsAreStoredAndCompacted(t *testing.T) {
	a := newWiki(t)
	n := a.start(tidewire.Options{})
	const editors, edits = 8, 20
	keeper := n.open("ann", "acme.1")
	var all sync.WaitGroup
	for e := range uint64(editors) {
		c := n.dial("ann", "acme.1")
		all.Go(func() {
			for i := range uint64(edits) {
				c.insert(e*edits+i, "x")
			}
			_ = c.conn.Close(websocket.StatusGoingAway, "")
		})
	}
	all.Wait()
	complete := func() bool {
		merged, _ := a.stored()
		return len(must(yupdate.ParseVector(merged.EncodeVector(), merged.Has))) == editors*edits
	}
	testenv.Eventually(t, "all edits", complete)
	_ = keeper.conn.CloseNow()
	testenv.Eventually(t, "one row", func() bool {
		_, count := a.stored()
		return count == 1 && complete()
	})
	testenv.Eventually(t, "free memory", func() bool { return strings.Contains(n.get("/metrics"), "tidewire_document_memory_bytes 0\n") })
}

func TestARejectedRowFailsOnlyItsEditor(t *testing.T) {
	a := newWiki(t)
	a.exec(`CREATE TRIGGER frozen BEFORE INSERT ON edits WHEN new.page = 2 BEGIN SELECT raise(ABORT, 'frozen'); END`)
	n := a.start(tidewire.Options{})
	ann, peer, bob := n.open("ann", "acme.1"), n.open("eve", "acme.1"), n.open("bob", "acme.2")
	// The edits after the first wait for the next group together.
	ann.insert(1, "first")
	peer.await("first")
	bob.insert(2, "rejected")
	ann.insert(3, "second")
	bob.awaitClose(1013)
	peer.await("second")
	n.stop()
	peer.awaitClose(1012)
}

func TestMemoryAndConnectionsAreBounded(t *testing.T) {
	a := newWiki(t)
	for page := range 2 {
		a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', ?, ?)`, int64(page+1), insertion(1, strings.Repeat("x", 40_000)))
	}
	n := a.start(tidewire.Options{Limits: tidewire.Limits{DocumentBytes: 100_000, Connections: 3}})
	ann := n.open("ann", "acme.1")
	n.dial("bob", "acme.2").awaitClose(1013)
	ann.insert(2, strings.Repeat("y", 70_000))
	ann.awaitClose(1013)
	testenv.Eventually(t, "no sockets", func() bool { return strings.Contains(n.get("/metrics"), "tidewire_document_sockets 0\n") })
	for range 3 {
		n.open("bob", "acme.2")
	}
	_, response, err := websocket.Dial(t.Context(), n.url+"/ws", nil)
	if err == nil || response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("a fourth connection: %v, want status 503", err)
	}
}

func TestRunRejectsATableThatDoesNotFit(t *testing.T) {
	a := newWiki(t)
	const reference = "o TEXT, p INTEGER, FOREIGN KEY (o, p) REFERENCES pages"
	for i, c := range []struct{ columns, want string }{
		{"id INTEGER PRIMARY KEY, data BLOB", "0 foreign keys"},
		{"id INTEGER PRIMARY KEY, data TEXT, " + reference, "needs a column data"},
		{"id TEXT PRIMARY KEY, data BLOB, " + reference, "the database generates"},
		{"id INTEGER PRIMARY KEY, data BLOB, author TEXT NOT NULL, " + reference, "author of"},
	} {
		table := fmt.Sprint("unfit", i)
		a.exec("CREATE TABLE " + table + " (" + c.columns + ")")
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		if err := a.declare(tidewire.Options{}, table).Run(ctx); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: Run = %v, want an error with %q", c.columns, err, c.want)
		}
		cancel()
	}
}

// The rows that are not updates show how far a load has come.
func TestALoadMergesRowsWhileTheyArrive(t *testing.T) {
	a := newWiki(t)
	text := strings.Repeat("x", 20_000)
	for i := range uint64(20) {
		a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, ?), ('acme', 2, ?)`, insertion(i, text), insertion(1, text))
	}
	a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, x'ff'), ('acme', 2, ?)`, insertion(2, "last"))
	n := a.start(tidewire.Options{Limits: tidewire.Limits{DocumentBytes: 100_000}})
	n.dial("ann", "acme.1").awaitClose(1013)
	if !strings.Contains(n.get("/metrics"), "tidewire_document_invalid_rows_total 0\n") {
		t.Error("a document that cannot fit was read to its last row")
	}
	// These rows exceed the memory too, but they repeat each other.
	repeated := n.dial("ann", "acme.2")
	repeated.send(0, []byte{0})
	repeated.await("last")
}
