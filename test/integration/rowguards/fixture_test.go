// Package rowguards_test checks row guards against real databases, which are the oracle.
package rowguards_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

func TestMain(m *testing.M) { os.Exit(testenv.M{M: m}.Run()) }

const (
	backendKey = "key-of-the-backend-0123456789"
)

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A user is a member of a project directly, or through a team.
const (
	schema = `
		CREATE TABLE projects (id integer PRIMARY KEY, name text, org text);
		CREATE TABLE members (project_id integer NOT NULL REFERENCES projects ON DELETE CASCADE, user_id text NOT NULL,
			role text NOT NULL DEFAULT 'viewer', PRIMARY KEY (project_id, user_id));
		CREATE TABLE teams (id integer PRIMARY KEY, project_id integer REFERENCES projects ON DELETE CASCADE);
		CREATE TABLE teammates (team_id integer NOT NULL REFERENCES teams ON DELETE CASCADE, user_id text NOT NULL,
			PRIMARY KEY (team_id, user_id));
		INSERT INTO projects VALUES (7, 'seven', 'acme'), (8, 'eight', 'acme');
		INSERT INTO members VALUES (7, 'ann', 'editor'), (7, 'bob', 'viewer')`
	isMember = `id IN (SELECT project_id FROM members WHERE user_id = $actor.id)
		OR id IN (SELECT t.project_id FROM teams t JOIN teammates m ON m.team_id = t.id WHERE m.user_id = $actor.id)`
	isEditor = `id IN (SELECT project_id FROM members WHERE user_id = $actor.id AND role = 'editor')`
)

func withSchema(db *app.Database) *app.Database {
	db.Exec(schema)
	return db
}

func openPostgres(t testing.TB) *app.Database { return withSchema(app.NewDatabase(t, app.Postgres)) }

func openSQLite(t testing.TB) *app.Database { return withSchema(app.NewDatabase(t, app.SQLite)) }

func onBoth(t *testing.T, test func(*testing.T, *app.Database)) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) { test(t, withSchema(db)) })
}

// stallable is a database whose change feed or reads can be stopped while everything else works.
type stallable struct {
	feed.Database
	flowing sync.RWMutex                  // locked during a stall
	reads   atomic.Pointer[chan struct{}] // closed when reads may go on
}

func (s *stallable) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	if resumed := s.reads.Load(); resumed != nil {
		select {
		case <-*resumed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return s.Database.Read(ctx, f)
}

// stallReads makes reads wait until resume is called, as a lock on a table does.
func (s *stallable) stallReads() (resume func()) {
	resumed := make(chan struct{})
	s.reads.Store(&resumed)
	return sync.OnceFunc(func() { close(resumed) })
}

func (s *stallable) Unwrap() feed.Database { return s.Database }

func (s *stallable) Writes(ctx context.Context) (mutation.Store, error) {
	return s.Database.(interface {
		Writes(context.Context) (mutation.Store, error)
	}).Writes(ctx)
}

func (s *stallable) Run(ctx context.Context, sink feed.Sink) error {
	return s.Database.Run(ctx, stallableSink{sink, s})
}

// stall holds back the next commit, and so everything behind it, until resume is called.
func (s *stallable) stall() (resume func()) {
	s.flowing.Lock()
	return sync.OnceFunc(s.flowing.Unlock)
}

type stallableSink struct {
	feed.Sink
	of *stallable
}

// AcceptsInvalidate implements [feed.InvalidatingSink], as the node's own sink does.
func (stallableSink) AcceptsInvalidate() {}

func (s stallableSink) Commit(tx *feed.Tx) {
	s.of.flowing.RLock()
	defer s.of.flowing.RUnlock()
	s.Sink.Commit(tx)
}

type node struct {
	*tidewire.Node
	t    testing.TB
	url  string
	feed *stallable
	stop func()
}

type verifier func(token string) (auth.Identity, error)

func (v verifier) Verify(_ context.Context, token string) (auth.Identity, error) { return v(token) }

// users accepts the token NAME, or NAME/ORG for a user with that claim.
var users = verifier(func(token string) (auth.Identity, error) {
	name, org, _ := strings.Cut(token, "/")
	return auth.Identity{Subject: name, Claims: map[string]any{"org": org}}, nil
})

var backends = verifier(func(token string) (auth.Identity, error) {
	if token != backendKey {
		return auth.Identity{}, auth.ErrDenied
	}
	return auth.Identity{Subject: "backend"}, nil
})

// declareProjects declares project.{id} with presence, log.{id} with a history, and objects.
func declareProjects(t testing.TB, n *tidewire.Node, visible string) {
	row := &tidewire.RowGuard{Entity: "project", Write: isEditor, NeverReused: app.OnMySQL()} // MySQL requires it.
	check(t,
		n.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: visible}),
		n.Channel("project.{id}", tidewire.ChannelOptions{Guard: tidewire.Authenticated, Row: row, Presence: true}),
		n.Channel("log.{project}", tidewire.ChannelOptions{
			Guard: tidewire.Authenticated, History: &tidewire.History{Size: 100_000, Bytes: 64 << 20},
			Row: &tidewire.RowGuard{Entity: "project", Key: map[string]string{"id": "project"}, NeverReused: app.OnMySQL()},
		}),
		n.Channel("prices.{id}", tidewire.ChannelOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project", NoBarrier: true}}),
		n.Channel("plain.{id}", tidewire.ChannelOptions{Guard: tidewire.Authenticated, Write: true}),
		n.Object("project.{id}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: row}))
}

func start(t testing.TB, db *app.Database, opts tidewire.Options) *node {
	return startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) { declareProjects(t, n, isMember) })
}

