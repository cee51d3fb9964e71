package node

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/node/protocol/fallback/fallbacktest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

const (
	adminKey = "key-of-the-administrator"
	// preparingPrefix marks the credential of a request that only prepares the one under test. Its
	// grant does not expire, and nothing happens during its authentication.
	preparingPrefix = "preparing-"
)

// login is what an application knows about a credential.
type login struct {
	actor string
	// org is read by the rule in the database, and role by the guard.
	org, role string
	// lifetime is that of each grant. Zero means that grants do not expire.
	lifetime time.Duration
	// token makes grants that cannot be refreshed.
	token   bool
	revoked bool
}

// clientApp is a cluster of two nodes with every kind of client. Everything is about a page, which
// the members of its organization see.
type clientApp struct {
	t  *testing.T
	db *sqlite.Database
	// node has the clients, and peer stands for the rest of the cluster.
	node, peer *Node
	url        string

	// authenticated, if not nil, runs once between a decision of the authenticator and its return.
	authenticated atomic.Pointer[func()]
	// refreshed, if not nil, runs between each decision about a session and its return.
	refreshed    atomic.Pointer[func(*Grant)]
	guardFails   atomic.Bool
	refreshFails atomic.Bool
	published    atomic.Uint64

	mu     sync.Mutex // guards logins
	logins map[string]login
}

func newClientApp(t *testing.T, o Options) *clientApp {
	a := &clientApp{t: t, logins: map[string]login{}}
	path := filepath.Join(t.TempDir(), "app.db")
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Logger: slog.New(slog.DiscardHandler)})
	a.check(err)
	t.Cleanup(func() { _ = db.Close() })
	a.db = db
	a.exec(`CREATE TABLE pages (id INTEGER PRIMARY KEY, org TEXT, text TEXT)`)
	a.exec(`CREATE TABLE edits (n INTEGER PRIMARY KEY, page INTEGER REFERENCES pages, data BLOB)`)
	a.exec(`INSERT INTO pages VALUES (1, 'acme', ''), (2, 'acme', ''), (3, 'acme', '')`)

	o.Cluster = &Cluster{Store: stream.NewMemory(stream.MemoryOptions{})}
	o.Logger = slog.New(slog.DiscardHandler)
	o.DrainWindow = -1
	a.peer, _ = a.start(o, func(*Node) {})

	o.Database = a.db
	o.Backend = auth.NewAPIKeys(map[string]auth.Identity{adminKey: {Claims: map[string]any{access.RoleClaim: access.RoleAdmin}}})
	o.Authenticate = a.authenticate
	a.node, a.url = a.start(o, a.declare)
	a.call(http.MethodPut, "/v1/durable-streams/page.1", "", nil)
	return a
}

func (a *clientApp) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *clientApp) exec(sql string, args ...any) {
	a.t.Helper()
	a.check(a.db.Write(a.t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(sql, args...)
		return err
	}))
}

func (a *clientApp) declare(n *Node) {
	row := &RowGuard{Entity: "page"}
	a.check(n.Entity(Entity{Name: "page", From: "pages", Visible: "org = $actor.org"}))
	a.check(n.Query(Query{Definition: query.Definition{Name: "pages"}, Entity: "page", Guard: a.guard}))
	a.check(n.Channel("page.{id}", ChannelOptions{Guard: a.guard, Row: row}))
	a.check(n.Object("page.{id}", ObjectOptions{Guard: a.guard, Row: row}))
	a.check(n.DurableStream("page.{id}", DurableStreamOptions{Guard: a.guard, Row: row}))
	a.check(n.Document("page.{id}", DocumentOptions{Guard: a.guard, Row: row, Updates: "edits"}))
}

func (a *clientApp) start(o Options, declare func(*Node)) (*Node, string) {
	server := httptest.NewUnstartedServer(nil)
	url := "http://" + server.Listener.Addr().String()
	o.Cluster = &Cluster{Store: o.Cluster.Store, Address: url}
	n, err := New(o)
	a.check(err)
	declare(n)
	server.Config.Handler = n
	server.Start()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	a.t.Cleanup(func() {
		cancel()
		a.check(<-done)
		server.Close()
	})
	testenv.Eventually(a.t, "readiness", func() bool {
		w := httptest.NewRecorder()
		n.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return w.Code == http.StatusOK
	})
	return n, url
}

// signIn makes a credential for a member of the organization.
func (a *clientApp) signIn(credential, actor string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.logins[credential] = login{actor: actor, org: "acme", role: "member"}
}

func (a *clientApp) signOut(credential string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.logins, credential)
}

func (a *clientApp) change(credential string, edit func(*login)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.logins[credential]
	edit(&l)
	a.logins[credential] = l
}

func (a *clientApp) authenticate(r *http.Request) (*Grant, error) {
	credential, _ := auth.Token(r)
	credential, preparing := strings.CutPrefix(credential, preparingPrefix)
	grant := a.grantOf(credential)
	if preparing {
		return &Grant{Actor: grant.Actor}, nil
	}
	if authenticated := a.authenticated.Swap(nil); authenticated != nil {
		(*authenticated)()
	}
	return grant, nil
}

func (a *clientApp) grantOf(credential string) *Grant {
	a.mu.Lock()
	defer a.mu.Unlock()
	l, known := a.logins[credential]
	if !known {
		return nil
	}
	g := &Grant{Actor: Actor{ID: l.actor, Claims: map[string]any{"org": l.org, "role": l.role}}}
	g.Revoked = func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.logins[credential].revoked
	}
	if l.lifetime != 0 {
		g.ExpiresAt = time.Now().Add(l.lifetime)
	}
	if !l.token {
		g.Session = true
		g.Refresh = func(context.Context) (*Grant, error) {
			if a.refreshFails.Load() {
				return nil, io.ErrUnexpectedEOF
			}
			next := a.grantOf(credential)
			if refreshed := a.refreshed.Load(); refreshed != nil {
				(*refreshed)(next)
			}
			return next, nil
		}
	}
	return g
}

func (a *clientApp) guard(_ context.Context, q Access) error {
	if a.guardFails.Load() {
		return io.ErrUnexpectedEOF
	}
	if q.Actor.Claims["role"] == "banned" {
		return ErrDenied
	}
	return nil
}

func (a *clientApp) request(method, path, credential, body string) *http.Request {
	r, err := http.NewRequestWithContext(a.t.Context(), method, a.url+path, strings.NewReader(body))
	a.check(err)
	r.Header.Set("Authorization", "Bearer "+credential)
	r.Header.Set("Content-Type", "application/json")
	return r
}

// call makes a request as the backend, and decodes the response into result unless that is nil.
func (a *clientApp) call(method, path, body string, result any) {
	a.t.Helper()
	r := a.request(method, path, adminKey, body)
	response, err := http.DefaultClient.Do(r)
	a.check(err)
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(response.Body)
	a.check(err)
	if response.StatusCode >= http.StatusMultipleChoices {
		a.t.Fatalf("%s %s: %d %s", r.Method, r.URL.Path, response.StatusCode, data)
	}
	if result != nil {
		a.check(json.Unmarshal(data, result))
	}
}

// listedConnection is an item of the admin API.
type listedConnection struct {
	ID, Actor, Protocol string
	Since               time.Time
	SubscriptionCount   int
	Claims              []string
	Subscriptions       []map[string]any
}

func (a *clientApp) list(path string) []listedConnection {
	a.t.Helper()
	var list struct{ Items []listedConnection }
	a.call(http.MethodGet, path, "", &list)
	return list.Items
}

// publish sends a text to everybody who follows page 1, whatever the kind of client.
func (a *clientApp) publish(text string) {
	a.t.Helper()
	author := a.published.Add(1)
	// This is the first edit of a Yjs client, which inserts the text.
	edit := append(yupdate.AppendNumber([]byte{1, 1}, author), 0, 4, 1, 1, 't')
	edit = append(yupdate.AppendBytes(edit, text), 0)
	a.exec(`INSERT INTO edits (page, data) VALUES (1, ?)`, edit)
	a.exec(`UPDATE pages SET text = ? WHERE id = 1`, text)
	_, err := a.node.Publish(a.t.Context(), "page.1", text, PublishOptions{})
	a.check(err)
	a.call(http.MethodPost, "/v1/durable-streams/page.1", fmt.Sprintf("%q", text), nil)
	a.call(http.MethodPost, "/v1/objects/page.1/log", fmt.Sprintf(`{"text":%q}`, text), nil)
	a.call(http.MethodPost, "/v1/objects/page.1/channels/chat/messages", fmt.Sprintf(`{"text":%q}`, text), nil)
}

// follower is a client that follows a page.
type follower struct {
	t    *testing.T
	kind string
	// received has its messages or lines, and is closed when the server ends the connection.
	received chan string
	// ends reports whether a message says that the subscription is over.
	ends func(message string) bool
	seen []string
}

func (a *clientApp) newFollower(ends func(string) bool) *follower {
	return &follower{t: a.t, received: make(chan string, 1024), ends: ends}
}