func startWith(t testing.TB, db feed.Database, opts tidewire.Options, declare func(*tidewire.Node)) *node {
	opts.Judged = true // Many tables lack a time of creation, to show how a reused key is noticed.
	addr := "127.0.0.1:" + testenv.FreePort(t)
	n := &node{t: t, url: "http://" + addr, feed: &stallable{Database: db}}
	if opts.Cluster != nil {
		opts.Cluster = &tidewire.Cluster{Store: opts.Cluster.Store, Address: n.url}
	}
	opts.Database, opts.Logger, opts.DrainWindow, opts.Backend = n.feed, quiet, -1, backends
	opts.Authenticate, opts.Reauthenticate = tidewire.AuthenticateWith(users), tidewire.ReauthenticateWith(users)
	n.Node = app.NewNode(t, opts)
	declare(n.Node)
	n.stop = app.Serve(t, n.Node, addr).Close
	return n
}

func startCluster(t testing.TB, db *app.Database, size int) []*node {
	return startClusterWith(t, db, size, tidewire.Options{})
}

func startClusterWith(t testing.TB, db *app.Database, size int, opts tidewire.Options) (nodes []*node) {
	opts.Cluster = &tidewire.Cluster{Store: stream.NewMemory(stream.MemoryOptions{})}
	for range size {
		nodes = append(nodes, start(t, db, opts))
	}
	for _, n := range nodes {
		testenv.Eventually(t, "all nodes", func() bool { return len(n.Nodes()) == size })
	}
	return nodes
}

func (n *node) publish(channel string, data any) {
	n.t.Helper()
	_, err := n.Publish(context.Background(), channel, data, tidewire.PublishOptions{})
	check(n.t, err)
}

// open sends an HTTP request. The response's body is closed after the test.
func (n *node) open(method, path, token, body string, header ...string) *http.Response {
	r := must(http.NewRequestWithContext(n.t.Context(), method, n.url+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response := must(http.DefaultClient.Do(r))
	n.t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func (n *node) request(method, path, token, body string) (status int, text string) {
	response := n.open(method, path, token, body)
	return response.StatusCode, string(must(io.ReadAll(response.Body)))
}

// frame is anything that a server sends.
type frame struct {
	wire.Reply
	Leaves []string
	Joins  []wire.Member
}

// client sends exactly the frames that a test gives it.
type client struct {
	t    testing.TB
	conn *websocket.Conn
}

func (n *node) connect(token string) *client {
	conn, _, err := app.Dial(n.t, n.url, websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + token}}})
	check(n.t, err)
	c := &client{n.t, conn}
	c.send(`{"type":"hello","protocol":1}`)
	c.want("welcome", "")
	return c
}

func (c *client) send(format string, args ...any) {
	c.t.Helper()
	check(c.t, c.conn.Write(c.t.Context(), websocket.MessageText, fmt.Appendf(nil, format, args...)))
}

func (c *client) read() (f frame, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience)
	defer cancel()
	return c.readWithin(ctx)
}

func (c *client) readWithin(ctx context.Context) (f frame, err error) {
	_, text, err := c.conn.Read(ctx)
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	return f, err
}

// want returns the next frame, which must have a type and a code.
func (c *client) want(typ string, code wire.Code) frame {
	c.t.Helper()
	f, err := c.read()
	if err != nil || f.Type != typ || f.Code != code {
		c.t.Fatalf("got %+v (data %s, error %v), want %s %s", f, f.Data, err, typ, code)
	}
	return f
}

func (c *client) wantData(data string) {
	c.t.Helper()
	if f := c.want("message", ""); string(f.Data) != data {
		c.t.Fatalf("got the message %.100s, want %.100s", f.Data, data)
	}
}

// ask subscribes with the channel as the sid. more is further members of the frame.
func (c *client) ask(channel, more string) {
	c.t.Helper()
	c.send(`{"type":"subscribe","sid":%q,"channel":%q%s}`, channel, channel, more)
}

func (c *client) subscribe(channel, more string) {
	c.t.Helper()
	c.ask(channel, more)
	c.want("subscribed", "")
}

// wantNothing shows that no frame is on its way, by a round trip behind it.
func (c *client) wantNothing() {
	c.t.Helper()
	c.send(`{"type":"hello","protocol":1}`)
	c.want("welcome", "")
}