// awaitText reports whether a text arrives before the subscription ends.
func (f *follower) awaitText(text string) bool {
	f.t.Helper()
	timeout := time.After(testenv.Patience)
	for {
		select {
		case message, open := <-f.received:
			f.seen = append(f.seen, message)
			if strings.Contains(message, text) {
				return true
			}
			if !open || f.ends(message) {
				return false
			}
		case <-timeout:
			f.t.Fatalf("%s: neither %q nor an end came, only %q", f.kind, text, f.seen)
		}
	}
}

func (f *follower) wantText(text string) {
	f.t.Helper()
	if !f.awaitText(text) {
		f.t.Errorf("%s: the subscription ended before %q, after %q", f.kind, text, f.seen)
	}
}

type audience []*follower

func (fs audience) wantText(text string) {
	for _, f := range fs {
		f.t.Helper()
		f.wantText(text)
	}
}

// wantEnd fails unless each subscription ends without a text.
func (fs audience) wantEnd(text string) {
	for _, f := range fs {
		f.t.Helper()
		if f.awaitText(text) {
			f.t.Errorf("%s: %q arrived: %q", f.kind, text, f.seen)
		}
	}
}

func endsByFrame(message string) bool {
	for _, kind := range []string{"unsubscribed", "refused", "reconnect"} {
		if strings.Contains(message, `"type":"`+kind+`"`) {
			return true
		}
	}
	return false
}

func endsByClosing(string) bool { return false }

// dial opens a WebSocket and sends messages. A rejected handshake is a subscription that has ended.
func (a *clientApp) dial(path, subprotocol, credential string, ends func(string) bool, kind websocket.MessageType, messages ...string) *follower {
	f := a.newFollower(ends)
	ctx := a.t.Context()
	conn, _, err := websocket.Dial(ctx, a.url+path, &websocket.DialOptions{
		Subprotocols: []string{subprotocol}, HTTPHeader: http.Header{"Authorization": {"Bearer " + credential}},
	})
	if err != nil {
		f.received <- err.Error()
		close(f.received)
		return f
	}
	for _, message := range messages {
		_ = conn.Write(ctx, kind, []byte(message)) // The reader sees a socket that has closed.
	}
	go func() {
		defer close(f.received)
		defer func() { _ = conn.CloseNow() }()
		for {
			_, message, err := conn.Read(ctx)
			if err != nil {
				f.received <- err.Error()
				return
			}
			f.received <- string(message)
		}
	}()
	return f
}

func (a *clientApp) get(path, accept, credential string) *follower {
	r := a.request(http.MethodGet, path, credential, "")
	r.Header.Set("Accept", accept)
	return a.read(r)
}

// read reads a response line by line in the background.
func (a *clientApp) read(r *http.Request) *follower {
	f := a.newFollower(endsByFrame)
	go func() {
		defer close(f.received)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return
		}
		defer func() { _ = response.Body.Close() }()
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			f.received <- lines.Text()
		}
	}()
	return f
}

// clientKind is one way to stay connected.
type clientKind struct {
	name string
	// protocol and subject are how the admin API describes the connection and its subscription.
	protocol, subject string
	// open begins to follow a page.
	open func(a *clientApp, credential string, page int) *follower
	// ready is part of the first message of a subscription. A long poll has none, and it ends with
	// its first data.
	ready string
}

func (a *clientApp) open(k clientKind, credential string, page int) *follower {
	f := k.open(a, credential, page)
	f.kind = k.name
	return f
}

func (a *clientApp) followInEveryWay(credential string) (all audience) {
	a.t.Helper()
	for _, k := range clientKinds {
		all = append(all, a.follow(k, credential))
	}
	return all
}

// follow returns a client that follows page 1 from now on.
func (a *clientApp) follow(k clientKind, credential string) *follower {
	a.t.Helper()
	listed := len(a.list("/v1/connections"))
	f := a.open(k, credential, 1)
	if k.ready != "" {
		f.wantText(k.ready)
		return f
	}
	testenv.Eventually(a.t, "the long poll", func() bool {
		return len(a.list("/v1/connections")) > listed
	})
	return f
}

func subscribeOverSocket(what func(page int) string) func(*clientApp, string, int) *follower {
	return func(a *clientApp, credential string, page int) *follower {
		subscribe := `{"type":"subscribe","sid":"s",` + what(page) + `}`
		return a.dial("/v1/socket", "tidewire.1", credential, endsByFrame, websocket.MessageText, `{"type":"hello","protocol":1}`, subscribe)
	}
}

// subscribeOverHTTP follows a channel by HTTP streaming or long polling.
func subscribeOverHTTP(stream bool) func(*clientApp, string, int) *follower {
	return func(a *clientApp, credential string, page int) *follower {
		f, ctx := a.newFollower(endsByFrame), a.t.Context()
		c := &fallbacktest.Client{HTTP: http.DefaultClient, URL: a.url}
		err := c.Open(ctx, "tidewire.token."+credential)
		if err == nil {
			err = c.Send(ctx, `{"type":"hello","protocol":1}`, fmt.Sprintf(`{"type":"subscribe","sid":"s","channel":"page.%d"}`, page))
		}
		go func() {
			defer close(f.received)
			if err == nil {
				err = c.Follow(ctx, stream, func(frame []byte) { f.received <- string(frame) })
			}
			f.received <- err.Error()
		}()
		return f
	}
}

func getFrom(format, accept string) func(*clientApp, string, int) *follower {
	return func(a *clientApp, credential string, page int) *follower {
		return a.get(fmt.Sprintf(format, page), accept, credential)
	}
}

// emptyVector asks for a whole document, and syncDifference begins the response.
const (
	emptyVector    = "\x00\x00\x01\x00"
	syncDifference = "\x00\x01"
)

var clientKinds = []clientKind{
	{
		name: "channel", protocol: "websocket", subject: "channel", ready: `"subscribed"`,
		open: subscribeOverSocket(func(page int) string { return fmt.Sprintf(`"channel":"page.%d"`, page) }),
	},
	{
		name: "channel events", protocol: "sse", subject: "channel", ready: `"subscribed"`,
		open: getFrom("/v1/channels/page.%d/events", "text/event-stream"),
	},
	{
		name: "query", protocol: "websocket", subject: "query", ready: `"rows"`,
		open: subscribeOverSocket(func(int) string { return `"query":"pages"` }),
	},
	{
		name: "stream", protocol: "websocket", subject: "stream", ready: `"subscribed"`,
		open: subscribeOverSocket(func(page int) string { return fmt.Sprintf(`"channel":"stream/page.%d"`, page) }),
	},
	{
		name: "stream events", protocol: "durable-stream", subject: "stream", ready: "upToDate",
		open: getFrom("/v1/durable-streams/page.%d?offset=now&live=sse", "text/event-stream"),
	},
	{
		name: "stream socket", protocol: "durable-stream", subject: "stream", ready: "upToDate",
		open: func(a *clientApp, credential string, page int) *follower {
			path := fmt.Sprintf("/v1/durable-streams/page.%d?offset=now", page)
			return a.dial(path, "tidewire.1", credential, endsByClosing, websocket.MessageBinary)
		},
	},
	{
		name: "stream poll", protocol: "durable-stream", subject: "stream",
		open: getFrom("/v1/durable-streams/page.%d?offset=-1&live=long-poll", "*/*"),
	},
	{
		name: "object log", protocol: "object", subject: "object", ready: "retry",
		open: getFrom("/v1/objects/page.%d/log", "text/event-stream"),
	},
	{
		name: "object poll", protocol: "object", subject: "object",
		open: func(a *clientApp, credential string, page int) *follower {
			object := fmt.Sprintf("/v1/objects/page.%d", page)
			var held struct{ Subscription string }
			subscribe := a.request(http.MethodPost, object+"/channels/chat/subscriptions", preparingPrefix+credential, "")
			response := a.read(subscribe)
			if !response.awaitText(`"subscription"`) {
				return a.read(subscribe) // The caller sees the rejection.
			}
			a.check(json.Unmarshal([]byte(response.seen[0]), &held))
			return a.get(object+"/subscriptions/"+held.Subscription+"?wait=120000", "*/*", credential)
		},
	},
	{
		name: "y-websocket", protocol: "y-websocket", subject: "document", ready: syncDifference,
		open: func(a *clientApp, credential string, page int) *follower {
			return a.dial(fmt.Sprintf("/v1/yjs/page.%d", page), "tidewire.yjs", credential, endsByClosing, websocket.MessageBinary, emptyVector)
		},
	},
	{
		name: "hocuspocus", protocol: "hocuspocus", subject: "document", ready: "page.1" + syncDifference,
		open: func(a *clientApp, credential string, page int) *follower {
			address := string(yupdate.AppendBytes(nil, fmt.Sprint("page.", page)))
			authenticate := string(yupdate.AppendBytes([]byte{2, 0}, credential))
			denied := func(message string) bool { return strings.HasPrefix(message, address+"\x02\x01") }
			return a.dial("/v1/hocuspocus", "tidewire.yjs", credential, denied, websocket.MessageBinary, address+authenticate, address+emptyVector)
		},
	},
	{name: "HTTP streaming", protocol: "http-stream", subject: "channel", ready: `"subscribed"`, open: subscribeOverHTTP(true)},
	{name: "long polling", protocol: "http-poll", subject: "channel", ready: `"subscribed"`, open: subscribeOverHTTP(false)},
}
